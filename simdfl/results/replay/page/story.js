// A run as far as it is known, and questions about a moment in it. A moment is one scene of one step.
// Whatever is asked, the answer knows nothing of what comes after that moment.

const SETUP = -1;
const PLAIN = 0, EXACT = 1; // texts come in plain words, and in the paper's notation
const STEP = {
  accuracy: null, others: [], roster: [], pairs: [], drawn: [], contributors: [], dealers: [], silent: [],
  helpers: [], joined: [], cases: [], sent: [], removals: [], history: [], finders: [], idle: [],
};

const makeStory = (run) =>
  ({ run, steps: [], moments: [], functions: [], events: [], reasons: [""], blocks: [], end: null });

function extendStory(story, part) {
  for (const told of part.steps ?? []) {
    const step = { ...STEP, ...told };
    story.steps.push(step);
    story.run.steps = step.postponed_to ?? story.run.steps; // a job that repeats lost steps grows
    step.scenes.forEach((scene, index) => story.moments.push({ step, scene, index }));
  }
  for (const name of ["functions", "events", "reasons", "blocks"]) story[name].push(...(part[name] ?? []));
}

function stepName({ run }, number) {
  if (number === SETUP) return "Before the first step";
  return number >= run.steps ? "After the last step" : `Step ${number} (0 to ${run.steps - 1})`;
}

const hasPassed = ({ step, index }, phase) => step.scenes.findIndex((scene) => scene.phase === phase) <= index &&
  step.scenes.some((scene) => scene.phase === phase);

const isOver = (number, phase, moment) =>
  number < moment.step.number || (number === moment.step.number && hasPassed(moment, phase));

const removalsKnown = new WeakMap(); // by moment: what comes later changes nothing in it

function removalsBy(story, moment) {
  if (!removalsKnown.has(moment)) {
    removalsKnown.set(moment, story.steps.flatMap((step) => step.removals
      .filter((removal) => isOver(step.number, removal.phase, moment))
      .map((removal) => ({ ...removal, step: step.number }))));
  }
  return removalsKnown.get(moment);
}

function standing(story, peer, moment) {
  const removal = removalsBy(story, moment).findLast((found) => found.peer === peer);
  const isBack = ({ number, joined }) =>
    joined.includes(peer) && number >= removal.step && isOver(number, "update", moment);
  if (removal && !story.steps.some(isBack)) return "out";
  const { roster, idle } = moment.step;
  return (roster.includes(peer) && !idle.includes(peer)) || moment.scene.phase === "end" ? "active" : "absent";
}

function liesBy({ run }, peer, { step }) {
  // Whether a peer has begun to lie.
  const { lies } = run.peers[peer];
  return lies !== null && lies <= Math.max(0, step.number);
}

function taskOf(peer, { step }) {
  if (step.pairs.some(([validator]) => validator === peer)) return "validator";
  return step.pairs.some(([, target]) => target === peer) ? "target" : "";
}

function sentBy(peer, moment) {
  // What a peer has sent in this step, if the others have seen it: [times as long as usual, cosine].
  const found = hasPassed(moment, "exchange") && moment.step.sent.find(([sender]) => sender === peer);
  return found ? found.slice(1) : null;
}

const hasFound = (peer, moment) => moment.step.finders.includes(peer) && hasPassed(moment, "court");

function pointsBy(story, moment, of) {
  // Points (step, value) up to a moment.
  return story.steps.filter((step) => of(step) != null && isOver(step.number, "update", moment))
    .map((step) => [step.number, of(step)]);
}

function tellSent([length, cosine]) {
  if (length === null || cosine === null) return "nothing but zeros";
  const times = COUNTS.format(Number(length.toPrecision(length < 10 ? 2 : 3)));
  const usual = length <= 0.67 ? "shorter than usual" : "as long as usual";
  const long = length >= 1.5 ? `${times} times as long as usual` : usual;
  const way = cosine >= 0.3 ? "with the others" : cosine > -0.1 ? "to the side" : "against the others";
  return `${long}, ${way}`;
}

const functionOf = (story, call) => story.functions[call[1]];

const who = (sender) => (sender < 0 ? "the owner" : `peer ${sender}`);
