// Numbers and times as text. Times are UTC, as on the command line.

export const MINUTE = 60;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

/** @param {number} value */
export const number = (value) => value.toLocaleString("en-US");

/** @param {number} value */
export const compact = (value) => value.toLocaleString("en-US", { notation: "compact" });

/**
 * @param {number} count
 * @param {string} noun
 */
export const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;

/** @param {number} second */
export const date = (second) => new Date(second * 1000).toISOString().slice(0, 10);

/** @param {number} second */
export const clock = (second) => new Date(second * 1000).toISOString().slice(11, 19);

/** @param {number} second */
export const time = (second) => `${date(second)} ${clock(second)}`;

/** @param {import("./api.js").Period} period */
export const period = ({ from, to }) => `${time(from)} – ${date(from) === date(to) ? clock(to) : time(to)}`;

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds >= 2 * DAY) return `${Math.round(seconds / DAY)} days`;
  if (seconds >= 2 * HOUR || seconds === HOUR) return `${Math.round(seconds / HOUR)} h`;
  if (seconds >= 2 * MINUTE || seconds === MINUTE) return `${Math.round(seconds / MINUTE)} min`;
  return `${seconds} s`;
}

/** @param {number} size */
export function bytes(size) {
  const units = ["KiB", "MiB", "GiB", "TiB"];
  const index = units.findLastIndex((_, index) => size >= 1024 ** (index + 1));
  const unit = units[index];
  return unit ? `${(size / 1024 ** (index + 1)).toFixed(1)} ${unit}` : counted(size, "byte");
}

/**
 * A message of the server as a sentence.
 * @param {string} message
 */
export const sentence = (message) => `${message.charAt(0).toUpperCase()}${message.slice(1)}.`;
