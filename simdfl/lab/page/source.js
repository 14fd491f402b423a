// Where runs come from: the lab's server, which computes any, or the page itself, which carries some.

const NAME = [...crypto.getRandomValues(new Uint8Array(10))].map((byte) => byte.toString(36).padStart(2, "0")).join("");
let runs = null; // those that a page without a server carries, by their rules

const nameOf = (settings) => Object.entries(LAB.settings).filter(([key, usual]) => settings[key] !== usual)
  .map(([key]) => `${key}=${settings[key]}`).join("&");
const carries = (settings) => !runs || nameOf(settings) in runs;
const carriedTurns = (settings) => runs[nameOf({ ...settings, exercise: 0 })]?.futures ?? {};
const canTurn = (turn, settings = page.rules) => !runs || turnName(turn) in carriedTurns(settings);

function nearest(wanted, ...keys) {
  // These rules, or else of those that the page carries the most similar ones with this view, seed and these keys.
  if (carries(wanted)) return wanted;
  const read = (name) => ({ ...LAB.settings, ...Object.fromEntries([...new URLSearchParams(name)].map(([key, value]) => [key, typed(key, value)])) });
  const distance = (other) => Object.keys(wanted).filter((key) => other[key] !== wanted[key]).length;
  return Object.keys(runs).map(read).filter((other) => ["exercise", "view", "seed", ...keys].every((key) => other[key] === wanted[key]))
    .sort((a, b) => distance(a) - distance(b))[0];
}

function unpack(text) {
  const bytes = Uint8Array.from(atob(text), (sign) => sign.charCodeAt(0));
  return new Response(new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"))).json();
}

function* carried({ turns: [turn] = [], ...settings }) {
  const run = runs[nameOf(settings)], future = turn ? run?.futures[turnName(turn)] : run && [run.lines[0], run.lines.length];
  if (!future) {
    yield [{ sorry: "This page does not carry that run. The command simdfl lab opens a lab that computes every run." }];
    return;
  }
  const [head, same, ...rest] = future;
  yield [head, ...run.lines.slice(1, same), ...rest].map((line) => JSON.parse(line));
}

async function* computed(settings, signal) {
  const body = JSON.stringify({ page: NAME, settings });
  const response = await fetch(`${location.pathname.replace(/\/$/, "")}/run`, { method: "POST", body, signal });
  const reader = response.body.getReader(), decoder = new TextDecoder();
  for (let rest = "", isOver = false; !isOver;) {
    const { value, done } = await reader.read();
    isOver = done;
    const lines = (rest + (value ? decoder.decode(value, { stream: true }) : "")).split("\n");
    rest = lines.pop();
    yield lines.map((line) => JSON.parse(line));
  }
}

function request(settings) {
  // Ask for a run or a view. What is returned fills as the answer comes, and the page is drawn each time.
  const asking = new AbortController();
  const asked = { key: JSON.stringify(settings), lines: [], place: 0, failure: "", stop: () => asking.abort() };
  const portions = runs ? carried(settings) : computed(settings, asking.signal);
  const brokeOff = () => ({ value: [{ sorry: "The lab does not answer. Is it still running?" }] });
  (async () => {
    while (!asked.failure) {
      const { value, done } = await Promise.resolve(portions.next()).catch(brokeOff);
      if (done || asking.signal.aborted) return;
      for (const line of value) {
        asked.place = line.place ?? 0;
        if (line.replaced) asked.failure = "The lab has dropped this run from its queue.";
        else if (line.sorry) asked.failure = line.sorry;
        else if (!("place" in line)) asked.lines.push(line);
      }
      render();
    }
  })();
  return asked;
}

const partOf = (asked, name) => asked?.lines.find((line) => name in line)?.[name];
