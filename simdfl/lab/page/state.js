// The page's one state. It is whatever its address says: a change writes a new address and reads it again, so a
// link, a reload and the Back button show what the page showed. Only a student's answers are kept elsewhere.
//
// settings  the rules as they were chosen; `named` are those that the address spells out
// lesson    its number as text, or null
// mine      the student's seed while "new draw" has given a lesson's run another one, or null
// asks      whether an exercise still waits for its answer
// turn      { peer, becomes, step } of the second future, or null
// step      with `phase` in a run and the stage `at` in a view, the moment; null before anything has begun
// show      the switches that are on
// hidden    the controls that are taken away
// chosen    what was clicked in a view, as lists of integers

const byId = (id) => document.getElementById(id);
const LAB = JSON.parse(byId("lab").textContent);
const VERSION = 1; // of links
const CHOICES = ["threshold", "tried", "peer", "ran"];
const SWITCHES = ["table", "exact"];

let state = null;
let page = null; // what follows from the state, see `pageOf`
let unknown = []; // what the link that was opened asks for in vain
let wantsToPlay = false; // as soon as the runs are there

const typed = (key, value) => (typeof LAB.settings[key] === "number" ? Number(value) : value);
const turnName = ({ peer, becomes, step }) => `${peer}.${becomes}.${step}`;
const isLesson = (number) => Object.hasOwn(LAB.lessons, number);
const studentsSeed = () => state.mine ?? state.settings.seed;
const rulesOfLesson = (lesson) => ({ ...LAB.settings, ...LAB.lessons[lesson]?.settings });

function rulesOfExercise(exercise, seed) {
  const { exercise: rules } = LAB.lessons[exercise];
  return { ...LAB.settings, ...rules[seed % rules.length], exercise, seed };
}

function readAddress(hash) {
  const asked = [...new URLSearchParams(hash.slice(1))], isRule = (key) => Object.hasOwn(LAB.settings, key);
  if (!asked.some(([key]) => isRule(key) || ["lesson", "turn"].includes(key))) asked.push(...new URLSearchParams(LAB.start));
  const lesson = asked.find(([key, value]) => key === "lesson" && isLesson(value))?.[1] ?? null;
  const found = {
    settings: rulesOfLesson(lesson), named: Object.keys(LAB.lessons[lesson]?.settings ?? {}), lesson, mine: null, asks: false,
    turn: null, step: null, phase: null, at: 0, show: [], hidden: [], chosen: {}, unknown: [],
  };
  for (const [key, value] of asked) {
    const turn = /^(\d{1,9})\.(lies|crashes|leaves|keeps)\.(\d{1,9})$/.exec(value);
    if (key === "turn" && turn) found.turn = { peer: Number(turn[1]), becomes: turn[2], step: Number(turn[3]) };
    else if (key === "step" && value === "setup") found.step = SETUP;
    else if (["step", "at", "mine"].includes(key) && /^\d{1,9}$/.test(value)) found[key] = Number(value);
    else if (key === "phase" && /^[a-z]+$/.test(value)) found.phase = value;
    else if (key === "asks") found.asks = value === "1";
    else if (key === "show") found.show = SWITCHES.filter((name) => value.split(",").includes(name));
    else if (key === "hide") found.hidden = value.split(",");
    else if (CHOICES.includes(key) && /^-?\d{1,9}(\.\d{1,9})*$/.test(value)) found.chosen[key] = value.split(".").map(Number);
    else if (isRule(key)) {
      found.settings[key] = typed(key, value);
      found.named.push(key);
    } else if (key === "lesson" && !lesson) found.unknown.push(`lesson ${value}`);
    else if (!["lesson", "v"].includes(key)) found.unknown.push(key);
  }
  return isLesson(found.settings.exercise) ? inExercise(found) : { ...found, asks: false };
}

function inExercise(found) {
  // An exercise has rules of its own, which follow from the seed. A link with a moment is one to its solution,
  // unless it says otherwise.
  const { exercise, seed, view } = found.settings;
  const isAsked = found.asks || (found.step === null && !found.turn), asks = isAsked && !answers.of(exercise, seed);
  const settings = { ...rulesOfExercise(exercise, seed), view: asks ? "run" : view };
  const step = found.step ?? (isAsked && !asks ? SETUP : null);
  return { ...found, settings, named: ["seed"], lesson: String(exercise), asks, step, turn: asks ? null : found.turn };
}

function addressOf({ settings, named, lesson, mine, asks, turn, step, phase, at, show, hidden, chosen }) {
  const own = rulesOfLesson(lesson), isExercise = isLesson(settings.exercise);
  const keys = isExercise ? ["exercise", "seed", ...(settings.view === "run" ? [] : ["view"])]
    : Object.keys(settings).filter((key) => named.includes(key) || settings[key] !== own[key]);
  if (!keys.length && !lesson) keys.push("view"); // an address that asks for nothing opens the page's start
  const parts = {
    v: VERSION,
    lesson: isExercise ? null : lesson,
    ...Object.fromEntries(keys.map((key) => [key, encodeURIComponent(settings[key])])),
    mine: isExercise ? null : mine,
    asks: asks && step !== null ? 1 : null,
    turn: turn && turnName(turn),
    hide: hidden.map(encodeURIComponent).join(",") || null,
    show: show.join(",") || null,
    step: step === SETUP ? "setup" : step,
    phase,
    at: at || null,
    ...Object.fromEntries(CHOICES.map((key) => [key, chosen[key]?.join(".") ?? null])),
  };
  return `#${Object.entries(parts).filter(([, value]) => value !== null).map(([key, value]) => `${key}=${value}`).join("&")}`;
}

// ---- what a state shows

function hasOwnRules({ lesson, settings }, ...free) {
  // A lesson's question is about its own rules; the draw of chance may be another.
  const own = rulesOfLesson(lesson);
  return lesson !== null && Object.keys(own).every((key) => ["seed", ...free].includes(key) || own[key] === settings[key]);
}

function playable({ lesson, settings }) {
  // Return the rules that stand in for the chosen ones: a view has needs, and a file carries only some runs.
  // A file's lesson has one seed for the whole class, while the address keeps the student's for the exercise.
  const isClassRun = lesson !== null && !settings.exercise && !carries({ ...settings, view: "run" });
  const wanted = isClassRun ? { ...settings, seed: rulesOfLesson(lesson).seed } : settings;
  if (!Object.hasOwn(LAB.views, wanted.view)) return wanted;
  const needs = Object.entries(LAB.views[wanted.view].needs).filter(([key, values]) => !values.includes(wanted[key]));
  const inView = { ...wanted, exercise: 0, ...Object.fromEntries(needs.map(([key, [value]]) => [key, value])) };
  return nearest(inView) ?? inView;
}

function pageOf(one) {
  const rules = playable(one);
  const isQuestion = one.step === null && one.turn === null && hasOwnRules(one);
  return { rules, view: Object.hasOwn(LAB.views, rules.view) ? LAB.views[rules.view] : null, isQuestion };
}

// ---- the ways to change it

const keptAddress = addressKeeper();

function enter(hash, isNew = false) {
  state = readAddress(hash);
  page = pageOf(state);
  keptAddress.write(addressOf(state), { isNew, entry: answers.unsaved() });
  render();
}

function open(hash) {
  // Follow a link, or the Back button. A run whose link names no moment plays from its beginning.
  const found = readAddress(hash), { view, isQuestion } = pageOf(found);
  time.play(false);
  unknown = found.unknown;
  wantsToPlay = found.step === null && !found.asks && !view && !isQuestion;
  enter(addressOf(wantsToPlay ? { ...found, step: SETUP } : found));
}

function goTo(changes, { plays = false } = {}) {
  // Show another run or view; the Back button returns from it.
  time.play(false);
  unknown = [];
  wantsToPlay = plays;
  enter(addressOf({ ...state, ...changes }), true);
}

const move = (changes) => enter(addressOf({ ...state, ...changes })); // within a run or a view
const BEGINNING = { step: SETUP, phase: null, at: 0 };
