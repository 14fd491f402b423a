// What a click on a peer or a call tells: a title, and lines or lists.

function tellCall(story, block, call) {
  const [sender, , gas, fee, reason, ...events] = call;
  const cost = `Block ${block}, ${COUNTS.format(gas)} gas, fee ${COUNTS.format(fee)} gwei. `;
  const outcome = reason ? `Reverted: ${story.reasons[reason]}.` : events.length ? "It logged:" : "It logged nothing.";
  const list = make("ul", {}, ...events.map(([kind, ...values]) => {
    const [name, ...fields] = story.events[kind];
    const pairs = fields.map((field, k) => `${field}=${told(values[k])}`);
    return make("li", {}, make("code", {}, [name, ...pairs].join(" ")));
  }));
  return { title: `${functionOf(story, call)[0]} by ${who(sender)}`, content: [make("p", {}, cost + outcome), list] };
}

const told = (value) =>
  (Array.isArray(value) ? `[${value.map((item) => [item].flat().join("→")).join(" ")}]` : value);

function tellPeer(story, peer, moment, look) {
  const lines = [sentence(taskText(peer, moment)), sentText(peer, moment, look), stakeText(story, peer, moment),
    look.exact && story.run.place && postedText(story, peer, moment)].filter(Boolean);
  const inWords = (line) => (look.exact ? line : line.replace("gradient", "proposal"));
  const past = historyOf(story, peer, moment).map((line) => make("li", {}, inWords(line)));
  const isKnown = standing(story, peer, moment) === "out" || look.lies;
  const side = !isKnown ? "" : liesBy(story, peer, moment) ? ` ${story.run.peers[peer].deed}` : " is honest";
  const role = isKnown && look.exact ? ` (${story.run.peers[peer].role})` : "";
  const content = [...lines.map((line) => make("p", {}, line)), make("ul", {}, ...past)];
  return { title: `Peer ${peer}${side}${role}`, content };
}

const sentence = (text) => text && `${capital(text)}.`;

function taskText(peer, moment) {
  const { step } = moment, found = hasFound(peer, moment) ? ["has found a cheat as a checker"] : [];
  if (step.idle.includes(peer)) return "takes no part in this step";
  const whom = step.pairs.filter(([validator]) => validator === peer).map(([, target]) => `checks peer ${target}`);
  const by = step.pairs.filter(([, target]) => target === peer).map(([validator]) => `is checked by peer ${validator}`);
  return [...whom, ...by, ...found].join(", and ");
}

function sentText(peer, moment, look) {
  const sent = sentBy(peer, moment);
  if (!sent) return "";
  const exact = look.exact ? ` (length ${sent[0]}, cosine ${sent[1]})` : "";
  return `What it sent in this step is ${tellSent(sent)}${exact}.`;
}

function stakeText(story, peer, moment) {
  const past = removalsBy(story, moment);
  const lost = past.find((removal) => removal.peer === peer && removal.lost);
  const earned = past.filter(({ reporter, reward }) => reporter === peer && reward).map(({ reward }) => reward);
  const held = story.run.stake && `Its deposit is ${story.run.stake}.`;
  const stake = lost ? `Its deposit of ${lost.lost} is lost.` : held;
  return earned.length ? `${stake} It earned ${earned.join(" + ")} by finding liars.` : stake;
}

function postedText(story, peer, { step, scene }) {
  const first = step.scenes[0].calls ? step.scenes[0].first : step.scenes[0].first + 1;
  const names = story.blocks.filter(([number]) => number >= first && number <= scene.last)
    .flatMap(([, , calls]) => calls.filter((call) => call[0] === peer))
    .map((call) => functionOf(story, call)[0] + (call[4] ? " (failed)" : ""));
  return names.length ? `On chain in this step: ${names.join(", ")}.` : "Nothing on chain in this step yet.";
}

function historyOf(story, peer, moment) {
  // Newest first; what a step's validators found is known when they have said it.
  const lines = [];
  for (const step of story.steps) {
    const when = step.number === SETUP ? "At the start" : step.number >= story.run.steps ? "After the last step" : `Step ${step.number}`;
    const acts = isOver(step.number, "commit", moment) ? step.history : [];
    for (const [by, whom, charge] of acts) {
      const act = charge ? `accused peer ${whom} of ${charge}` : `found peer ${whom} right`;
      const fate = (charge ? `accused of ${charge}` : "found right") + (by < 0 ? "" : ` by peer ${by}`);
      if (by === peer) lines.push(`${when}: ${act}`);
      if (whom === peer) lines.push(`${when}: ${fate}`);
    }
    const ends = removalsBy(story, moment).filter((removal) => removal.peer === peer && removal.step === step.number);
    for (const { reason, lost } of ends) lines.push(`${when}: out (${reason})${lost ? `, lost ${lost}` : ""}`);
  }
  return lines.reverse();
}
