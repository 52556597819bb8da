// Parts of the panels that open from the bar.

import { html, set } from "./dom.js";

/** Opens `panel` below the button that names it. */
export function placeBelow(panel) {
  const button = document.querySelector(`[popovertarget="${panel.id}"]`);
  panel.addEventListener("beforetoggle", (event) => {
    if (event.newState !== "open") return;
    const { left, bottom } = button.getBoundingClientRect();
    const width = parseFloat(getComputedStyle(panel).width) || 330;
    panel.style.setProperty("--left", `${Math.max(8, Math.min(left, innerWidth - width - 8))}px`);
    panel.style.setProperty("--top", `${bottom + 6}px`);
  });
}

/** A heading with a close button, which phones need. */
export function head(panel, title, note) {
  return html(
    "div",
    { class: "head" },
    html("h2", {}, title),
    html("button", { class: "close", "aria-label": "Close", onclick: () => panel.hidePopover() }, "×"),
    note && html("p", {}, note),
  );
}

/** The round numbers from `min` to `max`: 1, 1.5, 2, 3, 5, 7, 10, 15, ... */
export function roundNumbers(min, max) {
  const numbers = [];
  for (let unit = 10 ** Math.floor(Math.log10(min)); unit <= max; unit *= 10) {
    numbers.push(...[1, 1.5, 2, 3, 5, 7].map((digit) => digit * unit));
  }
  return numbers.filter((number) => number >= min && number <= max && Number.isInteger(number));
}

/** A slider over `stops`, with its value in words. When it is let go, it goes back unless `change(value)` returns success. */
export function slider({ label, stops, value, show, change }) {
  const all = [...new Set([...stops, value])].sort((a, b) => a - b);
  const output = html("output");
  const input = html("input", { type: "range", min: 0, max: all.length - 1, value: all.indexOf(value) });
  const say = () => {
    output.textContent = show(all[input.value]);
    set(input, "aria-valuetext", output.textContent);
  };
  say();
  input.addEventListener("input", say);
  input.addEventListener("change", () => {
    if (change(all[input.value])) value = all[input.value];
    input.value = all.indexOf(value);
    say();
  });
  return html("label", { class: "slider" }, html("span", {}, label), input, output);
}

/** One of a few, as buttons side by side. */
export function segments({ label, options, value, change }) {
  const buttons = options.map(([key, text]) =>
    html(
      "button",
      {
        type: "button",
        "aria-pressed": String(key === value),
        onclick: () => {
          for (const button of buttons) set(button, "aria-pressed", String(button.key === key));
          change(key);
        },
      },
      text,
    ),
  );
  buttons.forEach((button, at) => {
    button.key = options[at][0];
  });
  return html(
    "div",
    { class: "segments", role: "group", "aria-label": label },
    html("span", {}, label),
    html("div", {}, buttons),
  );
}
