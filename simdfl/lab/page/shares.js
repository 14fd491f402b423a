// The view of secret sharing: one table with a column for each x, whose rows come stage by stage. The dealing is
// the simulator's. What follows from a student's changes is computed here, so that it needs no server.

const SHARING = { polynomial: 0, dealing: 1, proof: 2, wrong: 3, reveal: 4, withheld: 5 };

VIEWS.shares = {
  stages: () => ["Polynomial", "Dealing", "Proof", "Wrong share", "Reveal", "Reconstruction"],
  events: ({ withheld }) => (withheld.length ? [SHARING.withheld] : []),
  draw(root, { data, step, at, chosen, choose }) {
    const offered = Object.keys(step.dealings).map(Number);
    const threshold = offered.find((t) => t === (chosen.threshold?.[0] ?? 3)) ?? offered.at(-1);
    const dealt = step.dealings[threshold], stage = [step.number, at, threshold];
    const tried = readTried(chosen.tried ?? [], stage, dealt, step.group) ?? asDealt(dealt, at), { x } = tried;
    const change = (changes) => choose({ tried: listTried(stage, { ...tried, ...changes }) }), dealing = withChanges(step.group, dealt, tried);
    const { modulus, order, g, h } = step.group, [title, ...words] = sharingWords(step, dealing, threshold, at);
    const sums = byHand(step, dealing, at, x).map((line) => make("li", {}, ...formula(line)));
    root.append(
      card("main",
        make("div", { class: "top" }, make("h2", {}, `Peer ${step.dealer} deals a secret`),
          aside(...formula(`g = ${g}, h = ${h}; powers mod ${modulus}, exponents mod ${order}`)),
          segments("threshold t", offered.map((t) => [t, `${t}`]), threshold, (t) => choose({ threshold: [t] }))),
        scrolling("sheet", "The numbers of the dealing", sharingTable(step, dealing, at, tried, change)),
        ...([SHARING.wrong, SHARING.withheld].includes(at) ? [shareEditor(order, tried, change, () => choose({ tried: null }))] : [])),
      make("div", { class: "side" },
        card("words", make("h2", {}, title), ...words.map((text) => paragraph(...formula(text.replaceAll(" = ", "\u00a0=\u00a0")))),
          make("h3", {}, at === SHARING.reveal ? "Check by hand" : `Check by hand, for x = ${x}`), make("ul", { class: "sums" }, ...sums)),
        card("real", make("h3", {}, "On this run's chain"), aside(onChain(step, data)))));
  },
};

function asDealt({ shares, wrong, helping, worked }, at) {
  // What a student can change, as a stage begins: the column, the shares, and the x of those who reconstruct.
  const helpers = helping.map(({ x }) => x);
  if (at === SHARING.wrong) return { x: wrong.place, values: shares.map((share, x) => (x === wrong.place ? wrong.share : share)), helpers };
  return { x: at === SHARING.withheld ? helpers[0] : worked, values: shares, helpers };
}

const listTried = (stage, { x, values, helpers }) => [...stage, x, ...values, ...helpers];

function readTried(list, stage, { shares }, { order }) {
  // A student's changes, if they were made in this stage and fit this dealing.
  const [x, ...rest] = list.slice(stage.length), values = rest.slice(0, shares.length), helpers = [...new Set(rest.slice(shares.length))];
  const fits = values.length === shares.length && values.every((value) => value < order) && [x, ...helpers].every((one) => one < shares.length);
  return fits && stage.every((one, k) => one === list[k]) ? { x, values, helpers } : null;
}

const productOf = (factors, modulus) => factors.reduce((product, factor) => (((product * factor) % modulus) + modulus) % modulus, 1);
const powerOf = (base, exponent, modulus) => productOf(Array(exponent).fill(base), modulus);

function interpolated({ modulus, order, h }, values, helpers) {
  // Lagrange's interpolation at 0, in the exponent.
  const helping = helpers.map((x) => {
    const weight = productOf(helpers.filter((j) => j !== x).map((j) => j * powerOf(j - x, order - 2, order)), order);
    const share = powerOf(h, values[x], modulus);
    return { x, share, weight, power: powerOf(share, weight, modulus) };
  });
  return { helping, reconstructed: helpers.length ? productOf(helping.map(({ power }) => power), modulus) : "" };
}

function withChanges(group, dealt, { values, helpers }) {
  const { modulus } = group, { wrong, bases, shares } = dealt, published = values.map((value, x) => powerOf(bases[x], value, modulus));
  const right = published.map((y, x) => (wrong.announced[x] * powerOf(y, wrong.challenge, modulus)) % modulus);
  const changed = [...values.keys()].filter((x) => values[x] !== shares[x]);
  return { ...dealt, values, changed, wrong: { ...wrong, published, right }, ...interpolated(group, values, helpers) };
}

function shareEditor(order, { x, values }, change, reset) {
  const button = (name, text, by) => make("button", { type: "button", "data-share": name, ...(x ? {} : { disabled: "" }),
    onclick: () => change({ values: values.map((value, k) => (k === x ? (value + by) % order : value)) }) }, text);
  return make("fieldset", { class: "segments editor" }, make("legend", {}, x ? `Change the share at x = ${x}` : "Click a receiver's column to change its share"),
    button("less", "− 1", order - 1), button("more", "+ 1", 1), make("button", { type: "button", "data-share": "reset", onclick: reset }, "Reset"));
}

const term = (a, k, x) => `${a === 1 && k && x === "x" ? "" : a}${k ? `${x}${k > 1 ? `^${k}` : ""}` : ""}`;
const polynomialOf = (coefficients, x = "x") => coefficients.map((a, k) => term(a, k, x)).join("\u00a0+\u00a0");

function sharingTable(step, dealing, at, { x: chosen, values, helpers }, change) {
  const { shares, bases, honest, wrong, helping } = dealing, proof = at === SHARING.wrong ? wrong : honest;
  const helper = (x) => helping.find((one) => one.x === x), isOpen = at === SHARING.withheld;
  const switches = shares.map((_, x) => (x ? make("button", {
    type: "button", "data-helper": x, "aria-pressed": `${helpers.includes(x)}`, "aria-label": `Peer ${step.receivers[x - 1]} reconstructs`,
    onclick: (event) => {
      event.stopPropagation();
      change({ x, helpers: [...shares.keys()].filter((k) => helpers.includes(k) !== (k === x)) });
    },
  }, helpers.includes(x) ? "✓" : "+") : ""));
  const first = (value) => shares.map((_, x) => (x ? "" : value));
  const ofHelpers = (name, secret = "") => shares.map((_, x) => (x ? helper(x)?.[name] ?? "" : secret));
  const checks = [
    ["base", "g, pk", "base", bases], ["published", "Y", "published", proof.published], ["announced", "A", "announced", proof.announced],
    ["left", "base^{z(x)}", "left", proof.left], ["right", "A·Y^e", "right", proof.right],
    ["verdict", "", "equal?", proof.left.map((left, x) => (left === proof.right[x] ? "✓" : "✗"))],
  ];
  const share = ["share", "p(x)", "share", values], [base, published] = checks;
  const rows = [
    [share], [share, base, published], [share, ...checks], [share, ...checks],
    [share, base, published, ["opened", "g^s", "revealed", first(honest.published[0])]],
    [share, published, ["helps", "", "who helps?", switches], ["decrypted", "S = h^{p(x)}", "decrypted", ofHelpers("share")], ["weight", "λ", "weight", ofHelpers("weight")],
      ["power", "S^λ", "product", ofHelpers("power", dealing.reconstructed)]],
  ][at];
  const isBad = (x) => dealing.changed.includes(x);
  const look = (x) => [x === chosen && at !== SHARING.reveal ? "chosen" : "", x ? "" : "zero", isBad(x) ? "bad" : "",
    isOpen && x && !helper(x) ? "idle" : ""].join(" ");
  const column = (x) => ({ class: look(x), onclick: () => change({ x }) });
  const heads = shares.map((_, x) => make("th", { scope: "col", ...column(x) },
    make("button", { type: "button", "aria-pressed": `${x === chosen}` },
      make("b", {}, `${x}`), " ", make("small", {}, x ? `peer ${step.receivers[x - 1]}` : "secret"))));
  const dots = values.map((value, x) => {
    const svg = picture("dot"), y = (share) => `${92 - (84 * share) / step.group.order}%`;
    svg.setAttribute("aria-hidden", "true");
    for (let level = 0; level < step.group.order; level += 1) draw(svg, "line", { x1: 0, x2: "100%", y1: y(level), y2: y(level), class: level ? "grid" : "axis" });
    if (isBad(x)) draw(svg, "circle", { cx: "50%", cy: y(shares[x]), r: 7, class: "owed" });
    draw(svg, "circle", { cx: "50%", cy: y(value), r: 7, class: "value" });
    return make("td", column(x), svg);
  });
  const label = (symbol, name) => make("th", { scope: "row" }, make("small", {}, name), " ", ...formula(symbol));
  return make("table", { class: "dealing" },
    make("thead", {}, make("tr", {}, make("th", { scope: "col" }, "x"), ...heads)),
    make("tbody", {}, make("tr", { class: "plot" }, label("p(x)", `0 to ${step.group.order - 1}`), ...dots), ...rows.map(([name, symbol, said, cells]) =>
      make("tr", { "data-row": name }, label(symbol, said), ...cells.map((cell, x) => make("td", column(x), cell))))));
}

function sharingWords(step, dealing, t, at) {
  const { polynomial, shares, honest, secret } = dealing, n = step.receivers.length;
  return [
    ["Shamir's sharing", `The dealer draws p(x) = ${polynomialOf(polynomial)} mod ${step.group.order}. Its secret is s = p(0) = ${shares[0]}.`,
      `Each of ${n} receivers is due one share p(x). Any ${t} determine p; fewer leave every secret possible.`],
    ["Commit and encrypt", "The dealer publishes the commitment Y = g^s, and each share encrypted as Y = pk^{p(x)}.",
      "A receiver's public key is pk = h^{sk}. In a large group, nobody can read an exponent from Y."],
    ["Anybody can verify", `The dealer draws r(x) = ${polynomialOf(honest.nonce)} and announces A = base^{r(x)}. Hashing gives the challenge e = ${honest.challenge}.`,
      `It responds with z = r\u00a0+\u00a0e·p = ${polynomialOf(honest.response)}. If every column passes, all shares lie on one polynomial of degree ${t - 1} (LDEI proof).`],
    forgeryWords(step, dealing),
    ["The dealer reveals", `Once the gradients are committed, the dealer reveals s = ${shares[0]}, and the contract checks it against the commitment.`,
      `Its part of the beacon output is h^s = ${secret}. The output is the hash of the product of all dealers' parts.`],
    reconstructionWords(step, dealing, t),
  ][at];
}

function forgeryWords({ receivers, group }, { shares, values, changed, wrong }) {
  const proof = `Given the challenge e = ${wrong.challenge}, it responds with z = ${polynomialOf(wrong.response)}.`, [x] = changed, isOne = changed.length === 1;
  if (!changed.length) return ["All shares are right", `The dealer encrypts p(x) for everybody. ${proof}`, "Every column passes. Click one, and change its share."];
  return ["Suppose the dealer cheats", `It encrypts ${isOne ? `${values[x]} in place of ${shares[x]}` : "wrong shares"} for ${peersNamed(changed.map((k) => receivers[k - 1]))}. ${proof}`,
    `${isOne ? "That column fails" : "Those columns fail"}, and everybody rejects the dealing without decrypting a share. A forgery passes 1 time in ${group.order} here, and 1 in 2^{128} on a real curve.`];
}

function reconstructionWords({ dealer, withheld, receivers, group }, { helping, changed, reconstructed, secret }, t) {
  const withholds = `${withheld.length ? "Peer" : "Suppose peer"} ${dealer} withholds s.`, named = (some) => peersNamed(some.map(({ x }) => receivers[x - 1]));
  if (!helping.length) return ["Nobody reconstructs", withholds, `Choose who helps: it takes ${plural(t, "share")}.`];
  const product = reconstructed === secret ? `The product is h^s = ${secret}, but only by chance.` : `The product is ${reconstructed}, but h^s = ${secret}.`;
  const wrong = helping.filter(({ x }) => changed.includes(x));
  if (helping.length < t) {
    return ["Too few shares", `${withholds} With ${named(helping)} alone, ${plural(t - helping.length, "share")} of ${t} ${t - helping.length > 1 ? "are" : "is"} missing. ${product}`,
      `All ${group.order} secrets fit the helpers' shares: each value of a missing share gives another.`];
  }
  if (wrong.length) return ["A wrong share gets in", `What comes from ${named(wrong)} does not match Y. ${product}`, "So each helper must prove that it has decrypted correctly."];
  return ["Withholding is useless", `${withholds} Then ${named(helping)} decrypt their shares, and Lagrange's weights λ interpolate at x = 0.`,
    `The product is h^s = ${reconstructed}, as after a reveal: the beacon output stays the same.`];
}

function byHand({ group: { modulus, order, g, h } }, dealing, at, x) {
  const { polynomial, shares, keys, bases, honest, wrong, helping } = dealing, [p, q] = [`mod ${modulus}`, `mod ${order}`];
  const proof = at === SHARING.wrong ? wrong : honest, helper = helping.find((one) => one.x === x);
  const valueAt = (name, coefficients, value) => `${name}(${x}) = ${polynomialOf(coefficients, `·${x}`)} = ${value} ${q}`;
  if (at === SHARING.polynomial) return [valueAt("p", polynomial, shares[x])];
  if (at === SHARING.dealing) return [...(x ? [`pk = ${h}^{${keys[x]}} = ${bases[x]} ${p}`] : []), `Y = ${bases[x]}^{${shares[x]}} = ${honest.published[x]} ${p}`];
  if (at === SHARING.reveal) return [`g^s = ${g}^{${shares[0]}} = ${honest.published[0]} ${p} ${dealing.opens ? "✓" : "✗"}`, `h^s = ${h}^{${shares[0]}} = ${dealing.secret} ${p}`];
  if (at !== SHARING.withheld) {
    return [valueAt("z", proof.response, proof.responses[x]), `left: ${bases[x]}^{${proof.responses[x]}} = ${proof.left[x]} ${p}`,
      `right: ${proof.announced[x]}·${proof.published[x]}^{${proof.challenge}} = ${proof.right[x]} ${p} ${proof.left[x] === proof.right[x] ? "✓" : "✗"}`];
  }
  const product = `product: ${helping.map(({ power }) => power).join("·")} = ${dealing.reconstructed} ${p}`;
  if (!helper) return helping.length ? [product] : [];
  const decrypted = dealing.changed.includes(x) ? `${h}^{${dealing.values[x]}}` : `Y^{1/sk} = ${honest.published[x]}^{${powerOf(keys[x], order - 2, order)}}`;
  const factors = helping.filter((one) => one !== helper).map((one) => `${one.x}/(${one.x}−${x})`).join(" · ") || "1";
  return [`S = ${decrypted} = ${helper.share} ${p}`, `λ = ${factors} = ${helper.weight} ${q}`,
    `S^λ = ${helper.share}^{${helper.weight}} = ${helper.power} ${p}`, product];
}

function onChain({ dealers, withheld, helpers, threshold, receivers, fine, output }) {
  const revealed = `${dealers.length - withheld.length} of ${dealers.length} dealers revealed in time.`;
  const rest = helpers.length ? ` ${peersNamed(helpers).replace("p", "P")} reconstructed the secret of peer ${withheld[0]}.` : "";
  return `${revealed}${rest}${fine ? ` Fines: ${fine}.` : ""} Output 0x${output}…, which seeds this miniature. The run has t = ${threshold} of ${receivers.length} and a larger group.`;
}
