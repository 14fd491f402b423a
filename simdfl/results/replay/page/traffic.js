// What travels in each phase, and who points at whom.

const SHAPES = {
  deposit: "M-6 0A6 6 0 1 0 6 0A6 6 0 1 0-6 0Z", hash: "M-4-4H4V4H-4Z",
  gradient: "M-5 0A5 5 0 1 0 5 0A5 5 0 1 0-5 0Z", model: "M-5 0A5 5 0 1 0 5 0A5 5 0 1 0-5 0Z",
  secret: "M0-7L6 0L0 7L-6 0Z", share: "M0-7L6 0L0 7L-6 0Z", vote: "M0-6L6 5H-6Z",
  message: "M-6-4H6V4H-6Z", partition: "M-4 4V-4A8 8 0 0 1 4 4Z",
};
const SHAPE_NAMES = {
  deposit: ["deposit", "stake"], hash: ["fingerprint", "hash"], gradient: ["proposal", "gradient"],
  model: ["model", "weights"], secret: ["secret number", "secret"],
  share: ["piece of a secret", "share of a secret"], vote: ["vote", "vote"], message: ["message", "message"],
  partition: ["piece of a proposal", "partition"],
};
const MOST_FLIGHTS = 420; // above, a token stands for several

function trafficOf(stage, { step, scene }) {
  // Return flights: from where to where, of what, and in which part of the phase's time.
  const { run } = stage.story;
  const send = (peers, kind, start = 0, end = 1) => toCentre(stage, peers, kind, start, end);
  const active = step.roster.filter((peer) => !step.idle.includes(peer));
  const posted = step.contributors.length ? step.contributors : active;
  const phases = {
    register: () => send(active, "deposit"),
    deal: () => (run.lacks_shares ? send(active, "hash") : [...gossip(stage, "share", 0, 0.7), ...send(active, "hash", 0.6, 1)]),
    commit: () => send(posted, "hash"),
    exchange: () => {
      if (run.pattern === "server") return send(step.contributors, "gradient");
      if (run.has_store) return [...send(step.contributors, "message", 0, 0.5), ...send(active, "message", 0.5, 1).map(turned)];
      const kind = { models: "model", messages: "message" }[run.sends] ?? "gradient";
      if (run.pattern === "neighbours") return gossip(stage, kind, 0, 1, step.idle);
      if (step.owners) return summing(stage, step);
      return allToAll(stage, step.contributors, active, kind, 0, 1);
    },
    court: () => send([...new Set(step.cases.flatMap(([, , judges]) => judges))], "vote", 0.2, 0.8),
    beacon: () => send(step.dealers.filter((peer) => !step.silent.includes(peer)), "secret"),
    recover: () => (run.lacks_shares ? [] : [...gossip(stage, "share", 0, 0.6), ...send(step.helpers, "share", 0.6, 0.9)]),
    update: () => (run.pattern === "server" ? send(active, "gradient").map(turned) : []),
  };
  return phases[scene.phase]?.() ?? [];
}

function summing(stage, { contributors, owners, roster, is_summed }) {
  // Partitions go to their owners, their sums to all, and votes on chain; whole gradients follow a failed check.
  const share = is_summed ? 1 / 3 : 1 / 4;
  return [
    ...allToAll(stage, contributors, owners, "partition", 0, share),
    ...allToAll(stage, owners, roster, "partition", share, 2 * share),
    ...toCentre(stage, owners, "vote", 2 * share, 3 * share),
    ...(is_summed ? [] : allToAll(stage, contributors, roster, "gradient", 3 * share, 1)),
  ];
}

const turned = (flight) => ({ ...flight, from: flight.to, to: flight.from });

function toCentre({ places, centre, ledger: { width, height } }, peers, kind, start, end) {
  return peers.map((peer) => {
    const from = places[peer], dx = from.x - centre.x, dy = from.y - centre.y;
    const scale = Math.min((width / 2 + 8) / Math.abs(dx), (height / 2 + 8) / Math.abs(dy));
    return { from, to: { x: centre.x + dx * scale, y: centre.y + dy * scale }, kind, start, end };
  });
}

function gossip(stage, kind, start, end, idle = []) {
  // Over every link of the overlay, both ways unless it has a direction.
  const { links, one_way = [] } = stage.story.run, closed = new Set(one_way.map(([a, b]) => `${b},${a}`));
  const ways = links.flatMap(([a, b]) => [[a, b], [b, a]]).filter((way) => !closed.has(String(way)) && !idle.includes(way[0]));
  return flightsOf(stage, ways, kind, start, end);
}

function allToAll(stage, senders, receivers, kind, start, end) {
  const ways = senders.flatMap((a) => receivers.filter((b) => b !== a).map((b) => [a, b]));
  return flightsOf(stage, ways, kind, start, end);
}

function flightsOf(stage, ways, kind, start, end) {
  // Where there are too many, draw every second, third, fourth ... and say so.
  const every = Math.ceil(ways.length / MOST_FLIGHTS);
  const flights = ways.filter((_, k) => k % every === 0)
    .map(([a, b]) => ({ ...between(stage, a, b), kind, start, end }));
  if (flights.length) flights[0].stands = every;
  return flights;
}

function between({ places, size }, a, b) {
  const from = places[a], to = places[b], whole = distance(from, to) || 1;
  const rest = 1 - (size + 5) / whole;
  return { from, to: { x: from.x + (to.x - from.x) * rest, y: from.y + (to.y - from.y) * rest } };
}

function place({ size }, token, { from, to, start, end }, part) {
  const raw = Math.min(1, Math.max(0, (part - start) / (end - start)));
  const way = raw * raw * (3 - 2 * raw);
  const x = from.x + (to.x - from.x) * way, y = from.y + (to.y - from.y) * way;
  token.setAttribute("transform", `translate(${x} ${y}) scale(${Math.min(1, size / 16)})`);
  token.setAttribute("visibility", part < start ? "hidden" : "visible");
}

function drawTrail(parent, { from, to, kind }, count) {
  drawLine(parent, from, to, `trail ${kind} ${count > 100 ? "many" : ""}`);
}

function arrowsOf({ step, scene }) {
  // Return who looks at whom, and who accuses whom: (from, to, kind), and "late" if that comes out at the end.
  if (["compute", "commit"].includes(scene.phase)) {
    return step.pairs.filter(([validator]) => !step.idle.includes(validator)).map(([validator, target, isRight]) =>
      [validator, target, scene.phase === "commit" && isRight === false ? "accusation" : "look"]);
  }
  if (scene.phase === "court") {
    return step.cases.filter(([accuser]) => accuser >= 0)
      .map(([accuser, target]) => [accuser, target, "accusation"]);
  }
  const isDrawn = scene.phase === (step.silent.length ? "recover" : "beacon");
  return isDrawn ? step.drawn.map(([validator, target]) => [validator, target, "look", "late"]) : [];
}

function drawArrow(stage, parent, [a, b, kind, late = ""]) {
  const { from, to } = between(stage, a, b);
  const angle = Math.atan2(to.y - from.y, to.x - from.x), reach = stage.size + 4;
  const start = { x: from.x + reach * Math.cos(angle), y: from.y + reach * Math.sin(angle) };
  drawLine(parent, start, to, `arrow ${kind} ${late}`);
  const turn = `translate(${to.x} ${to.y}) rotate(${(angle * 180) / Math.PI})`;
  draw(parent, "path", { d: "M6 0L-9-8V8Z", transform: turn, class: `${kind} ${late}` });
}

function drawLegend({ legend, story }, moment, flights, look) {
  const entries = [], { scene } = moment, manner = look.exact ? EXACT : PLAIN;
  const add = (name, ...shapes) => entries.push([name, shapes]);
  for (const kind of new Set(flights.map((flight) => flight.kind))) {
    const many = flights.find((flight) => flight.stands > 1 && flight.kind === kind);
    const share = many ? ` (1 in ${many.stands} is drawn)` : "";
    add(SHAPE_NAMES[kind][manner] + share, { d: SHAPES[kind], class: kind });
  }
  if (hasPassed(moment, "exchange") && moment.step.sent.length) {
    const arrow = [{ d: "M0 8V-2", class: "sent-key" }, { d: "M0-9L5-1H-5Z", class: "sent-head" }];
    add("what it sent: up agrees with the others", ...arrow);
  }
  if (moment.step.pairs.length) {
    add("validator", { d: "M0-8L8 0L0 8L-8 0Z", class: "look" });
    add(look.exact ? "is validated" : "is checked", { d: SHAPES.gradient, class: "ring", transform: "scale(1.4)" });
  }
  if (moment.step.finders.some((peer) => hasFound(peer, moment))) {
    add("checker that found a cheat", { d: LENS, class: "lens" });
  }
  const gone = removalsBy(story, moment)
    .filter(({ step, phase }) => step < moment.step.number || phase !== scene.phase);
  if (gone.length) add("out", { d: "M-6-6L6 6M-6 6L6-6", class: "vote", "stroke-width": 3 });
  if (look.lies || gone.some(({ peer }) => liesBy(story, peer, moment))) {
    add("liar", { d: "M0-7V2M0 5V7", class: "vote", "stroke-width": 3 });
  }
  legend.replaceChildren(...entries.map(([name, shapes]) => {
    const entry = make("span");
    const svg = draw(entry, "svg", { viewBox: "-9 -9 18 18", "aria-hidden": "true" });
    shapes.forEach((shape) => draw(svg, "path", shape));
    entry.append(` ${name}`);
    return entry;
  }));
}
