// Asks a node what its events do not tell: whether it is ready, which alerts hold for it, and which nodes wait to be added.

import { alertsOf, alertsOfStatus } from "./alerts.js";
import { HOST_FIELDS } from "./follow.js";
import { createSeries, parseMetrics } from "./series.js";

/** How long a node may take to find out whether it is ready. A busy machine may exceed the default of the route. */
const READY_MS = 2500;
/** Maximum time for all requests of one check. */
const CHECK_MS = 8000;

/**
 * Returns a function that checks the node whose routes are at `base`. It resolves to `{event, status}`: the event `checked`
 * (docs/reference/EVENTS.md), and the node's status if that could be read. Readiness and alerts are those of the whole
 * host, and the status is that of `group`, unless that is null.
 */
export function createCheck(id, base, fetch, group) {
  // By the label of a group, as in `parseMetrics`.
  let series = new Map([[null, createSeries()]]);
  let has_history = false;
  const now = () => performance.now() / 1000;

  return async () => {
    const options = { signal: AbortSignal.timeout(CHECK_MS), cache: "no-store" };
    const ask = (path) => fetch(`${base}${path}`, options).catch(() => null);
    const read = (answer, as) => (answer?.ok ? answer[as]().catch(() => null) : null);
    // This may wait, so it comes first, and the other answers are fresh.
    const ready = await readinessOf(await ask(`../health/ready?timeout_ms=${READY_MS}`));
    if (!has_history) {
      const answer = await ask("metrics/history");
      series.get(null).seed((await read(answer, "json")) ?? {}, now());
      // Other applications have no such route.
      has_history = [200, 403, 404].includes(answer?.status) || (!answer && ready !== null);
    }
    const status = await read(await ask(group === null ? "status" : `status?group=${group}`), "json");
    const groups = parseMetrics((await read(await ask("metrics"), "text")) ?? "");
    const has_metrics = [...groups.values()].some((values) => values.size);
    series = new Map([...groups.keys()].map((key) => [key, series.get(key) ?? createSeries()]));
    const alerts = [...groups].flatMap(([key, values]) => alertsOf(id, series.get(key), values, now()));
    const distinct = [...new Map(alerts.map((alert) => [String(alert), alert])).values()];
    const event = {
      ...Object.fromEntries(HOST_FIELDS.map((field) => [field, status?.[field]])),
      event: "checked",
      node: id,
      is_complete: Boolean(status && has_metrics),
      alerts: has_metrics ? distinct : alertsOfStatus(status ?? {}),
      ready,
      free_bytes: [...groups.values()].flatMap((values) => values.get("raft_disk_free_bytes") ?? [])[0] ?? null,
    };
    return { event, status };
  };
}

/** True, or the `{error, detail}` of a node that is not ready, or null if the answer is not that of a node. */
async function readinessOf(answer) {
  const body = await answer?.json().catch(() => null);
  if (answer?.ok) return true;
  return answer?.status === 503 && body?.error ? { error: body.error, detail: body.detail } : null;
}
