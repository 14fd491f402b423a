// Accuracy over the planned steps, drawn up to now: all players, runs to compare with, removals.

const FIELD = { left: 46, right: 200, top: 20, bottom: 22 }; // margins; the right one holds the names
const MARKS = { first: "M-3.5 0A3.5 3.5 0 1 0 3.5 0A3.5 3.5 0 1 0-3.5 0Z", second: "M-3.5-3.5H3.5V3.5H-3.5Z" };

function drawCurve(svg, shown) {
  // `shown` lists { story, moment, title } of each player; returns which step belongs to a place on the screen.
  const { width, height } = sizeOf(svg);
  const { run } = shown[0].story, first = Math.max(0, run.first);
  const last = Math.max(first + 1, Math.min(run.last, run.steps - 1));
  const right = width - (width < 500 ? 12 : FIELD.right), bottom = height - FIELD.bottom;
  const x = (step) => FIELD.left + ((step - first) / (last - first)) * (right - FIELD.left);
  const y = (accuracy) => bottom - accuracy * (bottom - FIELD.top);
  const isInside = ([step]) => step >= first && step <= last;
  const field = { svg, x, y, right, bottom, first, last, width };
  svg.setAttribute("viewBox", `0 0 ${width} ${height}`);
  svg.replaceChildren();
  drawGrid(field);
  drawUndone(field, shown[0]);
  const now = Math.max(...shown.map(({ moment }) => moment.step.number));
  const ends = shown.flatMap(({ story, moment, title }, index) => {
    const others = index ? [] : story.run.others.map((name, k) =>
      ({ name, look: `other other${(k % 3) + 1}`, points: accuracyBy(story, moment, (step) => step.others[k]) }));
    const look = index ? "second" : "first";
    return [...others, { name: title, look, points: accuracyBy(story, moment) }]
      .map((line) => ({ ...line, points: line.points.filter(isInside) }));
  });
  ends.forEach((line) => drawPoints(field, line));
  drawRemovals(field, shown.map(({ story, moment }) =>
    removalsBy(story, moment).filter(({ step }) => isInside([step]))));
  drawUnplayed(field, Math.min(last, Math.max(first, now)));
  if (right < width - 20) nameLines(field, ends.filter(({ points }) => points.length));
  svg.setAttribute("aria-label", describe(ends, now));
  return (place) => {
    const point = new DOMPoint(place.clientX, place.clientY).matrixTransform(svg.getScreenCTM().inverse());
    const step = first + ((point.x - FIELD.left) / (right - FIELD.left)) * (last - first);
    return Math.min(last, Math.max(first, Math.round(step)));
  };
}

function describe(lines, now) {
  const known = lines.filter(({ points }) => points.length)
    .map(({ name, points }) => `${name} ${percent(points.at(-1)[1])}`);
  if (!known.length) return "Share of test examples that the model gets right: nothing is known yet";
  return `Share of test examples that the model gets right, up to step ${now}: ${known.join(", ")}`;
}

function drawGrid({ svg, x, y, right, bottom, first, last }) {
  for (const level of [0, 0.5, 1]) {
    draw(svg, "line", { x1: FIELD.left, x2: right, y1: y(level), y2: y(level), class: level ? "grid" : "axis" });
    draw(svg, "text", { x: FIELD.left - 6, y: y(level) + 4, "text-anchor": "end" }, percent(level));
  }
  for (const step of new Set([first, Math.round((first + last) / 2), last])) {
    const name = step === first ? `step ${step}` : step;
    draw(svg, "text", { x: x(step), y: bottom + 16, "text-anchor": "middle" }, name);
  }
}

function drawUndone({ svg, x, bottom, first }, { story, moment }) {
  // Shade the steps that rollbacks have undone so far.
  const rollbacks = story.steps.filter((step) => step.rolled_back_to >= 0 && isOver(step.number, "update", moment));
  for (const [from, to] of new Map(rollbacks.map((step) => [Math.max(first, step.rolled_back_to), step.number]))) {
    const width = Math.max(0, x(to) - x(from));
    draw(svg, "rect", { x: x(from), y: FIELD.top, width, height: bottom - FIELD.top, class: "undone" });
    if (width > 60) draw(svg, "text", { x: x(from) + width / 2, y: bottom - 5, "text-anchor": "middle" }, "undone");
  }
}

function drawPoints({ svg, x, y }, { points, look }) {
  const line = points.map(([step, accuracy]) => `${x(step).toFixed(1)},${y(accuracy).toFixed(1)}`).join(" ");
  draw(svg, "polyline", { points: line, class: `curve ${look}` });
  const every = Math.ceil(points.length / 40);
  if (!MARKS[look]) return;
  points.forEach(([step, accuracy], k) => {
    if (k % every && k < points.length - 1) return;
    drawMark(svg, look, x(step), y(accuracy));
  });
}

function drawMark(svg, look, x, y) {
  if (MARKS[look]) draw(svg, "path", { d: MARKS[look], transform: `translate(${x} ${y})`, class: `point ${look}` });
}

function drawRemovals({ svg, x, bottom }, removals) {
  // Above each step the peers that are out since then; those of the second run alone are told apart.
  const [first, second = []] = removals;
  let text = null, end = -Infinity; // a label that would overprint the one before continues it
  for (const step of new Set(removals.flat().map((removal) => removal.step).sort((a, b) => a - b))) {
    const peersOf = (list) => list.filter((removal) => removal.step === step).map(({ peer }) => peer);
    const both = peersOf(first), more = peersOf(second).filter((peer) => !both.includes(peer)), at = x(step);
    draw(svg, "path", { d: `M${at} ${FIELD.top}V${bottom}`, class: "removal" });
    if (at - 8 > end) text = draw(svg, "text", { x: at - 4, y: 13, class: "gone" }, "×");
    for (const [peers, look] of [[both, ""], [more, "second"]]) {
      if (peers.length) draw(text, "tspan", { class: look }, ` ${peers.join(" ")}`);
    }
    end = Number(text.getAttribute("x")) + 7 * text.textContent.length;
  }
}

function drawUnplayed({ svg, x, right, bottom }, now) {
  // The rest is hatched: nobody can see yet how it ends.
  const from = x(now), width = right - from;
  if (width > 1) {
    draw(svg, "rect", { x: from, y: FIELD.top, width, height: bottom - FIELD.top, fill: "url(#hatching)" });
    const tile = { width: 8, height: 8, patternUnits: "userSpaceOnUse", patternTransform: "rotate(45)" };
    const hatching = draw(svg, "pattern", { id: "hatching", ...tile });
    draw(hatching, "path", { d: "M0 0V8", class: "hatch" });
  }
  if (width > 110) {
    const text = { x: from + width / 2, y: (FIELD.top + bottom) / 2 + 5, "text-anchor": "middle", class: "note" };
    draw(svg, "text", text, width > 390 ? "test examples that the model gets right: not played yet" : "not played yet");
  }
  draw(svg, "line", { x1: from, x2: from, y1: FIELD.top - 4, y2: bottom, class: "cursor" });
}

function nameLines({ svg, y, right, bottom }, lines) {
  // Names stand at the right, each at the height of its line, moved apart where these meet.
  const ends = lines.map((line) => ({ ...line, at: y(line.points.at(-1)[1]) })).sort((a, b) => a.at - b.at);
  ends.forEach((end, k) => { if (k) end.at = Math.max(end.at, ends[k - 1].at + 16); });
  const excess = Math.max(0, (ends.at(-1)?.at ?? 0) - bottom);
  for (const { name, points, look, at } of ends) {
    const height = at - excess;
    draw(svg, "line", { x1: right + 8, x2: right + 26, y1: height, y2: height, class: `curve ${look}` });
    drawMark(svg, look, right + 17, height);
    const short = name.length > 17 ? `${name.slice(0, 16)}…` : name;
    const text = { x: right + 31, y: height + 4, "font-weight": MARKS[look] ? 700 : 400 };
    draw(svg, "text", text, `${short} ${percent(points.at(-1)[1])}`);
  }
}
