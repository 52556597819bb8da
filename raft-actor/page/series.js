// The metrics of one node over time, and the few functions of Prometheus that the alerts apply to them.

/** How far the alerts look back, in seconds. */
const AGE_MAX = 6 * 3600;
/** Maximum number of changes of one metric. With more, only the last one of each minute is kept, besides the latest ones. */
const CHANGES = { max: 600, kept: 100 };
/** A trend is not predicted from a shorter time, because a single large file would decide it. */
const TREND_MIN = 1800;

/**
 * The values in the text of `GET /raft/metrics`, by group, and then by name and by the labels other than the node's:
 * `raft_role{role="leader"}`. Those without a group are under null.
 */
export function parseMetrics(text) {
  const groups = new Map([[null, new Map()]]);
  for (const [, name, labels = "", value] of text.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)) {
    const all = labels.match(/\w+="(?:[^"\\]|\\.)*"/g) ?? [];
    const own = all.filter((label) => !/^(cluster|node|group)=/.test(label));
    const group = all.find((label) => label.startsWith("group=")) ?? null;
    if (!groups.has(group)) groups.set(group, new Map());
    groups.get(group).set(own.length ? `${name}{${own}}` : name, Number(value));
  }
  return groups;
}

/** Remembers metrics. All times are seconds. */
export function createSeries() {
  // By name: each value, and when it began, as `[time, value]`.
  const past = new Map();

  /** Takes over what a node remembers: the answer to `GET /raft/metrics/history`. */
  function seed(history, now) {
    for (const [name, changes] of Object.entries(history)) {
      const dated = changes.map(([age, value]) => [now - age, value]);
      past.set(name, dated);
    }
  }

  /**
   * Adds the present values, and returns `m` for the rules of the alerts. `m(name)` is the value of a metric, or the largest
   * one if it has labels. What is not known is NaN, so that every comparison with it is false.
   */
  function take(values, now) {
    for (const [name, value] of values) past.set(name, withValue(past.get(name) ?? [], now, value));
    const keysOf = (name) => [...values.keys()].filter((key) => key === name || key.startsWith(`${name}{`));
    const largest = (name, of) => (keysOf(name).length ? Math.max(...keysOf(name).map(of)) : NaN);
    const valueAt = (key, time) => past.get(key).findLast(([since]) => since <= time)?.[1] ?? NaN;
    const steps = (key, seconds) =>
      past.get(key).flatMap(([since, to], at, all) => (at && since > now - seconds ? [[all[at - 1][1], to]] : []));
    // A counter that falls has begun anew with its process.
    const growth = (sum, [from, to]) => sum + (to < from ? to : to - from);
    return Object.assign((name) => largest(name, (key) => values.get(key)), {
      /** The values of the label `peer` that a metric has. */
      peers: (name) => keysOf(name).map((key) => Number(/peer="(\d+)"/.exec(key)?.[1])),
      ofPeer: (name, id) => values.get(`${name}{peer="${id}"}`) ?? NaN,
      ago: (name, seconds) => largest(name, (key) => valueAt(key, now - seconds)),
      changes: (name, seconds) => largest(name, (key) => steps(key, seconds).length),
      increase: (name, seconds) => largest(name, (key) => steps(key, seconds).reduce(growth, 0)),
      /** The value after `ahead` seconds, if it goes on as in the last `seconds`. */
      predict: (name, seconds, ahead) =>
        largest(name, (key) => trend((age) => valueAt(key, now - age), seconds, ahead)),
    });
  }

  return { seed, take };
}

function withValue(changes, now, value) {
  if (changes.at(-1)?.[1] !== value) changes.push([now, value]);
  if (changes.length <= CHANGES.max) return changes;
  const minute = (at) => Math.floor(changes[at][0] / 60);
  return changes.filter(
    ([since], at) => at >= changes.length - CHANGES.kept || (now - since <= AGE_MAX && minute(at) !== minute(at + 1)),
  );
}

/** Fits a line by least squares to one value of each minute, and returns where it is `ahead` seconds from now. */
function trend(valueAgo, seconds, ahead) {
  const ages = Array.from({ length: seconds / 60 + 1 }, (_, minutes) => 60 * minutes);
  const points = ages.map((age) => [-age, valueAgo(age)]).filter(([, value]) => !Number.isNaN(value));
  if (60 * points.length <= TREND_MIN) return NaN;
  const mean = (of) => points.reduce((sum, point) => sum + of(point), 0) / points.length;
  const [time, value] = [mean(([x]) => x), mean(([, y]) => y)];
  const slope = mean(([x, y]) => (x - time) * (y - value)) / mean(([x]) => (x - time) ** 2);
  return value + slope * (ahead - time);
}
