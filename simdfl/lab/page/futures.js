// The run that the state asks for, and beside it the same run with one change: which to load, and when to show them.

const CHANGES = { lies: "lies", crashes: "crashes", leaves: "leaves", keeps: "keeps its secret" };
const futures = []; // the first and perhaps the second: { settings, asked, root, title, name, player, fed }

const onStage = () => futures.filter((future) => future.player);
const turnInWords = ({ peer, becomes, step }) => `peer ${peer} ${CHANGES[becomes]} from step ${step} on`;

function drawFutures() {
  const { rules, view, isQuestion } = page, { turn } = state;
  const wanted = view || isQuestion ? [] : [rules, ...(turn ? [{ ...rules, exercise: 0, turns: [turn] }] : [])];
  const stale = futures.findIndex((future, k) => future.asked.key !== JSON.stringify(wanted[k]) || future.fed > linesToShow(future).length);
  if (stale >= 0) dropFutures(stale);
  // The lab lets a page's newer wish replace one that still waits, so the second is asked for when the first has begun.
  if (futures.length < wanted.length && futures.every(({ asked }) => asked.lines.length)) futures.push(makeFuture(wanted[futures.length]));
  futures.filter(({ asked }) => asked.failure).forEach(showFailure);
  const coming = futures.filter(({ asked, player: shown }) => !shown && !asked.failure);
  const isReady = futures.length === wanted.length && coming.every(hasReachedMoment);
  const joining = isReady && !futures[0]?.asked.failure ? coming : [];
  joining.forEach(makePlayer);
  onStage().forEach(feed);
  joining.forEach((future) => time.add(future.player));
  document.body.classList.toggle("pair", futures.length > 1 || (state.asks && onStage().length > 0));
  time.look(state.show);
  if (!onStage().length) return;
  time.show(momentToShow());
  if (futures[1] && joining.includes(futures[1])) { // where there is room for one only, show the new one
    document.querySelector(".tabs button:last-child").click();
    document.querySelector(".tabs").scrollIntoView();
  }
  if (isReady && wantsToPlay) {
    wantsToPlay = false;
    if (onStage().length === wanted.length) time.play(true);
  }
}

// The last step, without a phase, stands for the moment at which the result is known.
const namesTheEnd = () => state.step === page.rules.steps - 1 && state.phase === null && !page.rules.exercise;

function momentToShow() {
  // An exercise opens where it asks to look: at what all have sent in its step, unless it asks to play to the end.
  const { step } = partOf(futures[0].asked, "exercise") ?? {};
  if (state.step === null && step < page.rules.steps) return { step, phase: "exchange" };
  return (namesTheEnd() && time.all().find(isDecided)) || { step: state.step ?? SETUP, phase: state.phase };
}

function hasReachedMoment({ asked, settings }) {
  if (settings.exercise) return Boolean(partOf(asked, "exercise")); // it comes last
  const reached = asked.lines.findLast(({ steps }) => steps)?.steps.at(-1).number;
  return Boolean(partOf(asked, "end")) || (reached >= Math.max(0, state.step) && !namesTheEnd());
}

function linesToShow({ asked }) {
  // Until an exercise has its answer, the run stops at the step that it names.
  const lines = asked.lines.filter(({ steps, end }) => steps || end), last = partOf(asked, "exercise")?.step;
  return state.asks ? lines.filter(({ steps }) => steps?.every(({ number }) => number <= last)) : lines;
}

function makeFuture(settings) {
  const [turn] = settings.turns ?? [];
  const name = turn ? `peer ${turn.peer} ${CHANGES[turn.becomes]}` : "as it was";
  const title = turn ? whatIf(turn) : settings.exercise ? "Your run" : "As it was";
  const root = make("section", { class: "computing", "aria-label": name }, ...(turn ? [make("h2", { class: "title" }, title)] : []), waiting());
  byId("players").append(root);
  return { settings, asked: request(settings), root, title, name, player: null, fed: 0 };
}

function makePlayer(future) {
  future.root.classList.remove("computing");
  future.player = player(future.root, partOf(future.asked, "run"), { title: future.title, actions });
  future.player.title = () => future.name;
}

function feed(future) {
  const lines = linesToShow(future).slice(future.fed), { story } = future.player;
  future.fed += lines.length;
  lines.forEach(({ end, ...part }) => (end ? future.player.finish(end) : future.player.extend(part)));
  // The simulator measures a backdoor only once somebody attacks; the lab has read every model of both futures.
  const readings = partOf(future.asked, "backdoor")?.run ?? [];
  const unmeasured = story.steps.filter((step) => readings[step.number] && step.attack_success === undefined);
  unmeasured.forEach((step) => { step.attack_success = readings[step.number].fooled; });
  if (unmeasured.length) future.player.onchange();
}

function dropFutures(from) {
  for (const { asked, root, player: shown } of futures.splice(from).reverse()) {
    asked.stop();
    if (shown) time.remove(shown);
    root.remove();
  }
}

function showFailure(future) {
  // The page's notice tells of the first future. The second keeps its menus, with which to choose another change.
  const isFirst = future === futures[0], told = future.root.querySelector(".waiting");
  if (isFirst && !future.player) future.root.remove();
  if (isFirst || !told) return;
  const refusal = make("p", { class: "refusal", role: "alert" }, failureInWords(future.asked));
  told.replaceWith(refusal);
  refusal.scrollIntoView({ block: "nearest" });
}

function failureInWords({ failure }) {
  // The lab begins a refusal with its key, which for a change means nothing to a student.
  const [, why] = /^turns[\w.]*: (.*)/.exec(failure) ?? [];
  return why ? `The lab cannot show this change: ${why}.` : capital(failure);
}

// ---- what if one peer changed

function fork(turn) {
  const place = state.step > turn.step ? { step: turn.step, phase: "compute" } : {};
  document.querySelectorAll(".details:not([hidden]) .close").forEach((close) => close.click());
  goTo({ turn, ...place }, { plays: true });
}

function whatIf(turn) {
  const changed = (key, value) => ({ ...turn, [key]: key === "becomes" ? value : Number(value) });
  const menu = (key, label, options) => make("select", { "aria-label": label, "data-turn": key, onchange: ({ target }) => fork(changed(key, target.value)) },
    ...Object.entries({ [turn[key]]: CHANGES[turn[key]] ?? turn[key], ...options })
      .filter(([value]) => value === String(turn[key]) || canTurn(changed(key, value)))
      .sort(([a], [b]) => Object.keys(options).indexOf(a) - Object.keys(options).indexOf(b))
      .map(([value, text]) => new Option(text, value, false, value === String(turn[key]))));
  return make("span", {}, "What if peer ", menu("peer", "peer", upTo(page.rules.peers - 1)), " ",
    menu("becomes", "what it does", possible()), " from step ", menu("step", "step", upTo(page.rules.steps - 1)), " on? ",
    make("button", { type: "button", class: "close", onclick: () => goTo({ turn: null }), "aria-label": "Back to one future" }, "×"));
}

const hasVotes = () => !["none", "gossip"].includes(page.rules.defence);

function possible() {
  const { keeps, ...others } = CHANGES;
  return hasVotes() ? { ...others, keeps } : others;
}

function wouldSteer(becomes, step) {
  // Whether liars would then be half of those who contribute, or all where nobody votes. Those who have lost
  // their deposit before that step do not count. The peer is taken to be honest, so that no button gives a liar away.
  const { liars, peers, defence, validators } = page.rules, { story } = futures[0].player;
  const out = new Set(story.steps.filter(({ number }) => number < step).flatMap(({ removals }) => removals)
    .filter(({ peer, lost }) => lost && story.run.peers[peer].lies !== null).map(({ peer }) => peer)).size;
  const isGone = ["crashes", "leaves"].includes(becomes);
  const lying = liars - out + (isGone ? 0 : 1), present = peers - out - (isGone ? 1 : 0);
  return (hasVotes() ? 2 : 1) * lying >= present - (defence === "check" ? validators : 0);
}

function actions(peer, { step }) {
  if (state.asks || (step.number >= 0 && step.roster.length && !step.roster.includes(peer))) return [];
  const ways = Object.entries(possible()), able = Object.keys(upTo(page.rules.steps - 1)).map(Number)
    .filter((at) => ways.some(([becomes]) => canTurn({ peer, becomes, step: at })));
  const at = able.findLast((one) => one <= Math.max(0, step.number)) ?? able[0];
  const buttons = ways.filter(([becomes]) => canTurn({ peer, becomes, step: at })).map(([becomes, text]) =>
    make("button", { type: "button", ...(wouldSteer(becomes, at) ? { disabled: "" } : {}), onclick: () => fork({ peer, becomes, step: at }) }, text));
  if (!buttons.length) return [];
  const reason = buttons.some(({ disabled }) => disabled) ? "Then liars could steer the whole job. Try it when some of them are out." : "";
  return [make("fieldset", { class: "turn" }, make("legend", {}, `What if peer ${peer}, from step ${at} on, …`), ...buttons, reason)];
}
