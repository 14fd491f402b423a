// The question before a lesson's run or within an exercise, and what is said when the result is known.

function drawQuestion() {
  const { lesson, asks, settings: { seed } } = state, exercise = asks && onStage().length ? partOf(futures[0].asked, "exercise") : null;
  byId("before").hidden = !page.isQuestion;
  byId("question").hidden = !page.isQuestion && !exercise;
  document.body.classList.toggle("asks", page.isQuestion);
  if (exercise) redraw("question", [lesson, seed, "exercise"], () => ask(exercise.question, exercise.board, exercise.choices, solve, "goes on"));
  else if (page.isQuestion) redraw("question", [lesson, seed, answers.guessOf(lesson, seed)], askLesson);
}

function ask(question, board, choices, choose, follows, chosen = null) {
  byId("asked").textContent = question;
  byId("board").replaceChildren(...board.flatMap(([title, items]) => {
    const list = make("ul", {}, ...items.map((item) => make("li", {}, item)));
    list.style.columnWidth = `${0.85 * Math.max(...items.map(({ length }) => length))}ch`; // letters are narrower than digits
    return [make("p", {}, title), list];
  }));
  byId("answers").replaceChildren(...choices.map((text) =>
    make("button", { type: "button", onclick: () => choose(text) }, text, ...(text === chosen ? [make("small", {}, " (your guess)")] : []))));
  byId("follows").textContent = follows;
  [byId("asked"), byId("introduction")].forEach(underline);
}

function askLesson() {
  const { lesson, settings: { seed } } = state, { question, introduction, answers: choices, example } = LAB.lessons[lesson];
  byId("introduction").textContent = introduction;
  ask(question, [], choices.map(({ text }) => text), begin, "begins", answers.guessOf(lesson, seed));
  if (example) byId("board").append(digitTables.withAndWithoutMark(example));
  drawRing(byId("ring"));
}

function begin(guess = "") {
  if (guess) answers.guess(state.lesson, state.settings.seed, guess);
  goTo(BEGINNING, { plays: true });
}

function solve(answer = "") {
  if (answer && !answers.of(state.lesson, state.settings.seed)) answers.give(state.lesson, state.settings.seed, answer);
  wantsToPlay = true;
  const { step, phase } = time.place();
  move({ asks: false, step, phase });
  [byId("verdict"), byId("hand-in")].forEach((one) => one.scrollIntoView({ block: "nearest" })); // on a phone the stage stands above them
}

function waiting() {
  const ring = draw(make("div"), "svg", { viewBox: "0 0 640 400", "aria-hidden": "true" });
  drawRing(ring);
  return make("p", { class: "waiting" }, ring, "The simulator computes …");
}

function drawRing(svg) {
  // Who takes part, before anything has happened.
  const peers = Math.min(16, page.rules.peers);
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

// ---- the result

function lastNews({ moments, end }) {
  // The last moment that changes the model or removes a peer; of a run that broke off, its end.
  const isNews = ({ step, scene }) => scene.phase === "update" || step.removals.some(({ phase }) => phase === scene.phase);
  return end.outcome === "completed" ? moments.findLastIndex(isNews) : moments.length - 1;
}

// A result is told only when stage and curves have shown all of it.
const isDecided = ({ at }) => onStage().every(({ player: { story } }, k) => story.end && at[k] >= lastNews(story));

function drawResult() {
  const place = onStage().length ? time.place() : null, exercise = place && partOf(futures[0].asked, "exercise");
  const isEnd = Boolean(place) && !exercise && isDecided(place), wasHidden = byId("verdict").hidden;
  const backdoors = onStage().map(({ asked, name, player: { story } }) => {
    const backdoor = partOf(asked, "backdoor"); // an exercise asks for the step of its strike
    return backdoor && { ...backdoor, name, learned: lastLearned(story, place), ...(state.asks ? { strike: null } : {}) };
  });
  digitTables.showBackdoor(backdoors.filter(Boolean));
  digitTables.showEnd(isEnd && state.lesson === "1" ? partOf(onStage().at(-1).asked, "digits") : null);
  const text = exercise && !state.asks ? solution(exercise) : isEnd ? result() : "";
  byId("verdict").hidden = !text;
  redraw("verdict", text, () => {
    byId("verdict").textContent = text;
    underline(byId("verdict"));
  });
  if (!isEnd || !wasHidden) return;
  // On a phone they stand below the stage. The result comes last, and so wins where both do not fit.
  requestAnimationFrame(() => [document.querySelector(".learning"), byId("backdoor"), byId("verdict")].forEach((one) => one.scrollIntoView({ block: "nearest" })));
}

function lastLearned({ steps }, { step, phase }) {
  // The step whose model the peers hold at this moment.
  const phases = time.all().filter((one) => one.step === step).map((one) => one.phase);
  const hasUpdate = steps.find(({ number }) => number === step)?.scenes.some((scene) => scene.phase === "update");
  return hasUpdate && phases.indexOf("update") <= phases.indexOf(phase) ? step : step - 1;
}

function solution({ right, why }) {
  const chosen = answers.of(state.lesson, state.settings.seed);
  return `${!chosen ? `The answer is: ${right}.` : chosen === right ? "Right." : `No, the right answer is: ${right}.`} ${why}`;
}

function judgeGuess(counted) {
  const guess = hasOwnRules(state) && answers.guessOf(state.lesson, state.settings.seed);
  const right = guess && LAB.lessons[state.lesson].answers.find(({ least, below }) => counted >= least && counted < below);
  return right && (right.text === guess ? "You guessed right." : `You guessed: ${guess.toLowerCase()}.`);
}

function endOf({ name, asked, player: { story: { run, steps } } }) {
  const lies = ({ peer }) => run.peers[peer].lies !== null, backdoor = partOf(asked, "backdoor");
  return {
    name,
    backdoor,
    out: new Set(steps.flatMap(({ removals }) => removals).filter(lies).map(({ peer }) => peer)).size,
    liars: run.peers.filter((peer) => peer.lies !== null).length,
    accuracy: steps.findLast((step) => step.accuracy !== null)?.accuracy ?? 0,
    fooled: backdoor?.run.at(-1)?.fooled,
  };
}

function result() {
  const ends = onStage().map(endOf), [first] = ends, isAlone = ends.length === 1;
  const { counts, lastly, next_try: nextTry } = LAB.lessons[state.lesson] ?? {};
  const ofEach = (say) => ends.map((end) => `${say(end)}${isAlone ? "" : ` (${end.name})`}`).join(" and ");
  const hasWhatIf = isAlone && (!runs || Object.keys(carriedTurns(page.rules)).length);
  const hasBackdoor = ends.every(({ fooled }) => fooled !== undefined);
  const sentences = isAlone && first.backdoor?.outcome
    ? [first.backdoor.outcome, judgeGuess(first[counts]), hasOwnRules(state, "defence") && nextTry[page.rules.defence]]
    : [
      counts === "out" && `${ofEach(({ out, liars }) => `${out} of ${liars}`)} are out.`,
      `In the end the model reads ${ofEach(({ accuracy }) => percent(accuracy))} of the digits right.`,
      hasBackdoor && `It reads ${ofEach(({ fooled }) => percent(fooled))} of the marked digits as ${first.backdoor.target}.`,
      judgeGuess(first[counts]),
      hasWhatIf && ((hasOwnRules(state) && lastly) || "Click a peer to ask: what if?"),
    ];
  return sentences.filter(Boolean).join(" ").replaceAll(" %", "\u00a0%");
}
