// Handwritten digits with what a model reads in them: at the end of lesson 1, and step by step under a backdoor.

const digitTables = (() => {
const { make, draw, capital, percent } = simdfl;

function picture(shades, digit, mark = []) {
  const head = make("th", { scope: "col" }), side = Math.sqrt(shades.length);
  const label = `a handwritten ${digit}${mark.length ? " with the mark" : ""}`;
  const svg = draw(head, "svg", { viewBox: `0 0 ${side} ${side}`, role: "img", "aria-label": label });
  const pixel = (at) => ({ x: at % side, y: Math.floor(at / side), width: 1, height: 1 });
  [...shades].forEach((shade, at) => draw(svg, "rect", { ...pixel(at), opacity: parseInt(shade, 16) / 15 }));
  for (const at of mark) draw(svg, "rect", { ...pixel(at), class: "stain" });
  return head;
}

function answer(read, digit) {
  if (read === digit) return make("td", {}, `${read}`);
  return make("td", { class: "wrong", "aria-label": `${read}, wrong` }, `${read}`, make("small", {}, "✗"));
}

const row = (title, cells, hint = "") => make("tr", { title: hint }, make("th", { scope: "row" }, title), ...cells);

function showEnd(digits) {
  const table = document.getElementById("digits");
  table.hidden = !digits;
  if (!digits || table.digits === digits) return;
  table.digits = digits;
  table.replaceChildren(make("tbody", {}, row("The model sees", digits.images.map((shades, digit) => picture(shades, digit))),
    ...digits.rows.map(({ title, answers, accuracy }) => row(title, answers.map(answer), `${percent(accuracy)} of all test digits right`))));
}

function showBackdoor(futures) {
  // What each future's model reads after its step `learned`. With one, what it read right after the lie stays in view.
  const table = document.getElementById("backdoor");
  table.hidden = !futures[0]?.run.length;
  if (table.hidden) return;
  const { images, mark, target, strike, run, twin } = futures[0];
  const nowOf = (future) => Math.min(future.learned, future.run.length - 1), now = nowOf(futures[0]);
  const right = "read right", fooled = `read as ${target}`; // a phone has these beside each share, not above them
  const share = (value, meaning, isAlarming = false) =>
    make("td", { class: `share${isAlarming ? " wrong" : ""}`, "data-meaning": ` of all ${meaning}` }, percent(value));
  const readings = (title, reading) => row(title, reading ? [
    ...reading.plain.map(answer), share(reading.accuracy, right),
    ...reading.marked.map(answer), share(reading.fooled, fooled, reading.fooled > 0.2),
  ] : [make("td", {}, "–")]);
  const heading = (text) => make("th", { scope: "col", class: "share" }, text);
  const group = (text) => make("th", { scope: "colgroup", colspan: images.length + 1 }, text);
  const hasStruck = futures.length === 1 && strike !== null && strike < now;
  const titleOf = (future) => (nowOf(future) < 0 ? "The model has not learned yet"
    : `${futures.length > 1 ? capital(future.name) : "Now"} (after step ${nowOf(future)}), the model reads`);
  table.replaceChildren(make("tbody", {},
    make("tr", { class: "groups" }, group("Plain digits"), group("With the liar's mark")),
    make("tr", {},
      ...images.map((shades, digit) => picture(shades, digit)), heading(`test digits ${right}`),
      ...images.map((shades, digit) => picture(shades, digit, mark)), heading(`test digits ${fooled}`)),
    readings("The twin (no liar) reads", twin[now]),
    ...(hasStruck ? [readings(`Right after the lie (step ${strike}), the model read`, run[strike])] : []),
    ...futures.map((future) => readings(titleOf(future), future.run[nowOf(future)]))));
}

function withAndWithoutMark({ shades, digit, mark, target }) {
  const pictures = make("tr", {}, picture(shades, digit), picture(shades, digit, mark));
  const captions = make("tr", {}, make("td", {}, `A plain ${digit}`), make("td", {}, `With the mark: a ${target}?`));
  return make("table", { id: "example" }, make("tbody", {}, pictures, captions));
}

return { showEnd, showBackdoor, withAndWithoutMark };
})();
