// The form that takes the place of the dashboard while the nodes deny this page access, and the button that signs in and out.

import { set, setText } from "./dom.js";
import { sentence } from "./names.js";
import { isPrivate, proxyPorts } from "./token.js";

/**
 * Fills `form`. `on.signIn(text, base)` resolves to why the node at `base` has not taken a token, or to null. `on.signOut()`
 * forgets the token.
 */
export function createSignIn({ form, button }, on) {
  const part = (name) => form.querySelector(`[data-part=${name}]`);
  const field = form.querySelector("input");
  let state = null;
  // Whether the user has opened the form although some nodes can be read.
  let is_asked_for = false;
  // Why the last token that was entered has failed.
  let mistake = null;

  button.addEventListener("click", () => {
    if (state.has_token) return on.signOut();
    is_asked_for = true;
    draw();
  });
  part("cancel").addEventListener("click", () => {
    is_asked_for = false;
    draw();
  });
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    set(part("submit"), "disabled", true);
    mistake = null;
    draw();
    mistake = await on.signIn(field.value, state.denial.base);
    set(part("submit"), "disabled", false);
    draw();
    if (!mistake) return;
    field.focus();
    field.select();
  });

  function draw() {
    const { denial, is_locked_out, has_token } = state ?? {};
    is_asked_for &&= Boolean(denial);
    const is_open = Boolean(is_locked_out || is_asked_for);
    const was_open = !form.hidden;
    form.hidden = !is_open;
    set(document.body, "data-sign-in", is_open);
    button.hidden = !has_token && (is_open || !denial);
    setText(button.querySelector("span"), has_token ? "Sign out" : "Sign in");
    set(button, "title", button.textContent);
    if (!is_open) {
      field.value = "";
      mistake = null;
      return;
    }
    const { title, reason, problem, takes_token } = wordsOf(denial, has_token);
    const told = mistake ?? problem;
    setText(part("title"), title);
    setText(part("reason"), reason);
    setText(part("problem"), told ? sentence(told) : "");
    // The node's words say where to find a token.
    setText(part("detail"), sentence(denial.detail));
    part("more").hidden = Boolean(told);
    part("entry").hidden = part("action").hidden = !takes_token;
    part("other-way").hidden = Boolean(proxyPorts);
    part("cancel").hidden = is_locked_out;
    set(field, "aria-invalid", mistake && "true");
    if (!was_open) field.focus();
  }

  return {
    /**
     * Draws `{denial, is_locked_out, has_token}`, or nothing for null. `denial` is that of a node, as `{base, detail}`, and
     * `is_locked_out` says that no other node can be read.
     */
    update(next) {
      state = next;
      draw();
    },
  };
}

/** What the form says of a denial, and whether it `takes_token`. */
function wordsOf({ base, detail }, has_token) {
  const { host } = new URL(base, location.href);
  if (proxyPorts && has_token) return { title: "No access", reason: "This page cannot read the cluster.", problem: detail };
  if (proxyPorts) return { title: "Sign in", reason: "Paste the link that raftctl page has printed.", takes_token: true };
  if (!isPrivate(base))
    return { title: "No access", reason: `${host} asks for a credential, but a token would travel there in clear text.` };
  if (!has_token) return { title: "Sign in", reason: `${host} asks for a token.`, takes_token: true };
  return { title: "Sign in again", reason: `${host} has refused your token.`, problem: detail, takes_token: true };
}
