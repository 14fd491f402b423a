// player(root, run, options) shows one run inside an element; time is kept by `controls`, which moves all players.
//
// run      what stands under "run" in the first line of a replay
// options  title    text or element above the stage
//          actions  (peer, moment) => buttons for the panel of a peer
//
// What it returns has
//   extend(part)  takes a part: what has happened since
//   finish(end)   takes the end: nothing follows
//   story         what is known of the run

function player(root, run, options = {}) {
  const story = makeStory(run);
  const svg = draw(make("div"), "svg", { role: "group", class: "scene", "aria-label": "Peers" });
  const at = (tag, name, attributes = {}) => make(tag, { class: name, ...attributes });
  const heading = at("h2", "title"), legend = at("p", "legend"), rows = at("div", "rows", { hidden: "" });
  const name = at("h3", "phase"), text = at("div", "text"), why = at("p", "why"), cost = at("p", "cost");
  const clock = at("p", "clock");
  const details = at("div", "details", { tabindex: -1, hidden: "" }), strip = at("div", "blocks");
  const hint = make("p", { class: "hint" }, "Press play, or click a peer to see what it does.");
  const words = make("div", { class: "words" }, name, text, why, clock, cost, details, hint);
  heading.append(options.title ?? run.name);
  root.classList.add("player");
  root.replaceChildren(
    heading,
    make("div", { class: "stage" }, svg, rows, legend),
    words,
    make("div", { class: "chain", role: "group", "aria-label": "Blocks so far" }, strip),
  );
  const stage = makeStage(svg, legend, story);
  let moment = null, chosen = null, look = {}, move = () => {}, part = 1;
  new ResizeObserver(() => { if (moment) redraw(); }).observe(svg);

  function show(next, now, begun) {
    // Show a moment, as `now` says, of which this part has passed.
    [moment, look, part] = [next, now, begun];
    const manner = look.exact ? EXACT : PLAIN, { scene } = moment, phase = run.phases[scene.phase];
    name.textContent = phase.name[manner];
    drawText(text, textOf(story, moment, manner));
    const isRollback = scene.phase === "update" && moment.step.rolled_back_to != null;
    const whyUndone = ["A proposal is checked only after it was used. So a lie is already in the model when it is found.",
      "A gradient is checked only after it was used, and the cheater may have cheated before."];
    why.textContent = (isRollback ? whyUndone : phase.why)[manner];
    clock.textContent = clockOf(story, moment);
    cost.textContent = run.place ? costOf(scene) : "";
    if (look.exact) drawBlocks(strip, story, moment, chooseCall);
    if (chosen !== null) openPeer(chosen);
    redraw();
  }

  function redraw() {
    if (details.hidden) fitWords(words);
    move = drawStage(stage, moment, chosen, look);
    move(part);
    svg.toggleAttribute("hidden", look.table);
    rows.hidden = !look.table;
    if (look.table) keepingFocus(rows, () => drawRows(rows, story, moment, choose));
  }

  function open({ title, content }, peer = null) {
    chosen = peer;
    const buttons = peer === null ? [] : options.actions?.(peer, moment) ?? [];
    const close = make("button", { type: "button", class: "close", onclick: shut }, "close");
    keepingFocus(details, () => details.replaceChildren(close, make("h3", {}, title), ...buttons, ...content));
    details.hidden = false;
    hint.hidden = true;
  }

  const openPeer = (peer) => open(tellPeer(story, peer, moment, look), peer);

  function chooseCall(block, call) {
    self.onchoose();
    open(tellCall(story, block, call));
  }

  function choose(peer) {
    self.onchoose();
    openPeer(peer);
    redraw();
    details.scrollIntoView({ block: "nearest" });
  }

  function shut() {
    const peer = chosen;
    details.hidden = true;
    hint.hidden = false;
    chosen = null;
    redraw();
    if (peer !== null && !look.table) focusPeer(peer);
  }

  svg.addEventListener("click", (event) => {
    const peer = event.target.closest("[data-peer]");
    if (peer) choose(Number(peer.dataset.peer));
  });
  svg.addEventListener("keydown", (event) => {
    // The stage is one stop of the Tab key: arrows go from peer to peer, Enter opens one, Escape leaves.
    const peer = event.target.closest("[data-peer]"), count = run.peers.length;
    const by = { ArrowRight: 1, ArrowDown: 1, ArrowLeft: -1, ArrowUp: -1 }[event.key];
    if (!peer || event.ctrlKey || event.metaKey || event.altKey) return;
    if (by) focusPeer((Number(peer.dataset.peer) + by + count) % count);
    else if (event.key === "Enter" || event.key === " ") {
      choose(Number(peer.dataset.peer));
      details.focus();
    }
    else if (event.key === "Escape") peer.blur();
    else return;
    event.preventDefault();
    event.stopPropagation();
  });
  details.addEventListener("keydown", (event) => { if (event.key === "Escape") shut(); });

  function focusPeer(peer) {
    const wanted = svg.querySelector(`[data-peer="${peer}"]`);
    svg.querySelectorAll("[data-peer]").forEach((one) => one.setAttribute("tabindex", one === wanted ? 0 : -1));
    wanted.focus({ preventScroll: true });
  }

  const self = {
    root, story, show, heading,
    title: () => heading.textContent,
    move(now) {
      part = now;
      move(part);
    },
    onchange: () => {},
    onchoose: () => {},
    extend(part) {
      extendStory(story, part);
      self.onchange();
    },
    finish(end) {
      story.end = end;
      self.onchange();
    },
  };
  return self;
}

function drawText(element, text) {
  // Whatever follows the first line is a list.
  const [first, ...items] = text.split("\n");
  element.replaceChildren(...typeset(first));
  if (items.length) element.append(" ", make("ul", {}, ...items.map((item) => make("li", {}, ...typeset(item), " "))));
}

function fitWords(words) {
  // Use smaller letters until the box holds all. What the smallest leave over can be scrolled to.
  for (const scale of [1, 0.92, 0.84, 0.76, 0.68]) {
    words.style.setProperty("--fit", scale);
    if (words.scrollHeight <= words.clientHeight) return;
  }
}

function textOf(story, moment, manner) {
  // How a run was broken off is known when its last scene is over.
  const isLast = story.end && moment === story.moments.at(-1) && moment.scene.phase !== "end";
  const ending = isLast && story.end.outcome !== "completed" ? ` The run ends here: ${story.end.outcome}.` : "";
  return moment.scene.text[manner] + ending;
}

function clockOf({ run, steps }, { step }) {
  // What the network makes of a step; the first one has the setup in it.
  const brief = (time) => (time < 1 ? `${Number((1000 * time).toPrecision(3))} ms` : `${Number(time.toPrecision(3))} s`);
  const before = steps.find(({ number }) => number === step.number - 1)?.finished_s;
  const waits = whyItWaits(run, step);
  const took = !step.finished_s ? "" : before ? `This step takes ${brief(step.finished_s - before)}${waits}.` : `This step ends ${brief(step.finished_s)} after the start.`;
  return `${run.latency_s ? `A message travels for ${brief(run.latency_s)}.` : ""} ${took}`.trim();
}

function whyItWaits(run, step) {
  if (step.owners && !step.is_summed) return ", with a sum that fails";
  if (step.silent.length) return ", as it waits for a secret that is not opened";
  return run.place ? ", as it waits for the chain's blocks" : "";
}

function costOf(scene) {
  if (!scene.calls) return "This phase has no transactions of its own.";
  const blocks = scene.first === scene.last ? `Block ${scene.last}` : `Blocks ${scene.first} to ${scene.last}`;
  const deadline = scene.deadline_s ? `, deadline ${scene.deadline_s} s` : "";
  const calls = scene.calls === 1 ? "1 call" : `${scene.calls} calls`;
  return `${blocks}: ${calls}, ${COUNTS.format(scene.gas)} gas${deadline}.`;
}

function drawRows(root, story, moment, openPeer) {
  // The stage as a table.
  const heads = ["Peer", "Takes part", "What it sent", "Checks"].map((name) => make("th", { scope: "col" }, name));
  const lines = story.run.peers.map((_, peer) => {
    const button = make("button", { type: "button", onclick: () => openPeer(peer) }, `peer ${peer}`);
    const whom = moment.step.pairs.filter(([validator]) => validator === peer).map(([, target]) => `peer ${target}`);
    const sent = sentBy(peer, moment);
    const state = { active: "yes", out: "is out", absent: "no" }[standing(story, peer, moment)];
    if (hasFound(peer, moment)) whom.push("has found a cheat");
    const cells = [state, sent ? tellSent(sent) : "–", whom.join(", ") || "–"].map((cell) => make("td", {}, cell));
    return make("tr", {}, make("th", { scope: "row" }, button), ...cells);
  });
  root.replaceChildren(make("table", {}, make("thead", {}, make("tr", {}, ...heads)), make("tbody", {}, ...lines)));
}
