// The view of secret sharing: one table with a column for each x, whose rows come stage by stage. All numbers are
// the simulator's; this script only writes them down.

const SHARING = { polynomial: 0, dealing: 1, proof: 2, wrong: 3, reveal: 4, withheld: 5 };

VIEWS.shares = {
  stages: () => ["Polynomial", "Dealing", "Proof", "Wrong share", "Reveal", "Reconstruction"],
  events: ({ withheld }) => (withheld.length ? [SHARING.withheld] : []),
  draw(root, { data, step, at, chosen, choose }) {
    const offered = Object.keys(step.dealings).map(Number);
    const threshold = offered.find((t) => t === (chosen.threshold ?? 3)) ?? offered.at(-1);
    const dealing = step.dealings[threshold], usual = at === SHARING.wrong ? dealing.wrong.place : at === SHARING.withheld ? dealing.helping[0].x : 2;
    const key = `${step.number} ${at} ${threshold}`, x = chosen.column?.key === key ? chosen.column.x : usual;
    const { modulus, order, g, h } = step.group, [title, ...words] = sharingWords(step, dealing, threshold, at);
    const sums = byHand(step, dealing, at, x).map((line) => make("li", {}, ...formula(line)));
    root.append(
      card("main",
        make("div", { class: "top" }, make("h2", {}, `Peer ${step.dealer} deals a secret`),
          aside(...formula(`g = ${g}, h = ${h}; powers mod ${modulus}, exponents mod ${order}`)),
          segments("threshold t", offered.map((t) => [t, `${t}`]), threshold, (t) => choose({ threshold: t }))),
        scrolling("sheet", "The numbers of the dealing", sharingTable(step, dealing, at, x, (other) => choose({ column: { key, x: other } })))),
      make("div", { class: "side" },
        card("words", make("h2", {}, title), ...words.map((text) => paragraph(...formula(text.replaceAll(" = ", "\u00a0=\u00a0")))),
          make("h3", {}, at === SHARING.reveal ? "Check by hand" : `Check by hand, for x = ${x}`), make("ul", { class: "sums" }, ...sums)),
        card("real", make("h3", {}, "On this run's chain"), aside(onChain(step, data)))));
  },
};

const term = (a, k, x) => `${a === 1 && k && x === "x" ? "" : a}${k ? `${x}${k > 1 ? `^${k}` : ""}` : ""}`;
const polynomialOf = (coefficients, x = "x") => coefficients.map((a, k) => term(a, k, x)).join("\u00a0+\u00a0");

function sharingTable(step, dealing, at, chosen, choose) {
  const { shares, bases, honest, wrong, helping } = dealing, proof = at === SHARING.wrong ? wrong : honest;
  const helper = (x) => helping.find((one) => one.x === x), isOpen = at === SHARING.withheld;
  const values = shares.map((share, x) => (at === SHARING.wrong && x === wrong.place ? wrong.share : share));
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
    [published, ["decrypted", "S = h^{p(x)}", "decrypted", ofHelpers("share")], ["weight", "λ", "weight", ofHelpers("weight")],
      ["power", "S^λ", "product", ofHelpers("power", dealing.reconstructed)]],
  ][at];
  const isBad = (x) => at === SHARING.wrong && x === wrong.place;
  const look = (x) => [x === chosen && at !== SHARING.reveal ? "chosen" : "", x ? "" : "zero", isBad(x) ? "bad" : "",
    isOpen && x && !helper(x) ? "idle" : ""].join(" ");
  const heads = shares.map((_, x) => make("th", { scope: "col", class: look(x) },
    make("button", { type: "button", "aria-pressed": `${x === chosen}`, onclick: () => choose(x) },
      make("b", {}, `${x}`), " ", make("small", {}, x ? `peer ${step.receivers[x - 1]}` : "secret"))));
  const dots = values.map((value, x) => {
    const svg = picture("dot"), y = (share) => `${92 - (84 * share) / step.group.order}%`;
    svg.setAttribute("aria-hidden", "true");
    for (let level = 0; level < step.group.order; level += 1) draw(svg, "line", { x1: 0, x2: "100%", y1: y(level), y2: y(level), class: level ? "grid" : "axis" });
    if (isBad(x)) draw(svg, "circle", { cx: "50%", cy: y(shares[x]), r: 7, class: "owed" });
    draw(svg, "circle", { cx: "50%", cy: y(value), r: 7, class: "value" });
    return make("td", { class: look(x) }, svg);
  });
  const label = (symbol, name) => make("th", { scope: "row" }, make("small", {}, name), " ", ...formula(symbol));
  return make("table", { class: "dealing" },
    make("thead", {}, make("tr", {}, make("th", { scope: "col" }, "x"), ...heads)),
    make("tbody", {}, make("tr", { class: "plot" }, label("p(x)", `0 to ${step.group.order - 1}`), ...dots), ...rows.map(([name, symbol, said, cells]) =>
      make("tr", { "data-row": name }, label(symbol, said), ...cells.map((cell, x) => make("td", { class: look(x) }, `${cell}`))))));
}

function sharingWords(step, { polynomial, shares, honest, wrong, helping, secret }, t, at) {
  const n = step.receivers.length, helpers = peersNamed(helping.map(({ x }) => step.receivers[x - 1]));
  const withholds = step.withheld.length ? `Peer ${step.dealer} withholds s.` : `Suppose peer ${step.dealer} withholds s.`;
  return [
    ["Shamir's sharing", `The dealer draws p(x) = ${polynomialOf(polynomial)} mod ${step.group.order}. Its secret is s = p(0) = ${shares[0]}.`,
      `Each of ${n} receivers is due one share p(x). Any ${t} determine p; fewer leave every secret possible.`],
    ["Commit and encrypt", "The dealer publishes the commitment Y = g^s, and each share encrypted as Y = pk^{p(x)}.",
      "A receiver's public key is pk = h^{sk}. In a large group, nobody can read an exponent from Y."],
    ["Anybody can verify", `The dealer draws r(x) = ${polynomialOf(honest.nonce)} and announces A = base^{r(x)}. Hashing gives the challenge e = ${honest.challenge}.`,
      `It responds with z = r\u00a0+\u00a0e·p = ${polynomialOf(honest.response)}. If every column passes, all shares lie on one polynomial of degree ${t - 1} (LDEI proof).`],
    ["Suppose the dealer cheats", `It encrypts ${wrong.share} in place of ${shares[wrong.place]} for peer ${step.receivers[wrong.place - 1]}. Now e = ${wrong.challenge} and z = ${polynomialOf(wrong.response)}.`,
      `That column fails, and everybody rejects the dealing without decrypting a share. A forgery passes 1 time in ${step.group.order} here, and 1 in 2^{128} on a real curve.`],
    ["The dealer reveals", `Once the gradients are committed, the dealer reveals s = ${shares[0]}, and the contract checks it against the commitment.`,
      `Its part of the beacon output is h^s = ${secret}. The output is the hash of the product of all dealers' parts.`],
    ["Withholding is useless", `${withholds} Then ${helpers} decrypt their shares, and Lagrange's weights λ interpolate at x = 0.`,
      `The product is h^s = ${secret}, as after a reveal: the beacon output stays the same.`],
  ][at];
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
  if (!helper) return [product];
  const factors = helping.filter((one) => one !== helper).map((one) => `${one.x}/(${one.x}−${x})`).join(" · ") || "1";
  return [`S = Y^{1/sk} = ${honest.published[x]}^{${helper.inverse}} = ${helper.share} ${p}`, `λ = ${factors} = ${helper.weight} ${q}`,
    `S^λ = ${helper.share}^{${helper.weight}} = ${helper.power} ${p}`, product];
}

function onChain({ dealers, withheld, helpers, threshold, receivers, fine, output }) {
  const revealed = `${dealers.length - withheld.length} of ${dealers.length} dealers revealed in time.`;
  const rest = helpers.length ? ` ${peersNamed(helpers).replace("p", "P")} reconstructed the secret of peer ${withheld[0]}.` : "";
  return `${revealed}${rest}${fine ? ` Fines: ${fine}.` : ""} Output 0x${output}…, which seeds this miniature. The run has t = ${threshold} of ${receivers.length} and a larger group.`;
}
