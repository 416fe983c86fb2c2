// Compares two texts line by line.

/** @typedef {{kind: "same" | "removed" | "added", text: string}} Line */

/** The size of the table for the longest common subsequence. Beyond it, the differing part counts as replaced. */
const MOST_CELLS = 4_000_000;
/** Unchanged lines that stay on each side of a change. */
const CONTEXT = 3;

/**
 * @param {string | undefined} before `undefined` if there was no value.
 * @param {string | undefined} after
 * @returns {Line[]}
 */
export function diff(before, after) {
  const [old, now] = [before?.split("\n") ?? [], after?.split("\n") ?? []];
  if ([old, now].every((lines) => lines.length === 0 || (lines.length > 1 && lines.at(-1) === ""))) {
    old.pop();
    now.pop();
  }
  const shortest = Math.min(old.length, now.length);
  let [head, tail] = [0, 0];
  while (head < shortest && old[head] === now[head]) head++;
  while (head + tail < shortest && old.at(-1 - tail) === now.at(-1 - tail)) tail++;
  return [
    ...mark("same", old.slice(0, head)),
    ...align(old.slice(head, old.length - tail), now.slice(head, now.length - tail)),
    ...mark("same", old.slice(old.length - tail)),
  ];
}

/**
 * Puts each long row of unchanged lines into an array of its own.
 * @param {Line[]} lines
 */
export function fold(lines) {
  /** @type {(Line | Line[])[]} */
  const folded = [];
  for (const [index, line] of lines.entries()) {
    const around = lines.slice(Math.max(0, index - CONTEXT), index + CONTEXT + 1);
    const last = folded.at(-1);
    if (around.some(({ kind }) => kind !== "same")) folded.push(line);
    else if (Array.isArray(last)) last.push(line);
    else folded.push([line]);
  }
  return folded.flatMap((item) => (Array.isArray(item) && item.length < CONTEXT ? item : [item]));
}

/**
 * The lengths of the start and of the end that two lines have in common.
 * @param {string} one
 * @param {string} other
 * @returns {[number, number]}
 */
export function commonEnds(one, other) {
  // Whole words, which also keeps surrogate pairs together.
  const [a = [], b = []] = [one, other].map((text) => text.match(/[\p{L}\p{N}]+|[^]/gu) ?? []);
  const shortest = Math.min(a.length, b.length);
  let [head, tail] = [0, 0];
  while (head < shortest && a[head] === b[head]) head++;
  while (head + tail < shortest && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  return [a.slice(0, head).join("").length, a.slice(a.length - tail).join("").length];
}

/**
 * @param {Line["kind"]} kind
 * @param {string[]} texts
 */
const mark = (kind, texts) => texts.map((text) => ({ kind, text }));

/**
 * @param {string[]} old
 * @param {string[]} now
 * @returns {Line[]}
 */
function align(old, now) {
  if (old.length * now.length > MOST_CELLS) return [...mark("removed", old), ...mark("added", now)];
  const width = now.length + 1;
  const table = new Uint16Array((old.length + 1) * width);
  /** @type {(i: number, j: number) => number} The lines that old[i..] and now[j..] have in common. */
  const common = (i, j) => table[i * width + j] ?? 0;
  for (let i = old.length - 1; i >= 0; i--) {
    for (let j = now.length - 1; j >= 0; j--) {
      table[i * width + j] = old[i] === now[j] ? common(i + 1, j + 1) + 1 : Math.max(common(i + 1, j), common(i, j + 1));
    }
  }
  /** @type {Line[]} */
  const lines = [];
  let [i, j] = [0, 0];
  while (i < old.length && j < now.length) {
    const kind = old[i] === now[j] ? "same" : common(i + 1, j) >= common(i, j + 1) ? "removed" : "added";
    lines.push({ kind, text: (kind === "added" ? now[j] : old[i]) ?? "" });
    if (kind !== "added") i++;
    if (kind !== "removed") j++;
  }
  return [...lines, ...mark("removed", old.slice(i)), ...mark("added", now.slice(j))];
}
