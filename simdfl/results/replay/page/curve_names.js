// What is written on the timeline: the names of runs, their last values, and who was removed.

const ROOM = { value: 66, name: 140, line: 14 }; // pixels
const MOST_NAMED = 6; // peers in one label of removals; more are counted

function nameLines({ svg, box, y, left, right, top, bottom, lane }, { lines, lacking, tell }) {
  // Last values stand at the right, each at the height of its line, moved apart where these meet.
  const { kept, rest } = firstOf(lines, Math.floor((bottom - top) / ROOM.line) + 1);
  const ends = kept.map((line) => ({ ...line, at: y(line.points.at(-1)[1]) })).sort((a, b) => a.at - b.at);
  ends.forEach((end, k) => { end.at = Math.max(top, end.at, k ? ends[k - 1].at + ROOM.line : 0); });
  ends.reduceRight((limit, end) => (end.at = Math.min(end.at, limit)) - ROOM.line, bottom);
  const from = right + 26, room = box.x + box.width - from - 1;
  for (const { name, points, look, at } of ends) {
    drawSample(svg, look, right + 6, at);
    const value = tell(points.at(-1)[1]), text = { x: from, y: at + 4, class: MARKS[look] ? "value main" : "value" };
    fitText(draw(svg, "text", text, box.hasNames ? `${value} ${name}` : value), room, 11);
  }
  if (rest) fitText(draw(svg, "text", { x: right + 16, y: bottom + 16 }, `+${rest} more`), room + 10, 9);
  if (lines.length && lacking.length) {
    const note = draw(svg, "text", { x: left, y: lane, class: "note" }, `not measured in ${lacking.join(", ")}`);
    fitText(note, right - left);
  }
}

function firstOf(lines, count) {
  // Return so many lines, the players' first, and how many are left over.
  const sorted = [...lines.filter(({ look }) => MARKS[look]), ...lines.filter(({ look }) => !MARKS[look])];
  return { kept: sorted.slice(0, count), rest: Math.max(0, lines.length - count) };
}

function drawSample(svg, look, x, y) {
  draw(svg, "line", { x1: x, x2: x + 16, y1: y, y2: y, class: `curve ${look}` });
  drawMark(svg, look, x + 8, y);
}

function drawKey(svg, lines, width, height) {
  // Name the runs along the lower edge, if there are several; return the height that this takes.
  if (lines.length < 2) return 0;
  const columns = Math.min(lines.length, Math.max(2, Math.floor(width / 130))), each = width / columns;
  const places = width < 2.2 * height ? 2 * columns : columns;
  const { kept, rest } = firstOf(lines, lines.length > places ? places - 1 : places);
  const entries = rest ? [...kept, { name: `and ${rest} more` }] : kept;
  const taken = Math.ceil(entries.length / columns) * (ROOM.line + 2);
  entries.forEach(({ name, look }, k) => {
    const x = (k % columns) * each + 4, y = height - taken + (Math.floor(k / columns) + 0.5) * (ROOM.line + 2);
    if (look) drawSample(svg, look, x, y);
    fitText(draw(svg, "text", { x: x + 20, y: y + 4 }, name), each - 26, 11);
  });
  return taken;
}

function drawRemovals(fields, [first, second = []]) {
  // A line in every panel at each step with removals, and in the first panel who is out since then.
  const labels = [], { svg, x, left, right, lane } = fields[0];
  for (const step of new Set([...first, ...second].map((removal) => removal.step).sort((a, b) => a - b))) {
    for (const field of fields) draw(svg, "path", { d: `M${field.x(step)} ${field.top}V${field.bottom}`, class: "removal" });
    const peersOf = (list) => list.filter((removal) => removal.step === step).map(({ peer }) => peer);
    const both = peersOf(first);
    labels.push({ at: x(step), both, more: peersOf(second).filter((peer) => !both.includes(peer)) });
    mergeLast(labels, right);
  }
  for (const label of labels) {
    const text = draw(svg, "text", { x: label.at - 4, y: lane, class: "gone" }, "×");
    const [both, more] = namesIn(label);
    draw(text, "tspan", {}, both);
    draw(text, "tspan", { class: "second" }, more); // those of the second run alone
    keepWithin(text, left, right);
  }
}

function namesIn({ both, more }) {
  const isCounted = both.length + more.length > MOST_NAMED;
  const count = ({ length }) => (length === 1 ? "1 peer" : `${length} peers`);
  return [both, more].map((peers) => (peers.length ? ` ${isCounted ? count(peers) : peers.join(" ")}` : ""));
}

function mergeLast(labels, right) {
  // A label that would overprint the one before continues it.
  const widthOf = (label) => 12 + 8 * namesIn(label).join("").length;
  const startOf = (label) => Math.min(label.at - 4, right - widthOf(label));
  while (labels.length > 1 && startOf(labels.at(-1)) < startOf(labels.at(-2)) + widthOf(labels.at(-2))) {
    const { both, more } = labels.pop();
    labels.at(-1).both.push(...both);
    labels.at(-1).more.push(...more);
  }
}
