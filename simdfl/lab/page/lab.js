// The lab: rules, a run, and the same run with one change. `simdfl` shows runs; this decides which.

(() => {
const { make, draw, player, controls, keepingFocus } = simdfl;
const byId = (id) => document.getElementById(id);
const LAB = JSON.parse(byId("lab").textContent);
const VERSION = 1; // of links
const NAME = [...crypto.getRandomValues(new Uint8Array(10))].map((byte) => byte.toString(36).padStart(2, "0")).join("");

const RULES = [ // in the order in which they stand; `extra` ones show when a lesson or the address names them
  { key: "liars", name: "Liars", options: () => upTo(mostLiars()), isRow: true },
  { key: "send", name: "they", options: () => ({
    loud: "shout the opposite", hidden: "lie quietly", shifted: "lie less quietly", labels: "learn wrong labels",
    dice: "shout and play with the dice", lazy: "check nothing", backdoor: "plant a backdoor, once" }) },
  { key: "defence", name: "Defence", options: () => ({ none: "none", clip: "clip", check: "spot checks", ...checkerDefences() }), isRow: true },
  { key: "deposit", name: "deposit", options: () => ({ 1: "1 ETH", 8: "8 ETH", 32: "32 ETH", 100: "100 ETH" }) },
  { key: "network", name: "network", options: () => ({ world: "world", campus: "one campus", satellite: "by satellite" }) },
  { key: "draw", name: "a secret that is kept", isExtra: true, options: () => ({
    shared: "is opened by the others", paid: "is left out, and costs seat and deposit", skip: "is left out" }) },
  { key: "mistakes", name: "planted mistakes", isExtra: true, options: () => ({ 0: "none", 20: "20 %", 50: "50 %" }) },
  { key: "times", name: "as long as usual, times", isExtra: true, options: () => ({ 10: "10", 50: "50", 100: "100", 500: "500", 1000: "1000" }) },
  { key: "radius", name: "clipping", isExtra: true, options: () => ({ 3: "tight (length 3)", 40: "loose (length 40)" }) },
  { key: "validators", name: "validators", isExtra: true, options: () => upTo(4, 1) },
  { key: "peers", name: "peers", isExtra: true, options: () => ({ 8: "8", 12: "12", 16: "16" }) },
  { key: "steps", name: "steps", isExtra: true, options: () => ({ 16: "16", 24: "24", 40: "40" }) },
];
const CONTROLS = Object.entries(LAB.controls).map(([key, { name, options }]) => // the same in the field's words, for views
  ({ key, name, isExtra: true, options: () => Object.fromEntries(Object.entries(options).filter(([value]) => isOffered(key, value))) }));
const CHANGES = { lies: "lies", crashes: "crashes", leaves: "leaves", keeps: "keeps its secret" };

const upTo = (most, least = 0) => Object.fromEntries(Array.from({ length: most - least + 1 }, (_, k) => [k + least, `${k + least}`]));
const viewOf = () => LAB.views[state.settings.view];
const isOffered = (key, value) => (key === "liars" ? value <= mostLiars() : viewOf()?.needs[key]?.includes(value) ?? true);
const validators = () => (state.settings.defence === "check" ? state.settings.validators : 0);
const CHECKER_DEFENCES = { all: "check all", undo: "check all and undo" }; // offered against a backdoor: elsewhere they would cost a second row
const checkerDefences = () => (state.settings.send === "backdoor" || state.settings.defence in CHECKER_DEFENCES ? CHECKER_DEFENCES : {});
const mostLiars = () => Math.min(7, Math.floor((state.settings.peers - state.settings.validators - 1) / 2)); // 7 also where a link asks for a million peers

let state = null; // { settings, displaced, named, turn, lesson, step, at, hidden, unknown }
let guess = null;
let held = null; // while an exercise waits for its answer: what to do with it
let shown = []; // the first future and, if there is one, the second: { root, player, isAdded, plays, stop }
let timer = 0;
let runs = null; // those that a page without a server carries, by their rules

let asking = null; // for a view that is being computed

const time = controls(document.body, { follows: false, moved, name: () => (shown.length > 1 ? "as it was" : "this run") });
const inside = insideOf(byId("inside"), byId("inside-controls"), (step, stage) => {
  document.querySelector(".place").textContent = step;
  document.querySelector("[data-does=news]").textContent = `${step}: ${stage}`;
  keepAddress();
});

// ---- what can be played: everything in a lab, and without a server what the page carries

const nameOf = (settings) => Object.entries(LAB.settings).filter(([key, usual]) => settings[key] !== usual)
  .map(([key]) => `${key}=${settings[key]}`).join("&");
const turnName = ({ peer, becomes, step }) => `${peer}.${becomes}.${step}`;
const typed = (key, value) => (typeof LAB.settings[key] === "number" ? Number(value) : value);
const carries = (settings) => !runs || nameOf(settings) in runs;
const futures = () => runs?.[nameOf({ ...state.settings, exercise: 0 })]?.futures ?? {};
const canTurn = (turn) => !runs || turnName(turn) in futures();

function nearest(wanted, ...keys) {
  // These rules, or else of those that the page carries the most similar ones that agree in some keys.
  if (carries(wanted)) return wanted;
  const read = (name) => ({ ...LAB.settings, ...Object.fromEntries([...new URLSearchParams(name)].map(([key, value]) => [key, typed(key, value)])) });
  const distance = (other) => Object.keys(wanted).filter((key) => other[key] !== wanted[key]).length;
  return Object.keys(runs).map(read).filter((other) => ["exercise", ...keys].every((key) => other[key] === wanted[key]))
    .sort((a, b) => distance(a) - distance(b))[0];
}

function withNeeds(settings) {
  // Contracts need a run with a chain, and shares one that shares its secrets.
  const needed = Object.entries(LAB.views[settings.view]?.needs ?? {}).filter(([key, values]) => !values.includes(settings[key]));
  return { ...settings, ...Object.fromEntries(needed.map(([key, [value]]) => [key, value])) };
}

// ---- the address holds everything

function readAddress(hash) {
  const found = { settings: { ...LAB.settings }, displaced: {}, named: new Set(), turn: null, lesson: null, step: null, at: null, hidden: [], unknown: [] };
  const asked = [...new URLSearchParams(hash.slice(1))];
  if (!asked.some(([key]) => key in LAB.settings || ["lesson", "turn"].includes(key))) asked.push(...new URLSearchParams(LAB.start));
  const lesson = asked.find(([key]) => key === "lesson")?.[1] ?? null;
  if (lesson in LAB.lessons) {
    found.lesson = lesson;
    for (const [key, value] of Object.entries(LAB.lessons[lesson].settings)) setRule(found, key, value);
  } else if (lesson !== null) found.unknown.push(`lesson ${lesson}`);
  for (const [key, value] of asked) {
    const turn = /^(\d+)\.(lies|crashes|leaves|keeps)\.(\d+)$/.exec(value);
    if (key === "turn" && turn) found.turn = { peer: Number(turn[1]), becomes: turn[2], step: Number(turn[3]) };
    else if (key === "step" && value === "setup") found.step = -1;
    else if (["step", "at"].includes(key) && /^\d+$/.test(value)) found[key] = Number(value);
    else if (key === "hide") found.hidden = value.split(",");
    else if (key in LAB.settings) setRule(found, key, typed(key, value));
    else if (!["lesson", "v"].includes(key)) found.unknown.push(key);
  }
  found.settings = withNeeds(found.settings);
  const { exercise, seed } = found.settings;
  if (exercise in LAB.lessons) Object.assign(found, { settings: rulesOf(exercise, seed), lesson: String(exercise), named: new Set(["seed"]) });
  return found;
}

function rulesOf(exercise, seed) {
  // An exercise has rules of its own, which follow from the seed.
  const { exercise: rules } = LAB.lessons[exercise];
  return { ...LAB.settings, ...rules[seed % rules.length], exercise, seed };
}

function setRule(found, key, value) {
  found.settings[key] = value;
  found.named.add(key);
}

function address() {
  const { settings, turn, lesson, hidden } = state, parts = [`v=${VERSION}`];
  if (settings.exercise) parts.push(`exercise=${lesson}`, `seed=${settings.seed}`);
  else {
    if (lesson) parts.push(`lesson=${lesson}`);
    for (const [key, value] of Object.entries(settings)) {
      if (state.named.has(key) || value !== LAB.settings[key]) parts.push(`${key}=${encodeURIComponent(value)}`);
    }
  }
  if (turn) parts.push(`turn=${turnName(turn)}`);
  if (hidden.length) parts.push(`hide=${hidden.map(encodeURIComponent).join(",")}`);
  const { step, at } = placeNow();
  if (!held && Number.isInteger(step)) parts.push(`step=${viewOf() && step < 0 ? "setup" : Math.max(0, step)}`); // an exercise with a step has been answered
  if (viewOf() && at) parts.push(`at=${at}`);
  return `#${parts.join("&")}`;
}

const placeNow = () => inside.place() ?? { step: state.step ?? (shown.length ? time.place()?.step : null), at: state.at };

function keepAddress() {
  clearTimeout(timer);
  timer = setTimeout(() => history.replaceState(null, "", address()), 250); // browsers allow few changes a second
}

// ---- the rules

function drawRules() {
  const { settings, named, hidden } = state;
  const view = viewOf(), isUnusual = ({ key }) => settings[key] !== LAB.settings[key];
  const all = view
    ? [...view.controls.map((key) => CONTROLS.find((rule) => rule.key === key)),
      ...CONTROLS.filter((rule) => !view.controls.includes(rule.key) && isUnusual(rule) && settings[rule.key] !== view.needs[rule.key]?.[0])]
    : [...RULES, ...CONTROLS.filter(({ key }) => !RULES.some((rule) => rule.key === key))].filter((rule) => !rule.isExtra || named.has(rule.key) || isUnusual(rule));
  const hasEffect = (key) => Object.entries(LAB.controls[key].needs).every(([other, values]) => values.includes(settings[other]));
  const seen = all.filter(({ key }) => !hidden.includes(key) && (!view || hasEffect(key)));
  const seeds = hidden.includes("seed") ? [] : otherSeeds();
  const anew = make("button", { type: "button", onclick: () => change("seed", seeds[Math.floor(Math.random() * seeds.length)]) }, view ? "new seed" : "new draw");
  const liars = `${settings.liars} ${settings.liars === 1 ? "liar" : "liars"}`;
  const summary = `${liars} · ${settings.defence === "none" ? "no defence" : RULES[2].options()[settings.defence] ?? settings.defence}`;
  byId("change").textContent = `${view ? `${settings.liars} Byzantine · ${LAB.controls.defence.options[settings.defence]}` : summary}.`;
  const { turn } = state, turned = view && turn ? [make("button", { type: "button", onclick: () => { state.turn = null; begin(); } },
    `peer ${turn.peer} ${CHANGES[turn.becomes]} from step ${turn.step} on ×`)] : [];
  byId("choices").replaceChildren(...seen.map(drawRule), ...turned, ...(seeds.length ? [anew] : []));
  document.body.classList.toggle("fixed", !byId("choices").querySelector("button, select"));
  drawLesson();
  drawViews();
}

function drawViews() {
  // Not while an exercise waits for its answer: they would give it away.
  const titles = [["run", "Run"], ...Object.entries(LAB.views).map(([name, { title }]) => [name, title])]
    .filter(([view]) => nearest(withNeeds({ ...state.settings, exercise: 0, view }), "view"));
  const isHidden = titles.length < 2 || state.hidden.includes("view") || held;
  keepingFocus(byId("views"), () => byId("views").replaceChildren(...(isHidden ? [] : titles).map(([view, title]) =>
    make("button", { type: "button", "data-view": view, ...(view === state.settings.view ? { "aria-current": "page" } : {}), onclick: () => look(view) }, title))));
}

function look(view) {
  // Go to another view of the same run, at the same step. A rule that a view cannot show comes back after it.
  if (view === state.settings.view) return;
  const chosen = { ...state.settings, ...state.displaced, exercise: 0, view }, { step } = placeNow();
  state.settings = nearest(withNeeds(chosen), "view");
  state.displaced = Object.fromEntries(Object.entries(chosen).filter(([key, value]) => state.settings[key] !== value));
  if (state.turn && !canTurn(state.turn)) state.turn = null;
  inside.clear();
  Object.assign(state, { step: Math.min(Math.max(0, step ?? 0), state.settings.steps - 1), at: null });
  guess = null;
  begin();
  const changed = Object.entries(LAB.controls).filter(([key]) => key in state.displaced)
    .map(([key, { name, options }]) => `${name}: ${options[state.settings[key]] ?? state.settings[key]}`);
  if (changed.length) say(`This view cannot show the rules that you chose, and uses ${changed.join("; ")}.`);
}

function otherSeeds() {
  const { exercise, seed } = state.settings;
  if (!runs) return Array.from({ length: 20 }, () => 1 + Math.floor(Math.random() * 999_999));
  const rules = (other) => (exercise ? rulesOf(exercise, other) : { ...state.settings, seed: other });
  return Array.from({ length: 100 }, (_, other) => other).filter((other) => other !== seed && carries(rules(other)));
}

function drawLesson() {
  const { lesson, settings: { exercise, seed } } = state;
  const name = lesson ? `Lesson ${lesson}: ${LAB.lessons[lesson].title}` : "";
  const titles = Object.entries(LAB.lessons).map(([number, { title }]) => [number, `Lesson ${number}: ${title}`]);
  const list = make("select", { "aria-label": "Lesson", onchange: ({ target }) => { location.hash = `lesson=${target.value}`; } },
    ...(lesson ? [] : [new Option("Lessons", "", true, true)]),
    ...titles.map(([number, title]) => new Option(title, number, false, number === lesson)));
  const isCarried = lesson && carries({ ...LAB.settings, ...LAB.lessons[lesson].settings, seed });
  const other = make("a", { href: exercise ? `#lesson=${lesson}${isCarried ? `&seed=${seed}` : ""}` : `#exercise=${lesson}&seed=${seed}` }, exercise ? "Question" : "Exercise");
  byId("lesson").replaceChildren(titles.length > 1 ? list : name, " ", ...(lesson ? [other] : []));
}

function drawRule({ key, name, options, isRow }) {
  const { settings } = state, now = String(settings[key]), known = { ...options() };
  known[now] ??= now;
  const all = Object.fromEntries(Object.entries(known)
    .filter(([value]) => value === now || canChange({ ...settings, exercise: 0, [key]: typed(key, value) }, key)));
  if (Object.keys(all).length === 1) return isRow || viewOf() || settings[key] !== LAB.settings[key] ? make("span", {}, `${name} ${all[now]}`) : "";
  if (isRow) {
    return make("fieldset", {}, make("legend", {}, name), ...Object.entries(all).map(([value, text]) =>
      make("button", { type: "button", "aria-pressed": `${value === now}`, "data-rule": `${key}=${value}`, onclick: () => change(key, value) }, text)));
  }
  const select = make("select", { "data-rule": key, onchange: (event) => change(key, event.target.value) },
    ...Object.entries(all).map(([value, text]) => new Option(text, value, false, value === now)));
  return make("label", {}, `${name} `, select);
}

const canChange = (wanted, key) => (viewOf() ? nearest(wanted, "view", key) : carries(wanted));

function change(key, value) {
  const focus = document.activeElement?.dataset?.rule;
  state.settings[key] = typed(key, value);
  delete state.displaced[key];
  state.settings.liars = Math.min(state.settings.liars, mostLiars());
  if (key !== "seed") state.settings.exercise = 0;
  if (key === "network") state.settings.latency = 0; // which would take its place
  if (viewOf()) state.settings = nearest(state.settings, "view", key); // without a server, other controls may go back
  if (state.settings.exercise) Object.assign(state, { settings: rulesOf(state.settings.exercise, state.settings.seed), turn: null });
  guess = null; // it was about other rules
  inside.turnTo(key);
  begin();
  document.querySelector(`[data-rule="${focus}"]`)?.focus();
}

// ---- asking the simulator

class Refusal extends Error {} // a sentence for the reader

async function* answer(settings, signal) {
  // The lines of a run, as values.
  if (runs) {
    yield* carried(settings);
    return;
  }
  const body = JSON.stringify({ page: NAME, settings });
  const response = await fetch(`${location.pathname.replace(/\/$/, "")}/run`, { method: "POST", body, signal })
    .catch((error) => { throw signal.aborted ? error : new Refusal("The lab does not answer. Is it still running?"); });
  const reader = response.body.getReader(), decoder = new TextDecoder();
  for (let rest = "", isOver = false; !isOver;) {
    const { value, done } = await reader.read();
    isOver = done;
    const lines = (rest + (value ? decoder.decode(value, { stream: true }) : "")).split("\n");
    rest = lines.pop();
    for (const line of lines) yield JSON.parse(line);
  }
}

function* carried({ turns: [turn] = [], ...settings }) {
  const run = runs[nameOf(settings)], future = turn ? run?.futures[turnName(turn)] : run && [run.lines[0], run.lines.length];
  if (!future) throw new Refusal("This page does not carry that run. The command simdfl lab opens a lab that computes every run.");
  const [head, same, ...rest] = future;
  for (const line of [head, ...run.lines.slice(1, same), ...rest]) yield JSON.parse(line);
}

function unpack(text) {
  const bytes = Uint8Array.from(atob(text), (sign) => sign.charCodeAt(0));
  return new Response(new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"))).json();
}

function say(text) {
  const { unknown } = state, ignored = unknown.length ? `This link asks for what the lab does not know: ${unknown.join(", ")}.` : "";
  byId("notice").textContent = `${ignored} ${text}`.trim();
}

function waiting() {
  const ring = draw(make("div"), "svg", { viewBox: "0 0 640 400", "aria-hidden": "true" });
  drawRing(ring);
  return make("p", { class: "waiting" }, ring, "The simulator computes …");
}

const sayPlace = (place) => say(place > 1 ? `${place - 1} ${place === 2 ? "run is" : "runs are"} waiting before yours.` : "");

function sayFailure(error) {
  say(error instanceof Refusal ? error.message : "The answer broke off. Try again.");
  if (!(error instanceof Refusal)) console.error(error);
}

async function loadView() {
  const { settings, turn } = state, { signal } = asking = new AbortController();
  byId("inside").replaceChildren(waiting());
  try {
    let hasWaited = false;
    for await (const { view, place, replaced, sorry } of answer({ ...settings, turns: turn ? [turn] : [] }, signal)) {
      if (signal.aborted || replaced) return;
      if (sorry) throw new Refusal(capital(sorry));
      if (place > 1 || hasWaited) sayPlace(place);
      hasWaited = place > 1;
      if (view) inside.show(settings.view, view, state);
    }
  } catch (error) {
    if (signal.aborted) return;
    inside.clear();
    sayFailure(error);
  }
}

async function load(index, settings, options) {
  // Show a run as the first or the second future, in place of what was there.
  shown.splice(index).forEach(remove);
  const asking = new AbortController();
  const future = { root: make("section", { class: "computing", "aria-label": options.name }), waiting: waiting(), player: null, isAdded: false, plays: state.step === null, stop: () => asking.abort() };
  future.root.append(future.waiting); // until it can be played
  shown.push(future);
  byId("players").append(future.root);
  const isExercise = settings.exercise > 0, lines = [];
  let hasWaited = false;
  let about = null; // until an exercise can ask, the page says that the simulator computes
  const drawPlayer = () => {
    future.player = player(future.root, about, options);
    future.root.append(future.waiting);
    future.player.title = () => options.name;
  };
  try {
    for await (const { run, end, place, replaced, sorry, exercise, digits, backdoor, ...part } of answer(settings, asking.signal)) {
      if (asking.signal.aborted || replaced) return;
      if (sorry) throw new Refusal(capital(sorry));
      if (place > 1 || hasWaited) sayPlace(place);
      hasWaited = place > 1;
      if (run) {
        about = run;
        if (isExercise) continue;
        drawPlayer();
        options.begun?.();
      } else if (exercise) {
        drawPlayer();
        askExercise(future, exercise, lines);
        options.begun?.();
      } else if (backdoor) future.backdoor = backdoor;
      else if (isExercise) lines.push(end ? { end } : part);
      else if (digits) future.digits = digits;
      else if (end) future.player.finish(end);
      else if (part.steps) future.player.extend(part);
      if (future.player) join(future);
    }
  } catch (error) {
    if (asking.signal.aborted) return;
    shown.splice(shown.indexOf(future)).forEach(remove);
    if (index) forget();
    sayFailure(error);
  }
}

function askExercise(future, { question, board, choices, right, why, step }, lines) {
  // Show a run up to a step, and the rest when there is an answer.
  const show = ({ end, ...part }) => (end ? future.player.finish(end) : future.player.extend(part));
  const isEarly = ({ steps }) => steps?.every(({ number }) => number <= step);
  const late = lines.filter((line) => !isEarly(line)), isAnswered = state.step !== null || state.turn !== null;
  lines.filter(isEarly).forEach(show);
  held = (chosen) => {
    held = null;
    showQuestion(false);
    late.forEach(show);
    join(future);
    arrange();
    drawViews();
    const { exercise, seed } = state.settings;
    const verdict = !chosen ? `The answer is: ${right}.` : chosen === right ? "Right." : `No, the right answer is: ${right}.`;
    const line = chosen ? ` Your own answer to hand in: lesson ${exercise}, seed ${seed}: ${chosen}` : "";
    byId("verdict").textContent = `${verdict} ${why}${line}`;
    byId("verdict").hidden = false;
    if (isAnswered) return;
    byId("verdict").scrollIntoView({ block: "nearest" }); // on a phone the stage stands between them
    time.play(true);
  };
  if (isAnswered) {
    held("");
    return;
  }
  ask(question, board, choices.map((text) => [text, () => held(text)]), "goes on");
  byId("question").hidden = false;
  arrange();
  drawViews();
}

const capital = (text) => text && text[0].toUpperCase() + text.slice(1);

function join(future) {
  // Let a future be played as soon as it has come as far as the other one is.
  const { story } = future.player, reached = story.end ? Infinity : story.steps.at(-1)?.number ?? -Infinity;
  const [first, second] = shown;
  if (!future.isAdded) {
    if (!held && (future === first ? reached < 0 : !first.isAdded || reached < time.place().step)) return;
    future.isAdded = true;
    future.waiting.remove();
    future.root.classList.remove("computing");
    time.add(future.player);
    time.play(future.plays);
    arrange();
    if (shown.length > 1) { // where there is room for one only, show the new one
      document.querySelector(".tabs button:last-child")?.click();
      document.querySelector(".tabs").scrollIntoView();
    }
  }
  if (state.step !== null && reached > state.step) {
    time.go({ step: state.step });
    state.step = null;
  }
  if (future === first && second?.player && !second.isAdded) join(second);
}

function remove({ root, player: gone, isAdded, stop }) {
  stop();
  if (isAdded) time.remove(gone);
  root.remove();
}

// ---- the first future, and the second

function clear() {
  // Whatever comes next, nothing stays of the run, the view or the exercise before.
  shown.splice(0).forEach(remove);
  asking?.abort();
  inside.clear();
  held = null;
  showQuestion(false);
  byId("verdict").hidden = true;
  digitTables.showEnd(null);
  digitTables.showBackdoor(null);
  for (const told of document.querySelectorAll("#verdict, .place, [data-does=news]")) told.replaceChildren();
  document.body.classList.toggle("inside", Boolean(viewOf()));
  say("");
  drawRules();
  arrange();
}

function begin() {
  Object.assign(state, inside.place());
  clear();
  if (viewOf()) loadView();
  else load(0, state.settings, { title: state.settings.exercise ? "Your run" : "As it was", name: "as it was", actions, begun: () => state.turn && fork(state.turn) });
}

function fork(turn) {
  // Ask what would be if one peer changed.
  const last = time.place();
  state.turn = turn;
  if (last && last.step > turn.step && state.step === null) time.go({ step: turn.step });
  time.play(false);
  document.querySelectorAll(".details:not([hidden]) .close").forEach((close) => close.click());
  load(1, { ...state.settings, exercise: 0, turns: [turn] }, { title: sentence(turn), name: `peer ${turn.peer} ${CHANGES[turn.becomes]}`, actions });
  arrange();
  keepAddress();
}

function forget() {
  shown.splice(1).forEach(remove);
  state.turn = null;
  arrange();
  keepAddress();
}

function sentence(turn) {
  const changed = (key, value) => ({ ...turn, [key]: key === "becomes" ? value : Number(value) });
  const choose = (key, label, options) => make("select", { "aria-label": label, "data-turn": key, onchange: (event) => {
    fork(changed(key, event.target.value));
    document.querySelector(`[data-turn="${key}"]`)?.focus();
  } }, ...Object.entries(options).filter(([value]) => canTurn(changed(key, value)))
    .map(([value, text]) => new Option(text, value, false, value === String(turn[key]))));
  return make("span", {}, "What if peer ", choose("peer", "peer", upTo(state.settings.peers - 1)), " ",
    choose("becomes", "what it does", possible()), " from step ", choose("step", "step", upTo(state.settings.steps - 1)), " on? ",
    make("button", { type: "button", class: "close", onclick: forget, "aria-label": "Back to one future" }, "×"));
}

function possible() {
  const { keeps, ...others } = CHANGES;
  return ["none", "gossip"].includes(state.settings.defence) ? others : { ...others, keeps };
}

function reason(becomes) {
  // Why a change cannot be: half of those who contribute could steer all.
  const { liars, peers } = state.settings;
  const [lying, present] = becomes === "lies" ? [liars + 1, peers] : [liars, becomes === "keeps" ? peers + 1 : peers - 1];
  return liars + (becomes === "lies") > 0 && 2 * lying >= present - validators() ? "Then liars could steer the whole job." : "";
}

function actions(peer, { step }) {
  if (held || (step.number >= 0 && step.roster.length && !step.roster.includes(peer))) return [];
  const ways = Object.entries(possible()), able = Object.keys(upTo(state.settings.steps - 1)).map(Number)
    .filter((at) => ways.some(([becomes]) => canTurn({ peer, becomes, step: at })));
  const at = able.findLast((one) => one <= Math.max(0, step.number)) ?? able[0];
  const here = ways.filter(([becomes]) => canTurn({ peer, becomes, step: at }));
  if (!here.length) return [];
  const reasons = new Set(here.map(([becomes]) => reason(becomes)).filter(Boolean));
  const buttons = here.map(([becomes, text]) => {
    const button = make("button", { type: "button", title: reason(becomes), onclick: () => fork({ peer, becomes, step: at }) }, text);
    button.disabled = Boolean(reason(becomes));
    return button;
  });
  return [make("fieldset", { class: "turn" }, make("legend", {}, `What if peer ${peer}, from step ${at} on, …`), ...buttons, ...reasons)];
}

const arrange = () => document.body.classList.toggle("pair", shown.length > 1 || Boolean(held));

// ---- the question, and how it ended

function showQuestion(isAsked) {
  byId("before").hidden = byId("question").hidden = !isAsked;
  document.body.classList.toggle("asks", isAsked);
}

function hasOwnRules(...free) {
  // A lesson's question is about its own rules; the draw of chance may be another.
  const own = state.lesson && { ...LAB.settings, ...LAB.lessons[state.lesson].settings };
  return Boolean(own) && Object.keys(own).every((key) => ["seed", ...free].includes(key) || own[key] === state.settings[key]);
}

function ask(question, board, answers, follows) {
  byId("asked").textContent = question;
  byId("board").replaceChildren(...board.flatMap(([title, items]) => {
    const list = make("ul", {}, ...items.map((item) => make("li", {}, item)));
    list.style.columnWidth = `${0.85 * Math.max(...items.map(({ length }) => length))}ch`; // letters are narrower than digits
    return [make("p", {}, title), list];
  }));
  byId("answers").replaceChildren(...answers.map(([text, onclick]) => make("button", { type: "button", onclick }, text)));
  byId("follows").textContent = follows;
  [byId("asked"), byId("introduction")].forEach(underline);
}

function askLesson() {
  const { question, introduction, answers, example } = LAB.lessons[state.lesson];
  byId("introduction").textContent = introduction;
  ask(question, [], answers.map((choice) => [choice.text, () => { guess = choice; begin(); }]), "begins");
  if (example) byId("board").append(digitTables.withAndWithoutMark(example));
  drawRing(byId("ring"));
}

function drawRing(svg) {
  // Who takes part, before anything has happened.
  const peers = Math.min(16, state.settings.peers);
  svg.replaceChildren();
  const places = Array.from({ length: peers }, (_, peer) => {
    const angle = ((peer + 0.5) / peers) * 2 * Math.PI;
    return { x: 320 + 210 * Math.sin(angle), y: 200 - 140 * Math.cos(angle) };
  });
  places.forEach((a, k) => places.slice(k + 1).forEach((b) => draw(svg, "line", { x1: a.x, y1: a.y, x2: b.x, y2: b.y, class: "link" })));
  places.forEach(({ x, y }, peer) => {
    const group = draw(svg, "g", { class: "peer", transform: `translate(${x} ${y})` });
    draw(group, "circle", { r: 22, class: "body" });
    draw(group, "text", { "font-size": 20 }, peer);
  });
}

function moved(place) {
  keepAddress();
  document.querySelectorAll(".player :is(.text, .why)").forEach(underline);
  const { backdoor } = shown.findLast(({ isAdded }) => isAdded) ?? {};
  digitTables.showBackdoor(held && backdoor ? { ...backdoor, strike: null } : backdoor, lastLearned(place)); // an exercise asks for that step
  if (state.settings.exercise) return;
  const known = shown.filter(({ isAdded }) => isAdded).map(({ player: { title, story } }) => ({ title: title(), story }));
  const isEnd = known.length && place.step >= state.settings.steps - 1 && known.every(({ story }) => story.end);
  const hasJustEnded = isEnd && byId("verdict").hidden;
  byId("verdict").hidden = !isEnd;
  digitTables.showEnd(isEnd && state.lesson === "1" ? shown.at(-1).digits : null);
  if (!isEnd) return;
  byId("verdict").textContent = backdoor?.outcome && known.length === 1 ? backdoorVerdict(backdoor) : verdictOn(known);
  underline(byId("verdict"));
  if (!hasJustEnded) return;
  // On a phone they stand below the stage. The result comes last, and so wins where both do not fit.
  requestAnimationFrame(() => [document.querySelector(".learning"), byId("backdoor"), byId("verdict")].forEach((one) => one.scrollIntoView({ block: "nearest" })));
}

function lastLearned({ step, phase }) {
  // The step whose model the peers hold at this moment.
  const { steps } = shown.findLast(({ isAdded }) => isAdded)?.player.story ?? { steps: [] };
  const phases = steps.find(({ number }) => number === step)?.scenes.map((scene) => scene.phase) ?? [];
  const update = phases.indexOf("update");
  return update >= 0 && update <= phases.indexOf(phase) ? step : step - 1;
}

function judgeGuess(counted) {
  const right = guess && LAB.lessons[state.lesson]?.answers.find(({ least, below }) => counted >= least && counted < below);
  return !right ? "" : right === guess ? " You guessed right." : ` You guessed: ${guess.text.toLowerCase()}.`;
}

function backdoorVerdict({ outcome, run }) {
  const own = LAB.lessons[state.lesson], isLesson = own && hasOwnRules("defence");
  const next = isLesson ? own.next_try[state.settings.defence] ?? "" : "";
  return `${outcome}${judgeGuess(run.at(-1).fooled)} ${next}`.trim();
}

function verdictOn(known) {
  const ends = known.map(({ title, story }) => ({ title, liars: countLiars(story), share: story.steps.findLast((step) => step.accuracy !== null)?.accuracy ?? 0 }));
  const ofEach = (say) => ends.map((end) => `${say(end)}${known.length > 1 ? ` (${end.title})` : ""}`).join(" and ");
  const { counts, lastly } = LAB.lessons[state.lesson] ?? {};
  const result = judgeGuess({ out: ends[0].liars.out, accuracy: ends[0].share, fooled: shown[0].backdoor?.run.at(-1)?.fooled }[counts]);
  const out = counts === "out" ? `${ofEach(({ liars: { out, all } }) => `${out} of ${all}`)} are out. ` : "";
  const asks = known.length === 1 && (!runs || Object.keys(futures()).length) ? ` ${(hasOwnRules() && lastly) || "Click a peer to ask: what if?"}` : "";
  return `${out}In the end the model reads ${ofEach(({ share }) => `${(100 * share).toFixed(0)} %`)} of the digits right.${result}${asks}`;
}

function countLiars({ run, steps }) {
  const lies = ({ peer }) => run.peers[peer].lies !== null;
  const out = steps.flatMap(({ removals }) => removals).filter(lies);
  return { out: new Set(out.map(({ peer }) => peer)).size, all: run.peers.filter((peer) => peer.lies !== null).length };
}

// ---- words

const WORDS = new Map([...document.querySelectorAll("[data-word]")].map((one) => [one.dataset.word, one]));
const ANY_WORD = new RegExp(`\\b(${[...WORDS.keys()].join("|")})(?:s\\b|\\b)`, "gi");

function underline(element) {
  // The words of the glossary, each where it stands first; a click explains it.
  const texts = [...element.childNodes].filter((node) => node.nodeType === Node.TEXT_NODE), seen = new Set();
  for (const node of element.querySelector(".word") ? [] : texts) {
    const pieces = [];
    let end = 0;
    for (const { 0: text, 1: word, index } of node.data.matchAll(ANY_WORD)) {
      const name = word.toLowerCase();
      if (seen.has(name)) continue;
      seen.add(name);
      pieces.push(node.data.slice(end, index), make("span", { role: "button", class: "word", tabindex: -1,
        title: WORDS.get(name).nextSibling.textContent, onclick: () => explain(name) }, text));
      end = index + text.length;
    }
    if (end) node.replaceWith(...pieces, node.data.slice(end));
  }
}

function explain(name) {
  WORDS.forEach((one, word) => one.classList.toggle("found", word === name));
  byId("glossary").showModal();
  WORDS.get(name)?.scrollIntoView({ block: "center" });
}

// ---- buttons

function link() {
  const base = LAB.link || location.href.split("#")[0];
  return base + address();
}

async function copy() {
  byId("address").value = link();
  byId("copied").textContent = "";
  byId("link").showModal();
  byId("address").select();
  try { // over plain HTTP browsers forbid it
    await navigator.clipboard.writeText(link());
    byId("copied").textContent = "Copied.";
  } catch {
    byId("copied").textContent = "Copy it with Ctrl+C, or ⌘C.";
  }
}

function onPlay(event) {
  // Before there is a run, playing begins one.
  const isKey = event.type === "keydown";
  if (shown.length || viewOf() || (isKey ? event.key !== " " || event.target.matches("button, input, select") : !event.target.closest("[data-does=play]"))) return;
  event.stopImmediatePropagation();
  event.preventDefault();
  begin();
}

function open(hash) {
  clearTimeout(timer);
  guess = null;
  state = readAddress(hash);
  clear();
  const isAsked = state.step === null && state.turn === null && hasOwnRules();
  showQuestion(isAsked);
  if (isAsked) askLesson();
  else begin();
}

byId("copy").addEventListener("click", copy);
byId("words").addEventListener("click", () => explain(""));
byId("invite")?.addEventListener("click", () => byId("invitation").showModal());
byId("skip").addEventListener("click", () => (held ? held("") : begin()));
byId("change").addEventListener("click", () => {
  const isOpen = byId("change").getAttribute("aria-expanded") === "true";
  byId("change").setAttribute("aria-expanded", `${!isOpen}`);
});
document.addEventListener("click", onPlay, true);
window.addEventListener("keydown", onPlay, true);
addEventListener("hashchange", (event) => open(new URL(event.newURL).hash));
addEventListener("beforeprint", () => { byId("sheet").textContent = link(); });
if (byId("runs")) unpack(byId("runs").textContent).then((all) => { runs = all; open(location.hash); });
else open(location.hash);
})();
