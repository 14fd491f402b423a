// controls(root, options) keeps the time for all players of a page and moves them together. It finds its buttons,
// the slider, the curve and the switches inside `root` by their `data-does`; those that are not there are left out.
//
// options  went     called with { step, phase } when a hand or playing has moved the time
//          looked   called with the names of the switches that are on, when a hand has changed one
//          moved    called whenever a moment is drawn
//
// What it returns has
//   add(player), remove(player)
//   show({ step, phase })    shows a moment, or the nearest that is known; `phase` may be left out
//   look(names)              turns these switches on, and the others off
//   place(), all()           the present moment, and all that are known: see `timesOf`
//   play(wanted)             plays on, or pauses
// Whoever moves the time or looks at something by hand pauses it.

const PACES = { // how long a moment stands, how long things move in it, and whether only one of a step is shown
  slow: { hold: 9000, move: 3200 }, phases: { hold: 5000, move: 2200 }, quick: { hold: 2000, move: 1200 },
  steps: { hold: 1500, move: 700, isStepwise: true }, hurry: { hold: 350, move: 0, isStepwise: true },
};

function controls(root, options = {}) {
  const does = Object.fromEntries([...root.querySelectorAll("[data-does]")].map((one) => [one.dataset.does, one]));
  const isCalm = matchMedia("(prefers-reduced-motion: reduce)"), players = [];
  const look = { exact: false, lies: false, table: false };
  let times = [], now = 0, isPlaying = false, began = 0, isMoving = false, stepAt = () => 0;

  const pace = () => PACES[does.pace?.value ?? "phases"];
  const partOf = (time) => Math.min(1, (time - began) / Math.max(1, pace().move));
  const momentOf = (index) => players[index].story.moments[times[now].at[index]];

  // ---- where we are

  function go(index, isAsked = true) {
    if (!times.length) return;
    turnTo(index, isAsked);
    options.went?.(times[now]);
  }

  function turnTo(index, isAsked) {
    now = Math.min(times.length - 1, Math.max(0, index));
    if (isOver()) setPlaying(false);
    began = performance.now();
    isMoving = !isCalm.matches && pace().move > 0;
    draw();
    if (isAsked || times[now].event || times[now + 1]?.step !== times[now].step) say();
  }

  const byHand = (act) => (...values) => {
    setPlaying(false);
    act(...values);
  };

  function clear() {
    // Nothing stays of a run that is gone.
    setPlaying(false);
    for (const name of ["place", "news", "phases", "tabs", "curve"]) does[name]?.replaceChildren();
    does.curve?.setAttribute("aria-label", "No run is shown");
    does.curve?.removeAttribute("data-panels");
    if (does.slider) does.slider.value = does.slider.min;
  }

  function draw() {
    const { step } = times[now], { story } = players[0];
    const part = isMoving ? partOf(performance.now()) : 1;
    players.forEach((player, index) => player.show(momentOf(index), look, part));
    if (does.place) does.place.textContent = stepName(story, step);
    if (does.slider) {
      const { first, last, steps } = story.run;
      Object.assign(does.slider, { min: first, max: Math.min(last, steps), value: step });
      does.slider.setAttribute("aria-valuetext", stepName(story, step));
    }
    if (does.phases) drawPhases();
    if (does.tabs) drawTabs();
    drawLines();
    options.moved?.();
  }

  function drawLines() {
    if (does.curve && times.length) {
      stepAt = drawCurve(does.curve, players.map((player, index) =>
        ({ story: player.story, moment: momentOf(index), title: players.length > 1 ? player.title() : "this run" })), look);
    }
  }

  function drawPhases() {
    // What happens in every step is shown ahead, anything else when it has come.
    const { step, phase } = times[now], { run } = players[0].story;
    const found = times.map((time, index) => ({ ...time, index })).filter((time) => time.step === step)
      .filter((time) => time.index <= now || !["court", "recover", "end"].includes(time.phase));
    keepingFocus(does.phases, () => does.phases.replaceChildren(...found.map((time) => {
      const words = players.map(({ story }) => story.run.phases[time.phase]).find(Boolean) ?? run.phases[phase];
      const state = time.index === now ? { "aria-current": "step" } : { class: time.index < now ? "past" : "" };
      const flag = time.event && time.index <= now && time.phase !== "end" ? " ⚑" : "";
      const name = words.name[look.exact ? EXACT : PLAIN] + flag;
      return make("button", { type: "button", ...state, onclick: byHand(() => go(time.index)) }, name);
    })));
    const current = does.phases.querySelector("[aria-current]"); // a narrow page scrolls them sideways
    does.phases.scrollLeft = current.offsetLeft - (does.phases.clientWidth - current.offsetWidth) / 2;
  }

  function drawTabs() {
    // Where two stages have no room side by side, one is shown.
    const shown = players.findIndex(({ root: one }) => !one.classList.contains("away"));
    const turn = (index) => {
      players.forEach(({ root: one }, k) => one.classList.toggle("away", k !== index));
      draw();
    };
    keepingFocus(does.tabs, () => does.tabs.replaceChildren(...players.map((player, index) => {
      const state = { type: "button", "aria-pressed": index === shown };
      return make("button", { ...state, onclick: () => turn(index) }, player.title());
    })));
  }

  function say() {
    // For those who cannot see the stage, all runs at once; while it plays only events and how each step ends.
    if (!does.news) return;
    const manner = look.exact ? EXACT : PLAIN;
    const texts = players.map((player, index) =>
      (players.length > 1 ? `${player.title()}: ` : "") + textOf(player.story, momentOf(index), manner));
    does.news.textContent = `${stepName(players[0].story, times[now].step)}. ${texts.join(" ")}`;
  }

  // ---- ways to move

  const find = ({ step, phase }) => {
    const index = times.findIndex((time) => time.step === step && time.phase === phase);
    const following = times.findIndex((time) => time.step >= step);
    return [index, following, times.length - 1].find((found) => found >= 0); // a run may not have come so far
  };

  const pointAt = (step) => go(find({ step }));

  function jumpStep(by) {
    const first = find({ step: times[now].step });
    if (by < 0 && now > first) return go(first); // first back to the beginning of this step
    if (by < 0) return go(first ? find({ step: times[first - 1].step }) : 0);
    const following = times.findIndex((time) => time.step > times[now].step);
    return go(following >= 0 ? following : times.length - 1);
  }

  function jumpEvent() {
    const next = times.findIndex((time, index) => index > now && time.event);
    go(next >= 0 ? next : times.length - 1);
  }

  function next() {
    // Where playing goes on: to the next phase; or to the next event, and through a step without any to its end.
    const following = times.find((time) => time.step > times[now].step);
    if (!pace().isStepwise || !following) return now + 1;
    const last = times.findLastIndex((time) => time.step === following.step);
    const event = times.findIndex((time, index) => index > now && index <= last && time.event);
    return event >= 0 ? event : last;
  }

  const isOver = () => now === times.length - 1 && players.every(({ story }) => story.end);

  function setPlaying(wanted) {
    isPlaying = wanted;
    if (does.play) does.play.textContent = wanted ? "❚❚ pause" : "▶ play";
  }

  function play(wanted = !isPlaying) {
    if (wanted && isOver()) go(0);
    setPlaying(wanted);
    began = performance.now();
  }

  function frame(time) {
    if (isMoving) players.forEach((player) => player.move(partOf(time)));
    isMoving &&= partOf(time) < 1;
    if (isPlaying && time - began > pace().hold && now < times.length - 1) go(next(), false);
    requestAnimationFrame(frame);
  }

  // ---- players come, go and grow

  function change() {
    const place = times[now];
    times = timesOf(players.map(({ story }) => story));
    if (!players.length) clear();
    if (!times.length) return;
    now = place ? find(place) : 0;
    if (place) draw();
    else turnTo(0, true);
  }

  const add = (player) => {
    player.root.classList.add(...(players.length ? ["second", "away"] : ["first"]));
    player.onchange = change;
    player.onchoose = () => setPlaying(false);
    players.push(player);
    root.classList.toggle("pair", players.length > 1);
    change();
  };

  const remove = (player) => {
    players.splice(players.indexOf(player), 1);
    player.onchange = () => {};
    player.root.classList.remove("first", "second", "away");
    players[0]?.root.classList.remove("away");
    root.classList.toggle("pair", players.length > 1);
    change();
  };

  // ---- what a page sets

  function show(place) {
    if (times.length && find(place) !== now) turnTo(find(place), true);
  }

  function setLook(names) {
    const changed = Object.keys(look).filter((name) => look[name] !== names.includes(name));
    for (const name of Object.keys(look)) {
      look[name] = names.includes(name);
      root.classList.toggle(name, look[name]);
      if (does[name]) does[name].checked = look[name];
    }
    if (changed.length && times.length) draw();
  }

  // ---- buttons and keys

  const KEYS = {
    " ": () => isOver() || play(), // who wants to pause too late has not asked for the beginning
    ArrowRight: () => go(now + 1), ArrowLeft: () => go(now - 1),
    ArrowDown: () => jumpStep(1), ArrowUp: () => jumpStep(-1),
    Home: () => go(0), End: () => go(times.length - 1), e: jumpEvent, E: jumpEvent,
  };

  function onKey(event) {
    const { key } = event;
    if (!KEYS[key] || !times.length || isForElement(event)) return;
    (key === " " ? KEYS[key] : byHand(KEYS[key]))();
    event.preventDefault();
  }

  const clicks = {
    "step-back": () => jumpStep(-1), back: () => go(now - 1), play: () => play(),
    forward: () => go(now + 1), "step-forward": () => jumpStep(1), event: jumpEvent, theme: followTheme(),
    curve: (event) => pointAt(stepAt(event)),
  };
  for (const [name, act] of Object.entries(clicks)) {
    const click = ["play", "theme"].includes(name) ? act : byHand(act);
    does[name]?.addEventListener("click", (event) => { if (times.length || name === "theme") click(event); });
  }
  for (const name of Object.keys(look)) {
    does[name]?.addEventListener("change", () => {
      const names = Object.keys(look).filter((one) => does[one]?.checked);
      setLook(names);
      options.looked?.(names);
    });
  }
  does.slider?.addEventListener("pointerdown", () => setPlaying(false));
  does.slider?.addEventListener("input", byHand(() => pointAt(Number(does.slider.value))));
  addEventListener("keydown", onKey);
  new ResizeObserver(drawLines).observe(does.curve ?? root);
  setPlaying(false);
  requestAnimationFrame(frame);
  return { add, remove, play, show, look: setLook, place: () => times[now], all: () => times };
}

function timesOf(stories) {
  // All moments that all runs have reached: { step, phase, event, at }, where `at` is the moment of each run.
  const known = Math.min(...stories.map(({ steps, end }) => (end ? Infinity : steps.at(-1)?.number ?? -Infinity)));
  const scenes = stories.map(scenesByStep), at = stories.map(() => 0), times = [];
  const numbers = [...new Set(scenes.flatMap((found) => [...found.keys()]))].sort((a, b) => a - b);
  for (const step of numbers.filter((number) => number <= known)) {
    const found = scenes.map((steps) => steps.get(step) ?? []);
    const phases = mergePhases(found.map((list) => list.map(({ phase }) => phase)));
    phases.forEach((phase, k) => {
      found.forEach((list, story) => {
        const reached = list.findLast((scene) => phases.indexOf(scene.phase) <= k);
        if (reached) at[story] = reached.index;
      });
      const event = found.some((list) => list.some((scene) => scene.phase === phase && scene.event));
      times.push({ step, phase, event, at: [...at] });
    });
  }
  return times;
}

function scenesByStep({ moments }) {
  // By step, its phases, their events and which moments of the run they are.
  const found = new Map();
  moments.forEach(({ step, scene: { phase, event } }, index) => {
    if (!found.has(step.number)) found.set(step.number, []);
    found.get(step.number).push({ phase, event, index });
  });
  return found;
}

function mergePhases([first, ...others]) {
  // One order of the phases of all runs, which keeps that of each.
  const merged = [...first];
  for (const phases of others) {
    let at = 0;
    for (const phase of phases) {
      const found = merged.indexOf(phase);
      if (found >= 0) at = found + 1;
      else {
        merged.splice(at, 0, phase);
        at += 1;
      }
    }
  }
  return merged;
}
