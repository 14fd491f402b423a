// The chain strip: the blocks up to this moment, with a button for every call.

const BLOCKS_SHOWN = 9; // with calls, or runs of empty ones

function drawBlocks(strip, story, { scene }, show) {
  const cards = [];
  let empty = 0, k = story.blocks.length - 1;
  for (; k >= 0 && cards.length < BLOCKS_SHOWN; k -= 1) {
    const block = story.blocks[k];
    if (block[0] > scene.last) continue;
    if (!block[2].length) {
      empty += 1;
      continue;
    }
    if (empty) cards.push(make("span", { class: "gap" }, `${empty} empty`));
    empty = 0;
    const isCurrent = scene.calls > 0 && block[0] >= scene.first;
    cards.push(cardOf(story, block, scene, isCurrent, show));
  }
  const earlier = k + 1 + empty;
  if (k >= 0) cards.push(make("span", { class: "gap" }, `${earlier} earlier`));
  strip.replaceChildren(...cards); // newest first; the strip runs from right to left
  strip.scrollLeft = 0;
}

function cardOf(story, [number, time, calls], scene, isCurrent, show) {
  const title = make("h3", {}, `${number} `, make("span", {}, `${time} s`));
  const groups = new Map();
  for (const call of calls) {
    const [name] = functionOf(story, call);
    groups.set(name, [...(groups.get(name) ?? []), call]);
  }
  const rows = [...groups].map(([name, found]) => {
    const isNow = isCurrent && belongs(functionOf(story, found[0])[1], scene.phase);
    const buttons = found.map((call) => callButton(story, number, call, show));
    return make("p", { class: isCurrent && !isNow ? "aside" : "" }, make("b", {}, name), ...buttons);
  });
  return make("div", { class: `block ${isCurrent ? "current" : ""}` }, title, ...rows);
}

function belongs(phaseOfCall, phase) {
  return ["any", phase].includes(phaseOfCall) || (phaseOfCall === "deal" && phase === "commit");
}

function callButton(story, block, call, show) {
  const [sender, , , , reason] = call;
  const name = `${functionOf(story, call)[0]} by ${who(sender)} in block ${block}${reason ? ", failed" : ""}`;
  const attributes = { type: "button", class: reason ? "failed" : "", title: name, "aria-label": name };
  return make("button", { ...attributes, onclick: () => show(block, call) }, sender < 0 ? "–" : String(sender));
}
