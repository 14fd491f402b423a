// The view of the network: space-time diagrams of a step, of the run and of its twin on one time axis.

const TICKS = 10_000; // in a second
const MESSAGES = {
  DEALING: ["Dealings", "PVSS transcripts are flooded: each peer relays them to its neighbours, so the topology decides hops and copies."],
  TX: ["Transactions", "Peers send commitments, attestations and reveals to the chain, where they wait for the next block."],
  BLOCK: ["Blocks", "The chain sends each block to all peers. A step takes at least two: one locks the commitments, one ends the reveals."],
  GRADIENT: ["Gradients", "Each contributor sends its whole gradient directly to all peers, whatever the topology."],
  WANT: ["Requests", "A peer that misses a gradient asks another peer for it."],
  MODEL: ["Models", "Each peer sends its weights to its neighbours only, and averages what it gets."],
};
const TRAFFIC = { gradient: "gradients", beacon: "beacon", chain: "chain", control: "control" };
const kindName = (topic) => MESSAGES[topic]?.[0] ?? topic[0] + topic.slice(1).toLowerCase();
const seconds = (time) => (time < 1 ? `${rounded(time * 1000)} ms` : `${rounded(time)} s`);
const bytes = (size) => (size >= 1e6 ? `${rounded(size / 1e6)} MB` : size >= 1e3 ? `${rounded(size / 1e3)} kB` : `${size} B`);
const topicsOf = ({ kinds }) => [...new Set([...Object.keys(MESSAGES), ...Object.keys(kinds)])].filter((topic) => topic in kinds);
const copiesOf = (step, only) => Object.entries(step?.kinds ?? {}).filter(([topic]) => !only || topic === only)
  .flatMap(([, { traffic, copies }]) => copies.map(([from, to, start, flight, isResent]) =>
    ({ from, to, start: start / TICKS, end: (start + flight) / TICKS, isResent, traffic })));
const startOf = (copies) => copies.reduce((first, { start }) => Math.min(first, start), Infinity);
const endOf = (copies) => copies.reduce((last, { end }) => Math.max(last, end), 0);
const splitOf = (step) => step?.partition.find(({ from_s, for_s }) => from_s < (step.took_s ?? 0) - 0.01 && from_s + for_s > 0);

VIEWS.network = {
  stages: (step) => ["Whole step", ...topicsOf(step).map(kindName)],
  events: (step) => (splitOf(step) ? [0] : []),
  effect: (key, data) => ({ partition: { step: 2, at: 0 }, topology: data.has_chain ? { step: -1, at: 1 } : null })[key],
  draw(root, { data, step, at, chosen, choose }) {
    const topic = topicsOf(step)[at - 1], twin = data.twin.steps.find(({ number }) => number === step.number);
    const own = copiesOf(step, topic), other = copiesOf(twin), n = data.byzantine.length, peer = chosen.peer?.find((k) => k >= 0 && k < n) ?? null;
    const hasTwin = twin?.is_finished && (!topic || step.kinds[topic].traffic === "gradient");
    const early = hasTwin ? Math.min(0, startOf(other)) : 0; // some peers are ahead of the others
    const from = topic ? startOf(own) : Math.min(early, startOf(own)), twinFrom = topic ? early : from;
    const span = 1.04 * Math.max(1e-3, Math.max(endOf(own), topic ? -Infinity : step.took_s) - from, hasTwin ? Math.max(endOf(other), twin.took_s) - twinFrom : 0);
    const [upper, lower, graph] = [picture("timeline own"), picture("timeline twin"), picture("graph")];
    const name = data.has_chain ? "Verified" : "Gossip SGD";
    const drawn = hasTwin ? [...own, ...other] : own, classes = Object.keys(TRAFFIC).filter((traffic) => drawn.some((copy) => copy.traffic === traffic));
    const isResent = drawn.some((copy) => copy.isResent);
    root.append(
      card("main", make("div", { class: "top" }, make("h2", {}, topic ? `${name}: ${kindName(topic).toLowerCase()}` : name),
        make("p", { class: "key" }, ...classes.map((traffic) => make("span", { class: `is-${traffic}` }, data.has_chain ? TRAFFIC[traffic] : "models, gradients")),
          ...(isResent ? [make("span", { class: "is-resent" }, "packets lost")] : []))),
        upper, ...(hasTwin ? [make("h2", {}, "The twin ", make("small", {}, "all-reduce, no attackers")), lower] : [])),
      make("div", { class: "side" },
        card("words", costsOf(name, step, twin), ...networkWords(data, step, topic, own).map((text) => paragraph(text))),
        card("overlay", aside(`${data.has_chain ? "The overlay carries dealings only" : "The overlay carries the models"}${data.byzantine.some((_, k) => isByzantine(data, k, step)) ? "; squares are Byzantine" : ""}.`), graph, segments("messages of peer", [[null, "all"], ...data.byzantine.map((_, k) => [k, `${k}`])], peer, (k) => choose({ peer: k === null ? null : [k] })))));
    const hasChain = data.has_chain;
    drawTimeline(upper, { step, copies: own, from, span, lanes: n + hasChain, n, peer, name });
    if (hasTwin) drawTimeline(lower, { step: twin, copies: other, from: twinFrom, span, lanes: n, n, peer, name: "The twin" });
    drawOverlay(graph, data, step, peer);
  },
};

function costsOf(name, step, twin) {
  const sent = (one, traffic) => Object.values(one.kinds).filter((kind) => !traffic || kind.traffic === traffic).reduce((sum, kind) => sum + kind.bytes, 0);
  const row = (key, label, of, text) => {
    const [own, other] = [step, twin].map((one) => (one ? of(one) : null));
    const cells = [own, other].map((value) => (value === null ? "–" : text(value)));
    return { "data-row": key, class: key in TRAFFIC ? "part" : "", cells: [label, ...cells, own && other ? `${rounded(own / other, 2)} ×` : "–"] };
  };
  const parts = Object.keys(TRAFFIC).filter((traffic) => sent(step, traffic));
  return table("costs", ["this step", name, "Twin", "Ratio"], [
    row("time", "time", ({ took_s }) => took_s, seconds),
    row("messages", "messages", (one) => copiesOf(one).length, COUNTS.format),
    row("bytes", "peers send", (one) => sent(one), bytes),
    ...(parts.length > 1 ? parts.map((traffic) => row(traffic, TRAFFIC[traffic], (one) => sent(one, traffic), bytes)) : []),
  ]);
}

function networkWords({ has_chain: hasChain, twin }, step, topic, copies) {
  if (topic) {
    const flights = copies.map(({ start, end }) => end - start).sort((a, b) => a - b);
    return [`${MESSAGES[topic]?.[1] ?? ""} ${plural(copies.length, "message")}, in flight for ${seconds(flights[0])} to ${seconds(flights.at(-1))}.`];
  }
  const split = splitOf(step), words = [];
  if (split) words.push(`A partition splits the peers for ${split.for_s} s. Messages across it are resent until it heals${hasChain ? "; both sides reach the chain" : ""}.`);
  else if (step.number < 0) words.push("Peers register and deal their secrets. The twin needs no setup.");
  else if (!step.is_finished) words.push("What is sent after the last finished step.");
  else if (hasChain) words.push("Each line is a message. Commit, block, gradients, reveal, block: the gaps are waits for the chain.");
  else words.push("Each line is a message to a neighbour.");
  if (!hasChain && step.is_finished) words.push(`The models differ: consensus distance ${rounded(step.consensus_distance ?? 0)}.`);
  return twin.outcome === "completed" ? words : [...words, `The twin was ${twin.outcome}.`];
}

function drawTimeline(svg, { step, copies, from, span, lanes, n, peer, name }) {
  const { width, height } = canvas(svg, `${name}: ${plural(copies.length, "message")} between the peers over ${seconds(span)}`);
  const [left, right, top, bottom] = [52, width - 14, 10, height - 26], gap = (bottom - top) / lanes;
  const x = (time) => left + Math.min(1, Math.max(0, (time - from) / span)) * (right - left), y = (lane) => top + gap * (lane + 0.5);
  for (const { from_s, for_s, sides } of splitOf(step) ? [splitOf(step)] : []) {
    const ends = { x1: x(from_s), x2: x(from_s + for_s) }, cut = y(sides[0].length - 0.5);
    draw(svg, "rect", { x: ends.x1, y: top, width: ends.x2 - ends.x1, height: gap * n, class: "split" });
    draw(svg, "line", { ...ends, y1: cut, y2: cut, class: "cut" });
  }
  const unit = 10 ** Math.floor(Math.log10(span / 2)), tick = unit * ([1, 2, 5].find((k) => span / (k * unit) < width / 95) ?? 10);
  for (let k = Math.ceil(from / tick); k * tick <= from + span; k += 1) {
    draw(svg, "line", { x1: x(k * tick), x2: x(k * tick), y1: top, y2: bottom, class: "grid" });
    draw(svg, "text", { x: Math.min(x(k * tick), width - 24), y: height - 6, "text-anchor": "middle" }, `${rounded(k * tick + 0, 6)} s`);
  }
  for (let lane = 0; lane < lanes; lane += 1) {
    draw(svg, "line", { x1: left, x2: right, y1: y(lane), y2: y(lane), class: "axis" });
    if (gap >= 13 || lane % 2 === 0 || lane === n) draw(svg, "text", { x: left - 8, y: y(lane) + 5, "text-anchor": "end" }, lane === n ? "chain" : `${lane}`);
  }
  const shown = copies.filter((copy) => peer === null || copy.from === peer || copy.to === peer);
  for (const look of new Set(shown.map(({ traffic, isResent }) => `is-${traffic}${isResent ? " is-resent" : ""}`))) {
    const alike = shown.filter(({ traffic, isResent }) => look === `is-${traffic}${isResent ? " is-resent" : ""}`);
    const point = (time, lane) => `${x(time).toFixed(1)} ${y(lane).toFixed(1)}`;
    draw(svg, "path", { d: alike.map((copy) => `M${point(copy.start, copy.from)}L${point(copy.end, copy.to)}`).join(""), class: `flights ${look}` });
    draw(svg, "path", { d: alike.map((copy) => `M${point(copy.end, copy.to)}h0`).join(""), class: `arrivals ${look}` });
  }
  if (step.is_finished && step.took_s > from && step.took_s < from + span) {
    const end = x(step.took_s), isLate = end > width - 150;
    draw(svg, "line", { x1: end, x2: end, y1: top - 6, y2: bottom, class: "done" });
    draw(svg, "text", { x: end + (isLate ? -8 : 8), y: top + 6, "text-anchor": isLate ? "end" : "start", class: "halo" }, `done: ${seconds(step.took_s)}`);
  }
}

function drawOverlay(svg, data, step, chosen) {
  const n = data.byzantine.length, { width, height } = canvas(svg, `The overlay: ${n} peers and ${plural(data.links.length, "link")}`);
  const r = n > 12 ? 9 : 13, sides = splitOf(step)?.sides ?? [];
  const place = (peer) => {
    const angle = ((peer + 0.5) / n) * 2 * Math.PI;
    return { x: width / 2 + Math.min(width / 2 - r - 4, height) * Math.sin(angle), y: height / 2 - (height / 2 - r - 2) * Math.cos(angle) };
  };
  for (const [a, b] of data.links) {
    const [p, q] = [place(a), place(b)], isCut = sides.some((side) => side.includes(a) !== side.includes(b));
    draw(svg, "line", { x1: p.x, y1: p.y, x2: q.x, y2: q.y, class: isCut ? "cut" : [a, b].includes(chosen) ? "edge chosen" : "edge" });
  }
  data.byzantine.forEach((_, peer) => {
    const { x, y } = place(peer), group = draw(svg, "g", { class: `node ${isByzantine(data, peer, step) ? "byzantine" : ""}`, transform: `translate(${x} ${y})` });
    draw(group, isByzantine(data, peer, step) ? "rect" : "circle", { r, x: -r, y: -r, width: 2 * r, height: 2 * r });
    draw(group, "text", {}, `${peer}`);
  });
}
