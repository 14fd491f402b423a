// The glossary: its words are underlined in the texts, and a click explains them.

const WORDS = new Map([...document.querySelectorAll("[data-word]")].map((one) => [one.dataset.word, one]));
const ANY_WORD = new RegExp(`\\b(${[...WORDS.keys()].join("|")})(?:s\\b|\\b)`, "gi");

function underline(element) {
  // The words of the glossary, each where it stands first; a click explains it.
  const texts = [...element.childNodes].filter((node) => node.nodeType === Node.TEXT_NODE), seen = new Set();
  for (const node of element.querySelector(".word") ? [] : texts) {
    const pieces = [];
    let end = 0;
    for (const { 0: text, 1: word, index } of node.data.matchAll(ANY_WORD)) {
      const name = word.toLowerCase();
      if (seen.has(name)) continue;
      seen.add(name);
      pieces.push(node.data.slice(end, index), make("span", { role: "button", class: "word", tabindex: -1,
        title: WORDS.get(name).nextSibling.textContent, onclick: () => explain(name) }, text));
      end = index + text.length;
    }
    if (end) node.replaceWith(...pieces, node.data.slice(end));
  }
}

function explain(name) {
  WORDS.forEach((one, word) => one.classList.toggle("found", word === name));
  showDialog("glossary");
  WORDS.get(name)?.scrollIntoView({ block: "center" });
}
