// insideOf(root, bar, options) shows one view of a run's inside in `root`, and steps through it by the buttons in
// `bar` and by keys. A place in a view is a step, and a stage `at` in it. It keeps no state of its own: it asks for
// a place with `went({ step, at })` and for a choice with `chose(changes)`, and tells `moved(step, stage)` by names.
// A choice is a list of integers, which may come from a link.
//
// A view has
//   stages(step, data)            the names of a step's stages
//   draw(root, context)           context: { data, step, at, go(at), chosen, choose(changes) }
//   events(step, data)            optional: the stages in which something unusual happens
//   effect(key, data)             optional: the place at which a change of this setting shows, if not everywhere
//   hasOwnStages                  optional: it offers its stages itself, and they differ from step to step

const { make, draw, keepingFocus, isForElement, stepName, COUNTS } = simdfl;
const VIEWS = {};

function insideOf(root, bar, { went, chose, moved }) {
  const does = Object.fromEntries([...bar.querySelectorAll("[data-goes]")].map((one) => [one.dataset.goes, one]));
  let view = null, data = null, index = 0, at = 0, chosen = {};

  const stagesOf = (k) => view.stages(data.steps[k], data);
  const within = (value, count) => Math.min(count - 1, Math.max(0, value));

  function go(k, stage) {
    const next = within(k, data.steps.length);
    went({ step: data.steps[next].number, at: within(stage, stagesOf(next).length) });
  }

  function redraw() {
    const step = data.steps[index], body = make("div", { class: "body" });
    const stages = stagesOf(index).map((name, k) =>
      make("button", { type: "button", ...(k === at ? { "aria-current": "step" } : {}), onclick: () => go(index, k) }, name));
    const isEnded = data.outcome !== "completed", { scrollY: scrolled } = window;
    keepingFocus(root, () => {
      root.replaceChildren(
        ...(view.hasOwnStages ? [] : [make("nav", { class: "stages", "aria-label": "Stages" }, ...stages)]),
        ...(isEnded ? [make("p", { class: "ended" }, `This run was ${data.outcome}.`)] : []), body);
      view.draw(body, { data, step, at, go: (stage) => go(index, stage), chosen, choose: chose });
    });
    scrollTo(0, scrolled); // for a moment the page was shorter
    const name = stepName({ run: { steps: data.planned } }, step.number);
    Object.assign(does.slider, { min: 0, max: data.steps.length - 1, value: index });
    does.slider.setAttribute("aria-valuetext", name);
    does.event.hidden = !view.events;
    does.event.disabled = !nextEvent();
    moved(name, stagesOf(index)[at]);
  }

  function nextEvent() {
    const all = data.steps.flatMap((step, k) => (view.events?.(step, data) ?? []).map((stage) => [k, stage]));
    return all.find(([k, stage]) => k > index || (k === index && stage > at)) ?? all[0];
  }

  const toStep = (k) => go(k, view.hasOwnStages ? 0 : at);
  const moves = {
    "step-back": () => toStep(index - 1),
    "step-forward": () => toStep(index + 1),
    back: () => (at || !index ? go(index, at - 1) : go(index - 1, Infinity)),
    forward: () => (at + 1 < stagesOf(index).length || index + 1 === data.steps.length ? go(index, at + 1) : go(index + 1, 0)),
    event: () => nextEvent() && go(...nextEvent()),
  };
  const KEYS = { ArrowUp: "step-back", ArrowDown: "step-forward", ArrowLeft: "back", ArrowRight: "forward", PageUp: "back", PageDown: "forward", e: "event" };
  for (const [name, move] of Object.entries(moves)) does[name].addEventListener("click", () => data && move());
  does.slider.addEventListener("input", () => data && toStep(Number(does.slider.value)));
  addEventListener("keydown", (event) => {
    const move = KEYS[event.key] ?? KEYS[event.key.toLowerCase()];
    if (!data || !move || isForElement(event) || isTaken(event)) return;
    moves[move]();
    event.preventDefault();
  });
  addEventListener("resize", () => data && redraw());

  return {
    show(name, shown, place) {
      if (!shown.steps.length) {
        root.replaceChildren(make("p", { class: "waiting" }, `This run has no step to show: it was ${shown.outcome}.`));
        return;
      }
      const isSame = shown === data, before = JSON.stringify([index, at, chosen]);
      [view, data, chosen] = [VIEWS[name], shown, place.chosen];
      const found = data.steps.findIndex(({ number }) => number >= (place.step ?? 0));
      index = found < 0 ? data.steps.length - 1 : found;
      at = within(place.at, stagesOf(index).length);
      root.dataset.view = name;
      if (!isSame || JSON.stringify([index, at, chosen]) !== before) redraw();
    },
    clear() {
      data = null;
      delete root.dataset.view;
      root.replaceChildren();
    },
    effectOf: (key) => data && view.effect?.(key, data),
  };
}

function isTaken({ target, key }) {
  // Whether the focused element needs this key itself; a box does only if it can scroll that way.
  if (!key.startsWith("Arrow")) return false;
  const overflow = /Left|Right/.test(key) ? target.scrollWidth - target.clientWidth : target.scrollHeight - target.clientHeight;
  return target.matches("input") || (target.matches(".scrolls") && overflow > 1);
}

// ---- what all views draw with

const card = (name, ...children) => make("div", { class: `card ${name}` }, ...children);
const scrolling = (name, label, ...children) =>
  make("div", { class: `scrolls ${name}`, role: "group", "aria-label": label, tabindex: 0 }, ...children);
const paragraph = (...children) => make("p", {}, ...children);
const aside = (...children) => make("p", { class: "aside" }, ...children);
const plural = (count, word) => `${COUNTS.format(count)} ${word}${count === 1 ? "" : "s"}`;
const rounded = (value, digits = 3) => new Intl.NumberFormat("en", { maximumSignificantDigits: digits }).format(value);
const peersNamed = (peers) => `${peers.length === 1 ? "peer" : "peers"} ${new Intl.ListFormat("en-GB").format(peers.map(String))}`;
const isByzantine = ({ byzantine }, peer, { number }) => (byzantine[peer] ?? Infinity) <= Math.max(0, number);

function formula(text) {
  // Raise what follows ^ and lower what follows _: one sign, or a group in braces.
  return text.split(/([\^_](?:\{.*?\}|.))/).map((piece, k) =>
    (k % 2 ? make(piece[0] === "^" ? "sup" : "sub", {}, piece.slice(1).replace(/^\{|\}$/g, "")) : piece));
}

function table(name, heads, rows) {
  // A row is a list of cells, the first of which names it, or { cells, ...attributes }.
  const line = (row) => {
    const { cells: [first, ...rest], ...attributes } = Array.isArray(row) ? { cells: row } : row;
    return make("tr", attributes, make("th", { scope: "row" }, first), ...rest.map((cell) => make("td", {}, cell)));
  };
  const head = make("tr", {}, ...heads.map((text) => make("th", { scope: "col" }, text)));
  return make("table", { class: name }, make("thead", {}, head), make("tbody", {}, ...rows.map(line)));
}

function canvas(svg, label) {
  // Fit a drawing to its place; a unit grows with the page's letters.
  const box = svg.getBoundingClientRect(), scale = parseFloat(getComputedStyle(document.documentElement).fontSize) / 16;
  const width = box.width / scale || 640, height = box.height / scale || 400;
  svg.setAttribute("viewBox", `0 0 ${width} ${height}`);
  svg.setAttribute("role", "img");
  svg.setAttribute("aria-label", label);
  return { width, height };
}

const picture = (name) => draw(make("div"), "svg", { class: name });

function segments(legend, options, now, choose) {
  // One of a few values; `options` are pairs of value and name.
  return make("fieldset", { class: "segments" }, make("legend", {}, legend), ...options.map(([value, name]) =>
    make("button", { type: "button", "aria-pressed": `${value === now}`, onclick: () => choose(value) }, name)));
}
