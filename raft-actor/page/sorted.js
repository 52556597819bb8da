// Searches lists that are in the order of time.

/** How many of `items` have an `at_us` that is not later than `us`. */
export function countThrough(items, us) {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (items[middle].at_us <= us) low = middle + 1;
    else high = middle;
  }
  return low;
}
