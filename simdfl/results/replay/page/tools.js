// Making elements, and words for numbers.

const COUNTS = new Intl.NumberFormat("en");

function make(tag, attributes = {}, ...children) {
  // Make an element; SVG's come from `draw`.
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else element.setAttribute(name, value);
  }
  element.append(...children);
  return element;
}

function draw(parent, tag, attributes = {}, text = "") {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  if (text !== "") element.textContent = text;
  parent.append(element);
  return element;
}

function typeset(text) {
  // Raise and lower what is written in small letters: these are hard to read from the last row.
  const small = "ᵗ⁺⁻⁰¹²³⁴⁵⁶⁷⁸⁹", large = "t+-0123456789";
  const plain = (piece) => [...piece].map((sign) => large[small.indexOf(sign)]).join("");
  return text.split(/([ᵗ⁺⁻⁰¹²³⁴⁵⁶⁷⁸⁹]+|ᵢ)/).map((piece, k) => {
    if (k % 2 === 0) return piece;
    return piece === "ᵢ" ? make("sub", {}, "i") : make("sup", {}, plain(piece));
  });
}

function keepingFocus(root, change) {
  // Draw something anew; the control that had the focus has it afterwards too. It is known by its name, or its rank.
  const focused = document.activeElement, controls = () => [...root.querySelectorAll("button, select")];
  const name = ["id", "data-rule", "data-turn", "data-view"].find((one) => focused?.hasAttribute(one));
  const wasInside = root.contains(focused), rank = root === document.body ? -1 : controls().indexOf(focused);
  change();
  if (!wasInside || document.activeElement !== document.body) return;
  const again = name ? root.querySelector(`${focused.localName}[${name}="${CSS.escape(focused.getAttribute(name))}"]`) : controls()[rank];
  again?.focus({ preventScroll: true });
}

let isPointedAt = false; // whether the focus is where a click has left it
addEventListener("pointerdown", () => { isPointedAt = true; }, true);
addEventListener("keydown", ({ key }) => { isPointedAt &&= key !== "Tab"; }, true);

function isForElement({ target, key, ctrlKey, metaKey, altKey }) {
  // Whether a key is not the page's. The space bar presses a button only if the Tab key has led there, and
  // pressing it would change something.
  if (ctrlKey || metaKey || altKey || document.querySelector("dialog[open]")) return true;
  if (target.matches("select, textarea, [type=text], [type=number]")) return true;
  const isIdle = isPointedAt || target.matches("[aria-pressed=true], [aria-current]");
  return key === " " && target.matches("button, [type=checkbox]") && !isIdle;
}

function addressKeeper() {
  // Writes the address, in place or as a new entry of the history. Browsers allow only about three changes a second
  // in the long run, so after a burst the newest one waits for its turn.
  const PAUSE_MS = 350, BURST_MS = 7000;
  let timer = 0, free = 0, waiting = null;
  const forget = () => {
    clearTimeout(timer);
    waiting = null;
  };
  function flush() {
    if (waiting) history.replaceState(waiting.entry, "", waiting.hash);
    forget();
  }
  function write(hash, { isNew = false, entry = null } = {}) {
    if (isNew && hash !== (waiting?.hash ?? location.hash)) {
      flush();
      history.pushState(entry, "", hash);
      return;
    }
    const wasWaiting = waiting !== null;
    waiting = { hash, entry };
    if (wasWaiting) return;
    free = Math.max(free, Date.now() - BURST_MS) + PAUSE_MS;
    if (free <= Date.now()) flush();
    else timer = setTimeout(flush, free - Date.now());
  }
  addEventListener("popstate", forget); // what waits belongs to the entry that was left
  return { write };
}

const capital = (text) => text && text[0].toUpperCase() + text.slice(1);

const percent = (share) => `${(100 * share).toFixed(0)} %`;

function sizeOf(element) {
  // In pixels; a usual size for what is not on the screen.
  const { width, height } = element.getBoundingClientRect();
  return width && height ? { width, height } : { width: 640, height: 400 };
}

function fitText(element, room, least = 10) {
  // Keep an SVG's text within a width: first by smaller letters, then by a cut, which is marked.
  const whole = element.textContent, length = element.getComputedTextLength();
  if (length <= room) return element;
  const size = parseFloat(getComputedStyle(element).fontSize);
  element.style.fontSize = `${Math.max(least, Math.floor((size * room) / length))}px`;
  for (let kept = whole.length - 1; kept > 0 && element.getComputedTextLength() > room; kept -= 1) {
    element.textContent = `${whole.slice(0, kept)}…`;
  }
  return element;
}

function keepWithin(element, from, to) {
  // Move an SVG's text sideways until it stands between two places.
  const { x, width } = element.getBBox(), shift = Math.max(0, from - x) - Math.max(0, x + width - to);
  if (width && shift) element.setAttribute("x", Number(element.getAttribute("x")) + shift);
}

const distance = (a, b) => Math.hypot(a.x - b.x, a.y - b.y);

function followTheme() {
  // Light or dark, as the system is, until somebody decides; returns what switches.
  const system = matchMedia("(prefers-color-scheme: dark)"), { dataset } = document.documentElement;
  let isChosen = false;
  const follow = () => { if (!isChosen) dataset.theme = system.matches ? "dark" : "light"; };
  system.addEventListener("change", follow);
  follow();
  return () => {
    isChosen = true;
    dataset.theme = dataset.theme === "dark" ? "light" : "dark";
  };
}
