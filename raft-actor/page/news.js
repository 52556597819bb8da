// What is said aloud: important events for screen readers, and why an action was refused for everybody.

/** A screen reader gets no more than one sentence in this time. */
const PAUSE_MS = 2500;
const NOTICE_MS = 6000;

/** `news` is a polite live region, `notice` an alert that is also seen. */
export function createNews(news, notice) {
  let next = null;
  let silent_until = 0;
  let hiding = null;

  /** Keeps the latest sentence until it is its turn. `sentence()` returns its text. */
  function tell(sentence) {
    if (next === null) setTimeout(say, Math.max(0, silent_until - performance.now()));
    next = sentence;
  }

  function say() {
    news.textContent = next();
    next = null;
    silent_until = performance.now() + PAUSE_MS;
  }

  function refuse(sentence, ms = NOTICE_MS) {
    notice.textContent = sentence;
    notice.hidden = false;
    clearTimeout(hiding);
    if (ms < Infinity)
      hiding = setTimeout(() => {
        notice.hidden = true;
      }, ms);
  }

  return { tell, refuse, clear: () => (notice.hidden = true) };
}
