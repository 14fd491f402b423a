// The rules, the tabs and the lesson above the stage: what they offer, and how a choice changes the state.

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
const CHECKER_DEFENCES = { all: "check all", undo: "check all and undo" }; // offered against a backdoor: elsewhere they would cost a second row

const upTo = (most, least = 0) => Object.fromEntries(Array.from({ length: most - least + 1 }, (_, k) => [k + least, `${k + least}`]));
const isOffered = (key, value) => (key === "liars" ? value <= mostLiars() : page.view?.needs[key]?.includes(value) ?? true);
const checkerDefences = () => (page.rules.send === "backdoor" || page.rules.defence in CHECKER_DEFENCES ? CHECKER_DEFENCES : {});
const mostLiars = ({ peers, validators } = page.rules) => Math.min(7, Math.floor((peers - validators - 1) / 2)); // 7 also where a link asks for a million peers

function rulesOffered() {
  const { rules, view } = page, isUnusual = ({ key }) => rules[key] !== LAB.settings[key];
  const hasEffect = (key) => Object.entries(LAB.controls[key].needs).every(([other, values]) => values.includes(rules[other]));
  const all = view
    ? [...view.controls.map((key) => CONTROLS.find((rule) => rule.key === key)),
      ...CONTROLS.filter((rule) => !view.controls.includes(rule.key) && isUnusual(rule) && rules[rule.key] !== view.needs[rule.key]?.[0])]
    : [...RULES, ...CONTROLS.filter(({ key }) => !RULES.some((rule) => rule.key === key))]
      .filter((rule) => !rule.isExtra || state.named.includes(rule.key) || isUnusual(rule));
  return all.filter(({ key }) => !state.hidden.includes(key) && (!view || hasEffect(key)));
}

function drawRules() {
  const { rules, view } = page, { turn, hidden } = state, seeds = hidden.includes("seed") ? [] : otherSeeds();
  const button = (rule, text, onclick) => make("button", { type: "button", "data-rule": rule, onclick }, text);
  const anew = make("button", { type: "button", id: "anew", onclick: () => choose("seed", seeds[Math.floor(Math.random() * seeds.length)]) }, view ? "new seed" : "new draw");
  const turned = view && turn ? [button("turn", `${turnInWords(turn)} ×`, () => goTo({ turn: null }))] : [];
  const liars = `${rules.liars} ${rules.liars === 1 ? "liar" : "liars"}`;
  const summary = `${liars} · ${rules.defence === "none" ? "no defence" : RULES[2].options()[rules.defence] ?? rules.defence}`;
  byId("change").textContent = `${view ? `${rules.liars} Byzantine · ${LAB.controls.defence.options[rules.defence]}` : summary}.`;
  byId("choices").replaceChildren(...rulesOffered().map(drawRule), ...turned, ...(seeds.length ? [anew] : []));
  document.body.classList.toggle("fixed", !byId("choices").querySelector("button, select"));
}

function otherSeeds() {
  const { exercise, seed } = page.rules;
  const rules = (other) => (isLesson(exercise) ? rulesOfExercise(exercise, other) : { ...page.rules, seed: other });
  const seeds = runs ? Array.from({ length: 100 }, (_, other) => other) : Array.from({ length: 20 }, () => 1 + Math.floor(Math.random() * 999_999));
  return seeds.filter((other) => other !== seed && carries(rules(other)));
}

function drawRule({ key, name, options, isRow }) {
  const { rules, view } = page, now = String(rules[key]), known = { ...options() };
  known[now] ??= now;
  const all = Object.entries(known).filter(([value]) => value === now || rulesWith(key, value));
  if (all.length === 1) return isRow || view || rules[key] !== LAB.settings[key] ? make("span", {}, `${name} ${known[now]}`) : "";
  if (isRow) {
    return make("fieldset", {}, make("legend", {}, name), ...all.map(([value, text]) =>
      make("button", { type: "button", "aria-pressed": `${value === now}`, "data-rule": `${key}=${value}`, onclick: () => choose(key, value) }, text)));
  }
  const select = make("select", { "data-rule": key, onchange: (event) => choose(key, event.target.value) },
    ...all.map(([value, text]) => new Option(text, value, false, value === now)));
  return make("label", {}, `${name} `, select);
}

function rulesWith(key, value) {
  // Return the rules on the page with one change, if they can be played. In a file's view, others may go back for it.
  const wanted = { ...page.rules, exercise: 0, [key]: typed(key, value) };
  wanted.liars = Math.min(wanted.liars, mostLiars(wanted));
  if (key === "network") wanted.latency = 0; // which would take its place
  return page.view ? nearest(wanted, key) : carries(wanted) && wanted;
}

function choose(key, value) {
  const { rules, view } = page, chosen = state.settings;
  if (typed(key, value) === rules[key]) return;
  if (key === "seed" && isLesson(chosen.exercise)) {
    goTo({ settings: rulesOfExercise(chosen.exercise, value), asks: true, turn: null, ...BEGINNING, step: null });
    return;
  }
  // What only stands in for a choice does not become one.
  const next = rulesWith(key, value);
  const standIns = ["seed", ...Object.keys(view?.needs ?? {})].filter((other) => next[other] === rules[other]);
  const settings = { ...next, ...Object.fromEntries(standIns.map((other) => [other, chosen[other]])) };
  const { turn } = state, staysPossible = turn && turn.peer < next.peers && turn.step < next.steps && (view || canTurn(turn, next));
  const place = view ? inside.effectOf(key) : BEGINNING;
  const mine = key === "seed" && state.lesson ? studentsSeed() : state.mine;
  goTo({ settings, mine, asks: false, turn: staysPossible ? turn : null, ...place }, { plays: !view });
}

function standInsInWords() {
  // Say where the page shows other rules than those that the address spells out.
  const { settings, named, turn } = state, { rules, view, isQuestion } = page;
  const isMeant = (key) => named.includes(key) || settings.exercise || settings[key] !== LAB.settings[key] || !view?.needs[key];
  const others = Object.entries(LAB.controls).filter(([key]) => !Object.is(rules[key], settings[key]) && isMeant(key))
    .map(([key, { name, options }]) => `${name}: ${options[rules[key]] ?? rules[key]}`);
  const hasOtherSeed = !isQuestion && carries(rules) && rules.seed !== settings.seed && Number.isInteger(settings.seed);
  return [
    hasOtherSeed && `This page has this run for seed ${rules.seed} only; your exercise keeps seed ${settings.seed}.`,
    others.length && `This view cannot show the rules that you chose, and uses ${others.join("; ")}.`,
    view && turn && !canTurn(turn) && `This page has this view only without the change of peer ${turn.peer}.`,
  ];
}

function drawTabs() {
  // Not while an exercise waits for its answer: they would give it away.
  const inView = (view) => ({ ...state, settings: { ...state.settings, view } });
  const titles = [["run", "Run"], ...Object.entries(LAB.views).map(([name, { title }]) => [name, title])]
    .filter(([view]) => carries(playable(inView(view))));
  const isHidden = titles.length < 2 || state.hidden.includes("view") || state.asks;
  const look = (view) => {
    if (view === state.settings.view) return;
    const shown = playable(inView(view)), displaced = Object.keys(LAB.views[view]?.needs ?? {}).filter((key) => shown[key] !== state.settings[key]);
    goTo({ ...inView(view), named: [...state.named, ...displaced], step: state.step ?? 0, at: 0 });
  };
  byId("views").replaceChildren(...(isHidden ? [] : titles).map(([view, title]) =>
    make("button", { type: "button", "data-view": view, ...(view === page.rules.view ? { "aria-current": "page" } : {}), onclick: () => look(view) }, title)));
}

function drawLesson() {
  // The student's seed goes along from lesson to lesson.
  const { lesson, settings: { exercise } } = state, seed = studentsSeed();
  const hide = state.hidden.length ? `&hide=${state.hidden.map(encodeURIComponent).join(",")}` : "";
  const question = (number) => `#lesson=${number}${seed === rulesOfLesson(number).seed ? "" : `&seed=${seed}`}${hide}`;
  const titles = Object.entries(LAB.lessons).map(([number, { title }]) => [number, `Lesson ${number}: ${title}`]);
  const list = make("select", { id: "lessons", "aria-label": "Lesson", onchange: ({ target }) => { location.hash = question(target.value); } },
    ...(lesson ? [] : [new Option("Lessons", "", true, true)]),
    ...titles.map(([number, title]) => new Option(title, number, false, number === lesson)));
  const other = make("a", { id: "other-part", href: exercise ? question(lesson) : `#exercise=${lesson}&seed=${seed}${hide}` }, exercise ? "Question" : "Exercise");
  const mine = make("button", { type: "button", id: "my-answers", class: "plain", onclick: showAnswers }, "My answers");
  const name = titles.length > 1 ? list : make("span", {}, Object.fromEntries(titles)[lesson] ?? "");
  byId("lesson").replaceChildren(name, ...(lesson ? [other] : []), ...(answers.lines().length ? [mine] : []));
}
