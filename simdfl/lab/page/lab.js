// The lab: `render` draws the whole page from its state, and the buttons around the stage change that state.

const time = controls(document.body, {
  went: ({ step, phase }) => move({ step, phase }),
  looked: (show) => move({ show }),
  moved: () => document.querySelectorAll(".player :is(.text, .why)").forEach(underline),
});
const inside = insideOf(byId("inside"), byId("inside-controls"), {
  went: ({ step, at }) => move({ step, at, phase: step === state.step ? state.phase : null }),
  chose: (changes) => move({ chosen: { ...state.chosen, ...changes } }),
  moved(step, stage) {
    document.querySelector(".place").textContent = step;
    document.querySelector("[data-does=news]").textContent = `${step}: ${stage}`;
  },
});
const drawn = new Map(); // by part of the page, what it was drawn from
let viewed = null; // the request for a view

function redraw(part, from, drawPart) {
  // Draw a part anew only if it would differ: a menu that is open stays so while the run plays.
  const key = JSON.stringify(from);
  if (drawn.get(part) === key) return;
  drawn.set(part, key);
  drawPart();
}

function render() {
  const { settings, named, lesson, asks, turn, hidden } = state;
  keepingFocus(document.body, () => {
    document.body.classList.toggle("inside", Boolean(page.view));
    redraw("rules", [settings, named, lesson, asks, turn, hidden], () => [drawRules, drawTabs].forEach((drawPart) => drawPart()));
    redraw("lesson", [lesson, settings.exercise, studentsSeed(), hidden, answers.lines().length], drawLesson);
    drawHandIn();
    askForView();
    drawFutures();
    drawQuestion();
    drawResult();
    drawNotice();
    drawView(); // last, as it fits its pictures to the room that is left
  });
}

function askForView() {
  const wanted = page.view && { ...page.rules, turns: state.turn && canTurn(state.turn) ? [state.turn] : [] };
  if (JSON.stringify(wanted) === (viewed?.key ?? "null")) return;
  viewed?.stop();
  viewed = wanted && request(wanted);
  inside.clear();
  document.querySelectorAll(".place, [data-does=news]").forEach((told) => told.replaceChildren());
  if (viewed) byId("inside").append(waiting());
}

function drawView() {
  const data = partOf(viewed, "view");
  if (viewed?.failure) inside.clear();
  else if (data) inside.show(page.rules.view, data, state);
}

function drawNotice() {
  const requests = viewed ? [viewed] : futures.map(({ asked }) => asked);
  const ahead = Math.max(...requests.map(({ place }) => place)) - 1;
  // The second future tells in its own place why it cannot begin.
  const failed = viewed?.failure ? viewed : futures.find(({ asked, player: shown }, k) => asked.failure && (!k || shown))?.asked;
  const text = [
    unknown.length && `This link asks for what the lab does not know: ${unknown.join(", ")}.`,
    ...standInsInWords(),
    ahead > 0 && `${ahead} ${ahead === 1 ? "run is" : "runs are"} waiting before yours.`,
    failed && failureInWords(failed),
  ].filter(Boolean).join(" ");
  const again = failed && !runs ? [" ", make("button", { type: "button", class: "plain", onclick: askAgain }, "Try again")] : [];
  redraw("notice", text, () => byId("notice").replaceChildren(...(text ? [text, ...again] : [])));
}

function askAgain() {
  dropFutures(0);
  viewed = null;
  render();
}

// ---- what a student takes away

function drawHandIn() {
  const line = answers.line(state.lesson, studentsSeed()) ?? "";
  byId("hand-in").hidden = !line;
  redraw("hand-in", line, () => {
    byId("line").textContent = line;
    byId("copy-line").textContent = "Copy";
  });
}

async function copy(element) {
  // Select a text, copy it, and return what to say. Over plain HTTP, as in a shared lab, only the older way exists.
  if (element.select) element.select();
  else getSelection().selectAllChildren(element);
  const isCopied = await navigator.clipboard?.writeText(element.value ?? element.textContent).then(() => true, () => false);
  return isCopied || document.execCommand("copy") ? "Copied" : "Press Ctrl+C or ⌘C";
}

function showDialog(id) {
  time.play(false);
  byId(id).showModal();
}

function showAnswers() {
  Object.assign(byId("lines"), { value: answers.lines().join("\n"), rows: answers.lines().length + 1 });
  byId("copy-lines").textContent = "Copy";
  showDialog("handed-in");
}

const link = () => (LAB.link || location.href.split("#")[0]) + addressOf(state);

const CLICKS = {
  async copy() {
    byId("address").value = link();
    byId("copied").textContent = "";
    showDialog("link");
    byId("copied").textContent = `${await copy(byId("address"))}.`;
  },
  "copy-line": async ({ target }) => { target.textContent = await copy(byId("line")); },
  "copy-lines": async ({ target }) => { target.textContent = await copy(byId("lines")); },
  forget() {
    if (!confirm("Delete all guesses and answers from this browser?")) return;
    answers.forget();
    byId("handed-in").close();
    move(isLesson(state.settings.exercise) ? { asks: true, ...BEGINNING, step: null } : {});
  },
  words: () => explain(""),
  invite: () => showDialog("invitation"),
  skip: () => (state.asks ? solve() : begin()),
  change: ({ target }) => target.setAttribute("aria-expanded", `${target.getAttribute("aria-expanded") !== "true"}`),
};
for (const [id, click] of Object.entries(CLICKS)) byId(id)?.addEventListener("click", click);

function start() {
  addEventListener("keydown", (event) => { // at a lesson's question, playing begins the run
    if (!page.isQuestion || event.key !== " " || isForElement(event)) return;
    event.preventDefault();
    event.stopImmediatePropagation();
    begin();
  }, true);
  addEventListener("hashchange", (event) => open(new URL(event.newURL).hash));
  addEventListener("storage", () => move({})); // an answer in another tab
  addEventListener("beforeprint", () => { byId("sheet").textContent = link(); });
  open(location.hash);
}

if (byId("runs")) unpack(byId("runs").textContent).then((all) => { runs = all; start(); });
else start();
