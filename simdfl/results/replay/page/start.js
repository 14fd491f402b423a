// Shows the runs that this page carries, each as the lines of its replay. The address names the moment, as
// #step=3&phase=court, unless the page stands in a notebook's frame, which has none.

const address = simdfl.addressKeeper();
const page = simdfl.controls(document.body, {
  went({ step, phase }) {
    if (!location.href.startsWith("about:")) address.write(`#step=${step === simdfl.SETUP ? "setup" : step}&phase=${phase}`);
  },
});

function followAddress() {
  const asked = new URLSearchParams(location.hash.slice(1)), step = asked.get("step") ?? "";
  page.show({ step: /^\d+$/.test(step) ? Number(step) : simdfl.SETUP, phase: asked.get("phase") });
}

for (const text of document.querySelectorAll("script.run")) {
  let player = null;
  for (const line of text.textContent.trim().split("\n")) {
    const { run, end, ...part } = JSON.parse(line);
    if (run) {
      const root = document.createElement("section");
      document.querySelector("#players").append(root);
      player = simdfl.player(root, run);
    } else if (end) player.finish(end);
    else player.extend(part);
  }
  page.add(player);
}
followAddress();
addEventListener("hashchange", followAddress);
