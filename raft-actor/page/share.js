// The panel that saves, opens and shares runs.

import { html } from "./dom.js";
import { head } from "./fields.js";
import { copyLink, toFile, toLink } from "./link.js";

const OF_A_RUN =
  "The link holds everything that happened here, and opens at this moment. It is computed again where it is opened.";
const OF_REAL_NODES = "The file holds what the nodes have told. Every copy of this page can play it.";

/**
 * Fills `panel` when it opens. `open(file)` plays what was saved, and resolves to whether it can. `task()` names the
 * task of the tour that is shown, if any.
 */
export function createShare(panel, player, { open, task }) {
  panel.addEventListener("beforetoggle", async (event) => {
    if (event.newState !== "open") return;
    const run = player.run();
    // What real nodes have told is too long for a link.
    const fits = !run.recording;
    const address = html("input", { readonly: true, "aria-label": "Link", onfocus: () => address.select() });
    const copy = html("button", { class: "plain primary", onclick: () => copyFrom(address, copy) }, "Copy the link");
    const file = html("input", {
      type: "file",
      accept: ".json,.jsonl,application/json",
      class: "unseen",
      tabindex: "-1",
      onchange: async () => (await open(file.files[0])) && panel.hidePopover(),
    });
    panel.replaceChildren(
      head(panel, "Share", fits ? OF_A_RUN : OF_REAL_NODES),
      fits ? address : "",
      html(
        "div",
        { class: "actions-row" },
        fits && copy,
        html("button", { class: "plain", onclick: () => toFile(player.run(), player.now_us) }, "Save as a file"),
        html("button", { class: "plain", onclick: () => file.click() }, "Open a file"),
        file,
      ),
    );
    if (fits) address.value = await toLink(run, player.now_us, task());
  });
}

async function copyFrom(address, button) {
  // Without the right to write there, people copy it themselves.
  if (!(await copyLink(address.value, button))) address.select();
}
