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
  const { svg, left, right, lane } = fields[0];
  const steps = [...new Set([...first, ...second].map((removal) => removal.step))].sort((a, b) => a - b);
  for (const step of steps) {
    for (const field of fields) draw(svg, "path", { d: `M${field.x(step)} ${field.top}V${field.bottom}`, class: "removal" });
  }
  const [worded, brief] = [inWords, inBrief].map((tell) => labelsOf(fields[0], steps, [first, second], tell));
  const hasRoom = worded.length === brief.length && worded.every(({ width }) => width <= right - left);
  for (const { at, pieces: [start, both, more, end] } of hasRoom ? worded : brief) {
    const text = draw(svg, "text", { x: at, y: lane, class: "gone" }, start + both);
    draw(text, "tspan", { class: "second" }, more); // those of the second run alone
    draw(text, "tspan", both ? {} : { class: "second" }, end);
    keepWithin(text, left, right);
  }
}

function labelsOf({ x, right }, steps, [first, second], tell) {
  // Return a label beside each step's line. One that would overprint the one before continues it.
  const labels = [], startOf = ({ at, width }) => Math.min(at, right - width);
  const makeLabel = (at, both, more) => {
    const pieces = tell([...new Set(both)], [...new Set(more)]); // an ejected peer can be banned as well
    return { at, both, more, pieces, width: 4 + 8 * pieces.join("").length };
  };
  for (const step of steps) {
    const peersOf = (list) => list.filter((removal) => removal.step === step).map(({ peer }) => peer);
    const both = peersOf(first);
    let label = makeLabel(x(step) + 3, both, peersOf(second).filter((peer) => !both.includes(peer)));
    while (labels.length && startOf(label) < startOf(labels.at(-1)) + labels.at(-1).width) {
      const before = labels.pop();
      label = makeLabel(before.at, [...before.both, ...label.both], [...before.more, ...label.more]);
    }
    labels.push(label);
  }
  return labels;
}

function inWords(both, more) {
  // As "peer 4 out", in the pieces that `drawRemovals` colours.
  const isCounted = both.length + more.length > MOST_NAMED;
  const name = (peers) => (isCounted ? countPeers(peers) : `${peers.length === 1 ? "peer" : "peers"} ${peers.join(", ")}`);
  return ["", ...[both, more].map((peers) => (peers.length ? `${name(peers)} ` : "")), "out"];
}

function inBrief(both, more) {
  const isCounted = both.length + more.length > MOST_NAMED;
  const name = (peers) => (isCounted ? countPeers(peers) : peers.join(" "));
  return ["×", ...[both, more].map((peers) => (peers.length ? ` ${name(peers)}` : "")), ""];
}

const countPeers = ({ length }) => (length === 1 ? "1 peer" : `${length} peers`);
