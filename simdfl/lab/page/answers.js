// A student's guesses and answers. They are kept in the browser's storage, and never in the address: a link is for
// others. Where the browser refuses its storage, they ride in the tab's history, and so still outlast a reload.

const answers = (() => {
  const PREFIX = "simdfl.lab.", ANSWER = /^answer\.(\d+)\.(\d+)$/;
  let unsaved = { ...history.state };

  function withStorage(use) {
    try {
      return use(localStorage);
    } catch { // forbidden, or full
      return null;
    }
  }

  const read = (name) => unsaved[name] ?? withStorage((storage) => storage.getItem(PREFIX + name));

  function write(name, text) {
    withStorage((storage) => storage.setItem(PREFIX + name, text));
    delete unsaved[name];
    if (read(name) !== text) unsaved[name] = text;
  }

  function names() {
    const saved = withStorage(Object.keys)?.filter((key) => key.startsWith(PREFIX)) ?? [];
    return [...new Set([...saved.map((key) => key.slice(PREFIX.length)), ...Object.keys(unsaved)])];
  }

  const of = (lesson, seed) => read(`answer.${lesson}.${seed}`);
  const line = (lesson, seed) => of(lesson, seed) && `lesson ${lesson}, seed ${seed}: ${of(lesson, seed)}`;

  return {
    of,
    line, // to hand in, as `simdfl lab --mark` reads it
    give: (lesson, seed, text) => write(`answer.${lesson}.${seed}`, text),
    lines: () => names().map((name) => ANSWER.exec(name)).filter(Boolean)
      .sort((a, b) => a[1] - b[1] || a[2] - b[2]).map(([, lesson, seed]) => line(lesson, seed)),
    guessOf: (lesson, seed) => read(`guess.${lesson}.${seed}`),
    guess: (lesson, seed, text) => write(`guess.${lesson}.${seed}`, text),
    unsaved: () => unsaved,
    forget() {
      names().forEach((name) => withStorage((storage) => storage.removeItem(PREFIX + name)));
      unsaved = {};
    },
  };
})();
