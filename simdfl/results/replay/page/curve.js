// The timeline, drawn up to now: a panel for each thing that is measured, with all players, the runs to compare
// with, removals and rollbacks. Names and last values are in curve_names.js.

const FIELD = { left: 46, top: 20, bottom: 20 }; // margins of a panel
const MARKS = { first: "M-3.5 0A3.5 3.5 0 1 0 3.5 0A3.5 3.5 0 1 0-3.5 0Z", second: "M-3.5-3.5H3.5V3.5H-3.5Z" };
const MEASURES = [ // `column` and `others` name a step's value in this run, and its values in the runs to compare with
  { column: "accuracy", others: "others", title: ["test examples right", "test accuracy"] },
  { column: "attack_success", others: "others_attack_success", title: ["the attack succeeds", "attack success rate"] },
  { column: "invalid_gradients_kept", others: "others_invalid_gradients_kept", isCount: true,
    title: ["wrong proposals in the model", "invalid gradients in the model"] },
];

function drawCurve(svg, shown, look) {
  // `shown` lists { story, moment, title } of each player; returns which step belongs to a place on the screen.
  const { run } = shown[0].story, first = Math.max(0, run.first);
  const last = Math.max(first + 1, Math.min(run.last, run.steps - 1));
  const now = Math.max(...shown.map(({ moment }) => moment.step.number));
  const isInside = (step) => step >= first && step <= last;
  const panels = MEASURES.map((measure) => panelOf(measure, shown, isInside, look))
    .filter((panel, index) => !index || isWorthRoom(panel, shown));
  svg.dataset.panels = panels.length; // a narrow page makes the timeline higher for more
  const size = sizeOf(svg);
  svg.setAttribute("viewBox", `0 0 ${size.width} ${size.height}`);
  svg.replaceChildren();
  drawHatching(svg);
  const boxes = layOut(svg, size, panels);
  const fields = panels.map((panel, index) => fieldOf(svg, boxes[index], panel, first, last));
  panels.forEach((panel, index) => drawPanel(fields[index], panel, shown, Math.min(last, Math.max(first, now))));
  drawRemovals(fields, shown.map(({ story, moment }) => removalsBy(story, moment).filter(({ step }) => isInside(step))));
  svg.setAttribute("aria-label", describe(panels, now));
  return (place) => {
    const point = new DOMPoint(place.clientX, place.clientY).matrixTransform(svg.getScreenCTM().inverse());
    const { left, right } = fields.findLast((field) => field.left - FIELD.left <= point.x) ?? fields[0];
    const step = first + ((point.x - left) / (right - left)) * (last - first);
    return Math.min(last, Math.max(first, Math.round(step)));
  };
}

function panelOf(measure, shown, isInside, { exact }) {
  // Return a measure's title, its lines that have points, and the names of the players that have none.
  const all = shown.flatMap(({ story, moment, title }, index) => {
    const points = (of) => pointsBy(story, moment, of).filter(([step]) => isInside(step));
    const others = index ? [] : story.run.others.map((name, k) =>
      ({ name, look: `other other${(k % 3) + 1}`, points: points((step) => step[measure.others]?.[k]) }));
    return [...others, { name: title, look: index ? "second" : "first", points: points((step) => step[measure.column]) }];
  });
  const lines = all.filter(({ points }) => points.length);
  const lacking = all.filter(({ points, look }) => !points.length && MARKS[look]).map(({ name }) => name);
  const most = Math.max(0, ...lines.map(({ points }) => points.reduce((high, [, value]) => Math.max(high, value), 0)));
  const tell = measure.isCount ? (count) => COUNTS.format(count) : percent;
  return { ...measure, title: measure.title[exact ? EXACT : PLAIN], lines, lacking, most, tell };
}

function isWorthRoom({ lines, most, isCount }, shown) {
  // Where nobody lies, a count that stays at zero says nothing.
  const hasLiars = shown.some(({ story }) => story.run.peers.some(({ lies }) => lies !== null));
  return lines.length > 0 && (!isCount || most > 0 || hasLiars);
}

function layOut(svg, { width, height }, panels) {
  // Return a box for each panel: side by side, or stacked where the timeline is high. The names of the runs stand
  // beside the first panel if there is room, else in a legend below.
  const count = panels.length, isStacked = width < 2.2 * height || width < 220 * count;
  const hasNames = !isStacked && width - ROOM.name >= 330 * count;
  const room = hasNames ? height : height - drawKey(svg, panels[0].lines, width, height);
  const each = (width - (hasNames ? ROOM.name : 0)) / count, more = hasNames ? ROOM.name : 0;
  return panels.map((_, k) => (isStacked
    ? { x: 0, y: (k * room) / count, width, height: room / count }
    : { x: k * each + (k ? more : 0), y: 0, width: each + (k ? 0 : more), height: room, hasNames: hasNames && !k }));
}

function fieldOf(svg, box, { isCount, most }, first, last) {
  const left = box.x + FIELD.left, right = box.x + box.width - ROOM.value - (box.hasNames ? ROOM.name : 0);
  const hasLane = box.height >= 115; // for remarks, between the title and the curves; else they stand inside
  const top = box.y + FIELD.top + (hasLane ? ROOM.line : 0), bottom = box.y + box.height - FIELD.bottom;
  const lane = hasLane ? top - 6 : top + 13;
  const highest = isCount ? Math.max(2, 2 * Math.ceil(most / 2)) : 1;
  const x = (step) => left + ((step - first) / (last - first)) * (right - left);
  const y = (value) => bottom - (value / highest) * (bottom - top);
  return { svg, box, x, y, left, right, top, bottom, lane, first, last, highest };
}

function drawPanel(field, panel, shown, now) {
  const group = draw(field.svg, "g", { "data-measure": panel.column }), own = { ...field, svg: group };
  const { left, box } = field;
  fitText(draw(group, "text", { x: left, y: box.y + 13, class: "measure" }, panel.title), box.x + box.width - left - 2);
  drawGrid(own, panel.tell);
  shown.forEach((player) => drawUndone(own, player));
  drawUnplayed(own, now);
  panel.lines.forEach((line) => drawPoints(own, line));
  nameLines(own, panel);
}

function describe(panels, now) {
  const known = panels.filter(({ lines }) => lines.length).map(({ title, lines, tell }) =>
    `${capital(title)}: ${lines.map(({ name, points }) => `${name} ${tell(points.at(-1)[1])}`).join(", ")}.`);
  return known.length ? `Up to step ${now}. ${known.join(" ")}` : `${capital(panels[0].title)}: nothing is known yet.`;
}

function drawGrid({ svg, x, y, left, right, top, bottom, first, last, highest }, tell) {
  for (const level of bottom - top < 36 ? [0, highest] : [0, highest / 2, highest]) {
    draw(svg, "line", { x1: left, x2: right, y1: y(level), y2: y(level), class: level ? "grid" : "axis" });
    fitText(draw(svg, "text", { x: left - 5, y: y(level) + 4, "text-anchor": "end" }, tell(level)), FIELD.left - 5);
  }
  for (const step of new Set([first, Math.round((first + last) / 2), last])) {
    const name = step === first ? `step ${step}` : step;
    draw(svg, "text", { x: x(step), y: bottom + 16, "text-anchor": "middle" }, name);
  }
}

function drawUndone({ svg, x, top, bottom, first }, { story, moment }) {
  // Shade the steps that rollbacks have undone so far.
  const rollbacks = story.steps.filter((step) => step.rolled_back_to >= 0 && isOver(step.number, "update", moment));
  for (const [from, to] of new Map(rollbacks.map((step) => [Math.max(first, step.rolled_back_to), step.number]))) {
    const width = Math.max(0, x(to) - x(from));
    draw(svg, "rect", { x: x(from), y: top, width, height: bottom - top, class: "undone" });
    if (width > 60) draw(svg, "text", { x: x(from) + width / 2, y: (top + bottom) / 2, "text-anchor": "middle" }, "undone");
  }
}

function drawPoints({ svg, x, y, left, right }, { points, look }) {
  const line = points.map(([step, value]) => `${x(step).toFixed(1)},${y(value).toFixed(1)}`).join(" ");
  draw(svg, "polyline", { points: line, class: `curve ${look}` });
  const every = Math.ceil(points.length / Math.min(40, (right - left) / 12));
  if (!MARKS[look]) return;
  points.forEach(([step, value], k) => {
    if (k % every && k < points.length - 1) return;
    drawMark(svg, look, x(step), y(value));
  });
}

function drawMark(svg, look, x, y) {
  if (MARKS[look]) draw(svg, "path", { d: MARKS[look], transform: `translate(${x} ${y})`, class: `point ${look}` });
}

function drawHatching(svg) {
  const tile = { width: 8, height: 8, patternUnits: "userSpaceOnUse", patternTransform: "rotate(45)" };
  draw(draw(svg, "pattern", { id: "hatching", ...tile }), "path", { d: "M0 0V8", class: "hatch" });
}

function drawUnplayed({ svg, x, right, top, bottom }, now) {
  // The rest is hatched: nobody can see yet how it ends.
  const from = x(now), width = right - from;
  if (width > 1) draw(svg, "rect", { x: from, y: top, width, height: bottom - top, fill: "url(#hatching)" });
  if (width > 110) {
    const text = { x: from + width / 2, y: (top + bottom) / 2 + 5, "text-anchor": "middle", class: "note" };
    draw(svg, "text", text, "not played yet");
  }
  draw(svg, "line", { x1: from, x2: from, y1: top - 3, y2: bottom, class: "cursor" });
}
