// The view of the contracts: the transactions of a step, and of one of them the storage, the events and the source.

VIEWS.contracts = {
  hasOwnStages: true,
  stages: ({ transactions }) => transactions.map((one) => `${one.function} by ${senderOf(one)}`),
  events: ({ transactions }) => transactions.flatMap(({ unusual, findings, reverted }, at) => (unusual.length || findings.length || reverted ? [at] : [])),
  draw(root, { data, step, at, go, chosen, choose }) {
    const transaction = step.transactions[at], list = make("nav", { class: "card list", "aria-label": "Transactions" }, ...blocksOf(step, at, go));
    const path = data.paths[transaction.path], [inStep, inStage, k] = chosen.ran ?? [];
    const ran = inStep === step.number && inStage === at ? path[k] ?? path[0] : path.find(([, , raised]) => raised) ?? path[0];
    root.append(list, scrolling("card effects", "Effects of the transaction", ...effectsOf(data, step, at)),
      card("code", ...(ran ? sourceOf(data, path, ran, (next) => choose({ ran: [step.number, at, next] })) : [aside("No code of a contract ran.")])));
    for (const [box, wanted] of [[list, "[aria-current]"], [root.querySelector(".source"), ".raised"]]) {
      const found = box?.querySelector(wanted);
      if (found) box.scrollTop = found.offsetTop - box.clientHeight / 2;
    }
  },
};

const senderOf = ({ sender }) => (sender < 0 ? "the owner" : `peer ${sender}`);

function blocksOf({ transactions }, now, go) {
  return transactions.flatMap((one, at) => [
    ...(one.block === transactions[at - 1]?.block ? [] : [make("h2", {}, `Block ${one.block} `, make("small", {}, `${one.time_s} s`))]),
    make("button", { type: "button", ...(at === now ? { "aria-current": "step" } : {}), onclick: () => go(at) },
      make("code", {}, one.function), make("span", {}, `${one.reverted ? "✗ " : ""}${senderOf(one).replace("the ", "")}`),
      ...one.findings.slice(0, 1).map((text) => make("span", { class: "flag" }, `⚑ ${text}`))),
  ]);
}

// An amount in wei may break after its commas: in one line it would crowd out the name of its slot.
const wrapping = (value) => make("span", {}, ...(value.endsWith(" wei") ? value.split(/(?<=,)/).flatMap((part) => [part, make("wbr")]) : [value]));

function effectsOf(data, step, at) {
  const one = step.transactions[at], fields = (pairs) => pairs.map(([name, value]) => `${name}=${value}`).join(", ");
  const entry = (slot, name, isExplained) => make("span", {}, make("code", {}, make("span", { class: "soft" }, `${slot.split(".")[0]}.`), make("wbr"), name),
    ...(isExplained && data.comments[slot] ? [make("small", {}, data.comments[slot].replace("->", "→"))] : []));
  const changes = one.changes.map(([slot, name, before, after], k) => [entry(slot, name, slot !== one.changes[k - 1]?.[0]), wrapping(before), wrapping(after)]);
  const events = one.events.map(([name, pairs]) => make("li", { class: one.unusual.includes(name) ? "unusual" : "" }, make("code", {}, make("b", {}, name), ` ${fields(pairs)}`)));
  const all = make("details", {}, make("summary", {}, `All storage of ${one.contract} afterwards`));
  all.addEventListener("toggle", () => all.append(table("storage", ["slot", "value"],
    storageAfter(data, one).map(([slot, name, value]) => [entry(slot, name), wrapping(value)]))), { once: true });
  return [
    ...(one.findings.length ? [findingOf(one)] : []),
    make("h2", {}, make("code", {}, `${one.contract}.${one.function}`), ` sent by ${senderOf(one)}${one.value ? `, with ${one.value}` : ""}`),
    aside(make("code", {}, fields(one.arguments))),
    make("p", { class: "gas" }, make("b", {}, COUNTS.format(one.gas)), ` gas, of which ${COUNTS.format(one.intrinsic_gas)} intrinsic; fee ${COUNTS.format(one.fee_gwei)} gwei`),
    ...(one.reverted ? [make("p", { class: "reverted" }, `Reverted: ${one.reverted}. Storage stays as it was, and the gas is paid.`)] : []),
    ...(events.length ? [make("ul", { class: "events", "aria-label": "Events" }, ...events)] : one.reverted ? [] : [aside("No events.")]),
    ...(changes.length ? [table("storage changes", ["storage", "before", "after"], changes)] : one.reverted ? [] : [aside("No storage changes.")]),
    all,
  ];
}

function findingOf({ findings, draws }) {
  // Whom the unusual events are about: seldom the sender, who may only have ended an overdue phase.
  return make("div", { class: "finding" }, make("h2", {}, `${findings.join(". ")}.`),
    ...(draws ? [paragraph("Draw with all secrets: ", make("b", {}, draws.revealed)), paragraph("Draw after withholding: ", make("b", {}, draws.withheld))] : []));
}

function storageAfter({ deployed, steps }, last) {
  // What the called contract holds: all changes so far, one over the other.
  const held = new Map(deployed.map(([slot, name, value]) => [`${slot} ${name}`, [slot, name, value]]));
  for (const one of steps.flatMap(({ transactions }) => transactions)) {
    for (const [slot, name, , after] of one.changes) held.set(`${slot} ${name}`, [slot, name, after]);
    if (one === last) break;
  }
  return [...held.values()].filter(([slot, , value]) => slot.startsWith(`${last.contract}.`) && !["empty", "{}", "0"].includes(value))
    .sort(([, a], [, b]) => a.localeCompare(b, "en", { numeric: true }));
}

const PYTHON = /("""[\s\S]*?"""|"[^"\n]*"|#.*|\b(?:def|return|if|elif|else|for|while|in|not|and|or|is|None|True|False|require)\b)/;

function sourceOf({ sources }, path, [number, lines, raised], choose) {
  const { name, file, first, text } = sources[number], rows = [[]];
  text.trimEnd().split(PYTHON).forEach((piece, k) => piece.split("\n").forEach((part, row) => {
    if (row) rows.push([]);
    rows.at(-1).push(k % 2 ? make("span", { class: /^("""|#)/.test(piece) ? "soft" : piece[0] === '"' ? "string" : "keyword" }, part) : part);
  }));
  const code = rows.map((row, k) => {
    const line = make("code", { class: first + k === raised ? "raised" : lines.includes(first + k) ? "ran" : "" }, ...row);
    line.style.setProperty("--indent", `${line.textContent.search(/\S|$/) + 4}ch`);
    return line;
  });
  const called = path.map(([other], k) => make("button", { type: "button", "aria-pressed": `${other === number}`, onclick: () => choose(k) },
    sources[other].name.split(".").at(-1)));
  return [
    make("h2", {}, make("code", {}, name), " ", make("small", {}, `${file}:${first}`)),
    scrolling("source", "Python source; lines that ran are marked", ...code),
    make("div", { class: "called", role: "group", "aria-label": "Functions that ran" }, make("small", {}, "Marked lines ran. Functions called: "), ...called),
  ];
}
