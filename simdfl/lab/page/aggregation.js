// The view of aggregation: a step's updates around CenteredClip's result, and one aggregator more in each stage.

const AGGREGATORS = { // in the order of the stages; a mark is a path around the origin
  honest: { name: "Honest mean", mark: "M-9-2H-2V-9H2V-2H9V2H2V9H-2V2H-9Z" },
  mean: { name: "Mean", mark: "M0-10L10 8H-10Z" },
  median: { name: "Median", mark: "M0-10L10 0L0 10L-10 0Z" },
  krum: { name: "Krum", mark: "M0-10L9-5V5L0 10L-9 5V-5Z" },
  clip: { name: "CenteredClip", mark: "M0-7A7 7 0 1 0 0 7A7 7 0 1 0 0-7Z" },
};
const FAR = 3; // times the radius, or the farthest honest update: what lies beyond is drawn at the edge

const measured = (distance) => rounded(distance < 1e-4 ? 0 : distance); // below that it is rounding

VIEWS.aggregation = {
  stages: () => ["Updates", ...Object.values(AGGREGATORS).slice(1).map(({ name }) => name)],
  draw(root, { data, step, at }) {
    if (!step.updates.length) {
      root.append(card("main", make("h2", {}, "No update in this step"), paragraph("Too few gradients were included, so the weights stay as they are.")));
      return;
    }
    const keys = Object.keys(AGGREGATORS).slice(0, at + 1), svg = picture("plane"), now = keys.at(-1);
    const rows = keys.slice(1).map((key) => ({ "data-row": key, class: key === now ? "now" : "",
      cells: [markOf(key), measured(step.aggregates[key].error), step.aggregates[key].cosine.toFixed(2)] }));
    root.append(
      card("main", svg, aside(`Distances from the centre, CenteredClip's result, are true in ${COUNTS.format(data.dimensions)} dimensions. Directions are projected.`)),
      make("div", { class: "side" },
        card("words", make("h2", {}, at ? AGGREGATORS[now].name : "Updates"), ...aggregationWords(data, step, now).map((text) => paragraph(...formula(text))),
          ...(at ? [table("errors", ["against the honest mean", "distance", "cosine"], rows)] : [])),
        scrolling("card updates", "The updates", updatesOf(step, now))));
    drawPlane(svg, data, step, keys);
  },
};

function markOf(key) {
  const svg = picture("mark");
  svg.setAttribute("viewBox", "-11 -11 22 22");
  svg.setAttribute("aria-hidden", "true");
  draw(svg, "path", { d: AGGREGATORS[key].mark, class: `by-${key}` });
  return make("span", {}, svg, ` ${AGGREGATORS[key].name}`);
}

function aggregationWords({ radius, used }, { updates, krum, accuracy, back_to: backTo }, now) {
  const byzantine = updates.filter((one) => !one.is_honest).map(({ peer }) => peer), clipped = updates.filter(({ factor }) => factor < 1);
  const fate = backTo === null ? "applies this one" : `rolls back to the start of step ${backTo}`;
  const use = now === used ? [`The run ${fate}; accuracy is then ${(100 * accuracy).toFixed(0)} %.`] : [];
  return [{
    honest: `${plural(updates.length, "gradient")} are aggregated, ${byzantine.length ? `those of ${peersNamed(byzantine)} Byzantine` : "all honest"}. The goal is the honest mean (+), which nobody knows.`,
    mean: "Every update pulls in proportion to its distance, so one Byzantine peer can move the mean anywhere.",
    median: "The median of each coordinate. With an honest majority it stays within the honest range in every coordinate.",
    krum: `Takes the update with the least sum of squared distances to its ${krum.neighbours} nearest others (n − f − 2, f = ${krum.f}): that of peer ${updates[krum.chosen].peer}.`,
    clip: `The point v at which the pulls (g_i − v)·min(1, τ/‖g_i − v‖) cancel. ${clipped.length} of ${updates.length} updates lie outside τ = ${radius} and are clipped.`,
  }[now], ...use];
}

function updatesOf({ updates, krum }, now) {
  const columns = {
    krum: [["Krum score", ({ score }) => rounded(score)]],
    clip: [["‖g − v‖", ({ distance }) => measured(distance)], ["factor", ({ factor }) => rounded(factor, 2)]],
  }[now] ?? [["norm", ({ length }) => rounded(length)], ["over median", ({ relative_length: times }) => (times === null ? "–" : `${rounded(times)} ×`)],
    ["cosine", ({ cosine }) => cosine.toFixed(2)]];
  return table("each", ["peer", ...columns.map(([name]) => name)], updates.map((one, k) => ({
    "data-peer": one.peer, class: `${one.is_honest ? "" : "byzantine"} ${now === "krum" && k === krum.chosen ? "now" : ""}`,
    cells: [`${one.peer}${one.is_honest ? "" : " Byzantine"}`, ...columns.map(([, of]) => of(one))] })));
}

function drawPlane(svg, { radius }, { updates, aggregates }, keys) {
  const { width, height } = canvas(svg, `${plural(updates.length, "update")} in a plane, with ${keys.map((key) => AGGREGATORS[key].name).join(", ")}`);
  const isClip = keys.includes("clip"), near = Math.max(isClip ? radius : 1e-9, ...updates.filter((one) => one.is_honest).map(({ distance }) => distance));
  const reach = Math.max(near, ...updates.map(({ distance }) => distance).filter((distance) => distance < FAR * near));
  const room = { x: width / 2 - 24, y: height / 2 - 20 }, hasFar = updates.some(({ distance }) => distance > reach);
  const scale = (Math.min(room.x, room.y) - 22 * hasFar) / reach, taken = [], size = width < 500 ? 0.75 : 1;
  const plane = draw(svg, "g", { transform: `translate(${width / 2} ${height / 2})` });
  const polar = (length, angle) => ({ x: length * Math.cos(angle), y: -length * Math.sin(angle) });
  const edge = (angle) => Math.min(room.x / Math.abs(Math.cos(angle)), room.y / Math.abs(Math.sin(angle)));
  const place = ({ distance, angle }) => ({ ...polar(Math.min(distance * scale, edge(angle)), angle), isFar: distance * scale > edge(angle) });
  const label = ({ x, y }, text, look, gap = 19) => {
    // Beside its point, where it covers nothing and stays in the picture.
    const half = 4.8 * text.length, ways = [[gap + half, 0], [-gap - half, 0], [0, -gap - 4], [0, gap + 6]];
    const boxes = [0, 20, -20, 40, -40, 60, -60, 80, -80, 100].flatMap((more) => ways.map(([dx, dy]) => ({ x: x + dx, y: y + dy + more, half })))
      .filter((box) => Math.abs(box.x) + half < width / 2 && Math.abs(box.y) + 9 < height / 2);
    const box = boxes.find((one) => taken.every((other) => Math.abs(one.x - other.x) > half + other.half || Math.abs(one.y - other.y) > 19)) ?? boxes[0] ?? { x, y, half };
    taken.push(box);
    draw(plane, "text", { x: box.x, y: box.y + 5, "text-anchor": "middle", class: `halo ${look}` }, text);
  };
  draw(plane, "line", { x1: -room.x, x2: room.x, y1: 0, y2: 0, class: "grid" });
  draw(plane, "text", { x: width / 2 - 4, y: height / 2 - 6, "text-anchor": "end", class: "soft" }, "honest gradients point →");
  if (isClip) draw(plane, "circle", { r: radius * scale, class: "radius" });
  for (const one of isClip ? updates : []) {
    const [end, pull] = [place(one), polar(Math.min(one.distance, radius) * scale, one.angle)];
    draw(plane, "line", { x1: pull.x, y1: pull.y, x2: end.x, y2: end.y, class: "cut-off" });
    draw(plane, "line", { x1: 0, y1: 0, x2: pull.x, y2: pull.y, class: `pull ${one.is_honest ? "" : "byzantine"}` });
    if (one.factor < 1) draw(plane, "circle", { cx: pull.x, cy: pull.y, r: 4, class: `pull ${one.is_honest ? "" : "byzantine"}` });
  }
  const spots = []; // colluding peers send the same vector, and share one mark
  for (const one of updates) {
    const at = place(one), same = spots.find((spot) => spot.is_honest === one.is_honest && Math.hypot(spot.at.x - at.x, spot.at.y - at.y) < 9);
    if (same) Object.assign(same, { peers: [...same.peers, one.peer], distance: Math.min(same.distance, one.distance) });
    else spots.push({ ...one, at, peers: [one.peer] });
  }
  for (const { at, peers, is_honest: isHonest } of spots) {
    const group = draw(plane, "g", { class: `node ${isHonest ? "" : "byzantine"}`, transform: `translate(${at.x} ${at.y}) scale(${size})` });
    const text = peers.join(","), half = Math.max(12, 4.5 * text.length + 4);
    draw(group, "rect", { x: -half, y: -12, width: 2 * half, height: 24, rx: isHonest ? 12 : 0 });
    draw(group, "text", {}, text);
    taken.push({ ...at, half: half * size });
  }
  for (const key of keys) {
    const { x, y } = place(aggregates[key]);
    draw(plane, "path", { d: AGGREGATORS[key].mark, transform: `translate(${x} ${y}) scale(${size * (key === "krum" ? 2 : 1)})`, class: `by-${key}` });
    taken.push({ x, y, half: 10 });
  }
  for (const key of [...keys].reverse()) {
    const at = place(aggregates[key]);
    label(at, AGGREGATORS[key].name + (at.isFar ? `, ${rounded(aggregates[key].distance, 2)} away` : ""), `by-${key}`, key === "krum" ? 22 : 14);
  }
  for (const { at, distance, peers } of spots.filter((spot) => spot.at.isFar)) {
    label(at, `${peers.length > 1 ? "≥ " : ""}${rounded(distance, 2)} away`, "byzantine", 10 + 8 * peers.length);
  }
  const isCovered = ({ at }) => keys.some((key) => key !== "krum" && Math.hypot(place(aggregates[key]).x - at.x, place(aggregates[key]).y - at.y) < 14);
  for (const { at, peers } of spots.filter((spot) => !spot.is_honest && isCovered(spot))) label(at, peersNamed(peers), "byzantine");
  if (isClip) label(polar(radius * scale, Math.PI / 4), `τ = ${radius}`, "by-clip", 8);
}
