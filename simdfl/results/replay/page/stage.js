// The stage: peers on an ellipse around the chain, each with an arrow for what it has sent. What travels between
// them is in traffic.js.

const CROWD = 32; // from here on peers stand in two rings
const DECIDED = 0.9; // of a phase's time, until it comes out how it ends
const LONG_LINE = 20; // letters: what is longer takes two lines in the chain's box
const LOUD = 3; // times as long as usual: such an arrow is told in figures
const LEAST_HEIGHT = 240; // of the drawing: below it, the chain's box would touch the peers
const LENS = "M-7-2A5 5 0 1 0 3-2A5 5 0 1 0-7-2ZM2 2L7 7"; // marks a checker that has found a cheat

const makeStage = (svg, legend, story) => ({ svg, legend, story, width: 0, height: 0 });

function fitStage(stage) {
  // Use the room that there is, with letters and peers large enough to be read and touched.
  const { width: wide, height: high } = sizeOf(stage.svg), readable = Math.max(0.8, Math.min(wide / 560, high / 380));
  const scale = Math.min(readable, high / LEAST_HEIGHT);
  if (stage.width === wide / scale && stage.height === high / scale) return;
  const count = stage.story.run.peers.length, width = wide / scale, height = high / scale;
  const most = { x: width / 2 - 92, y: height / 2 - 60 };
  const reach = { x: Math.min(most.x, Math.max(2.2 * most.y, 230)), y: Math.min(most.y, 1.2 * most.x) };
  const centre = { x: width / 2, y: height / 2 }, places = seats(count, centre, reach);
  const nearest = Math.min(...places.map((seat, peer) => distance(seat, places[(peer + 1) % count])));
  const size = Math.max(7, Math.min(20, 0.38 * nearest || 20));
  const ledger = { width: Math.max(110, Math.min(176, 1.15 * reach.x)), height: Math.min(66, 0.5 * reach.y) };
  Object.assign(stage, { width, height, centre, reach, places, size, ledger });
  stage.svg.setAttribute("viewBox", `0 0 ${width} ${height}`);
}

function seats(count, centre, reach) {
  // Equal distances along the ellipse, from the top; every second seat further in where there are many.
  const onEllipse = (angle) => ({ x: reach.x * Math.sin(angle), y: -reach.y * Math.cos(angle) });
  const fine = Array.from({ length: 2881 }, (_, k) => onEllipse((k / 2880) * 2 * Math.PI));
  const along = [0];
  for (let k = 1; k < fine.length; k += 1) along.push(along[k - 1] + distance(fine[k - 1], fine[k]));
  return Array.from({ length: count }, (_, peer) => {
    const wanted = ((peer + 0.5 * (count < 12)) / count) * along.at(-1);
    const seat = fine[along.findIndex((length) => length >= wanted)];
    const scale = count > CROWD && peer % 2 ? 0.84 : 1;
    return { x: centre.x + seat.x * scale, y: centre.y + seat.y * scale };
  });
}

function drawStage(stage, moment, chosen, look) {
  // Draw everything that stands still; return the function that moves the rest.
  fitStage(stage);
  const { svg, story, places } = stage;
  const focused = svg.contains(document.activeElement) ? document.activeElement.dataset.peer : undefined;
  svg.replaceChildren();
  const lines = draw(svg, "g", { "aria-hidden": "true" });
  for (const [a, b] of story.run.links) drawLine(lines, places[a], places[b], "link");
  const flights = trafficOf(stage, moment);
  flights.forEach((flight) => drawTrail(lines, flight, flights.length));
  const tokens = flights.map(({ kind }) => draw(lines, "path", { d: SHAPES[kind], class: `token ${kind}` }));
  places.forEach((_, peer) => drawSent(stage, peer, moment));
  const first = Number(focused ?? chosen ?? 0);
  places.forEach((_, peer) => drawPeer(stage, peer, moment, { chosen, look, isNext: peer === first }));
  const over = draw(svg, "g", { "aria-hidden": "true" });
  arrowsOf(moment).forEach((arrow) => drawArrow(stage, over, arrow));
  drawCentre(stage, over, moment, look);
  drawLegend(stage, moment, flights, look);
  if (focused !== undefined) svg.querySelector(`[data-peer="${focused}"]`)?.focus({ preventScroll: true });
  return (part) => {
    svg.classList.toggle("undecided", part < DECIDED);
    flights.forEach((flight, index) => place(stage, tokens[index], flight, part));
  };
}

function drawPeer(stage, peer, moment, { chosen, look, isNext }) {
  const { svg, story, size, places } = stage;
  const state = standing(story, peer, moment);
  const isFalling = moment.step.removals.some((removal) =>
    removal.peer === peer && removal.phase === moment.scene.phase);
  const task = state === "active" || isFalling ? taskOf(peer, moment) : "";
  const { x, y } = places[peer];
  const group = draw(svg, "g", {
    class: `peer ${state} ${task} ${isFalling ? "falling" : ""}`, transform: `translate(${x} ${y})`,
    "data-peer": peer, tabindex: isNext ? 0 : -1, role: "button", "aria-label": labelOf(story, peer, moment),
  });
  if (chosen === peer) draw(group, "circle", { r: size + 6, class: "chosen" });
  if (task === "target") draw(group, "circle", { r: size + 5, class: "ring" });
  drawBody(group, size, task === "validator");
  if (hasFound(peer, moment)) drawFinder(group, stage, places[peer], moment);
  if (state === "out") drawCross(group, size);
  draw(group, "text", { "font-size": Math.max(9, size * 0.95) }, peer);
  if (liesBy(story, peer, moment) && (state === "out" || look.lies)) drawFlag(group, stage, places[peer]);
}

function labelOf(story, peer, moment) {
  // What a screen reader says of a peer.
  const state = { out: "out", absent: "takes no part" }[standing(story, peer, moment)];
  const task = { validator: "checks another", target: "is checked" }[taskOf(peer, moment)];
  const sent = sentBy(peer, moment);
  const found = hasFound(peer, moment) && "has found a cheat as a checker";
  return [`Peer ${peer}`, state ?? task, found, sent && `sent ${tellSent(sent)}`].filter(Boolean).join(", ");
}

function drawBody(group, size, isValidator) {
  const far = size * 1.24; // a diamond as large as the circle
  if (isValidator) draw(group, "path", { d: `M0-${far}L${far} 0L0 ${far}L-${far} 0Z`, class: "body" });
  else draw(group, "circle", { r: size, class: "body" });
}

function drawFinder(group, { size, centre }, place, { scene }) {
  // A halo, and a lens on the inner side, next to where a liar's flag would be.
  const finder = draw(group, "g", { class: `finder ${scene.phase === "court" ? "late" : ""}` });
  const angle = Math.atan2(centre.y - place.y, centre.x - place.x) + 0.8, r = Math.max(6, size * 0.6);
  const at = `translate(${1.3 * size * Math.cos(angle)} ${1.3 * size * Math.sin(angle)}) scale(${r / 12})`;
  draw(finder, "circle", { r: size + 1, class: "halo" });
  draw(finder, "circle", { r: 12, transform: at, class: "badge" });
  draw(finder, "path", { d: LENS, transform: at, class: "lens" });
}

function drawCross(group, size) {
  const far = size * 1.15;
  const cross = draw(group, "g", { class: "cross" });
  draw(cross, "line", { x1: -far, y1: -far, x2: far, y2: far });
  draw(cross, "line", { x1: -far, y1: far, x2: far, y2: -far });
}

function drawFlag(group, { size, centre }, place) {
  // On the inner side: outside is the arrow.
  const r = Math.max(6, size * 0.5), share = (size * 1.15) / distance(place, centre);
  const cx = share * (centre.x - place.x), cy = share * (centre.y - place.y);
  draw(group, "circle", { cx, cy, r, class: "flag" });
  draw(group, "text", { x: cx, y: cy, "font-size": r * 1.7, class: "flag-text" }, "!");
}

function drawSent({ svg, size, places, centre, reach, width }, peer, moment) {
  // An arrow outside the ring: up is with the others, down against them; the longer, the thicker and redder.
  const sent = sentBy(peer, moment);
  if (!sent || sent.includes(null)) return;
  const [length, cosine] = sent, { x, y } = places[peer], isRight = x >= centre.x - 1, isLoud = length >= LOUD;
  const share = (size * 2 + 2) / distance(places[peer], centre);
  const at = { x: x + share * (x - centre.x), y: y + share * (y - centre.y) };
  const angle = (Math.acos(Math.max(-1, Math.min(1, cosine))) * 180) / Math.PI;
  const half = size * Math.max(0.3, Math.min(0.85, 0.6 + 0.12 * Math.log2(length || 0.01)));
  const classes = `sent ${isLoud ? "loud" : ""} ${moment.scene.phase === "exchange" ? "late" : ""}`;
  const group = draw(svg, "g", { class: classes, transform: `translate(${at.x} ${at.y})`, "aria-hidden": "true" });
  const head = half * 0.75, turn = `rotate(${isRight ? angle : -angle})`;
  const shaft = { class: "shaft", "stroke-width": size * (isLoud ? 0.34 : 0.2), transform: turn };
  draw(group, "path", { ...shaft, d: `M0 ${half}V${head - half}` });
  const tip = `M0 ${-half}L${head * 0.7} ${head - half}H${-head * 0.7}Z`;
  draw(group, "path", { d: tip, transform: turn, class: "head" });
  if (!isLoud || size < 14) return;
  const isAtEdge = Math.abs(x - centre.x) > 0.6 * reach.x, beside = { x: (isRight ? 1 : -1) * (half + 3), y: 5 };
  const below = { x: isRight ? 5 - half : half - 5, y: half + 14 };
  const text = { ...(isAtEdge ? below : beside), "text-anchor": isRight ? "start" : "end", "font-size": 14 };
  keepWithin(draw(group, "text", text, `${COUNTS.format(Math.round(length))} ×`), 2 - at.x, width - 2 - at.x);
}

function drawCentre({ story: { run }, centre, ledger }, parent, { scene }, look) {
  // The chain, or the server that all must trust; other protocols have nothing in the middle.
  const isServer = run.pattern === "server";
  if (!run.place && !isServer && !run.has_store) return;
  const written = scene.written[look.exact ? EXACT : PLAIN], { width } = ledger;
  const lines = written.length > LONG_LINE ? halves(written) : [written].filter(Boolean);
  const height = Math.max(ledger.height, 18 * lines.length + 24);
  const group = draw(parent, "g", { class: `ledger ${written || isServer ? "" : "idle"}` });
  draw(group, "rect", { x: centre.x - width / 2, y: centre.y - height / 2, width, height, rx: 8 });
  const where = { chain: "block", channel: "channel, block" }[run.place];
  const host = isServer ? "the server" : run.has_store && (run.place ? "store and chain" : "the store");
  const name = host || (look.exact ? `${where} ${scene.last}` : "the chain");
  const pitch = Math.min(23, (height - 6) / (lines.length + 1));
  [name, ...lines].forEach((line, k) => {
    const y = centre.y + 5 + pitch * (k - lines.length / 2), kind = k ? "written" : "number";
    fitText(draw(group, "text", { x: centre.x, y, class: kind }, line), width - 10);
  });
}

function halves(text) {
  // Break a text before its "and", or else at the space that is nearest to its middle.
  const spaces = [...text.matchAll(text.includes(" and ") ? / and /g : / /g)].map(({ index }) => index);
  const [at] = spaces.sort((a, b) => Math.abs(a - text.length / 2) - Math.abs(b - text.length / 2));
  return at ? [text.slice(0, at), text.slice(at + 1)] : [text];
}

function drawLine(parent, a, b, kind) {
  return draw(parent, "line", { x1: a.x, y1: a.y, x2: b.x, y2: b.y, class: kind });
}
