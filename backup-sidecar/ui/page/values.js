// What one change did to a key's value. No value is fetched until the user asks for those of this key.

import { ask } from "./api.js";
import { commonEnds, diff, fold } from "./diff.js";
import { Panel, button, element, hint, notice } from "./dom.js";
import { bytes, counted } from "./format.js";

/**
 * @import { Value, Version } from "./api.js"
 * @import { Line } from "./diff.js"
 */

/** The characters that stay on each side of a fold within a line. */
const CONTEXT = 60;

export class Values {
  #panel = new Panel("values");
  #isRevealed = false;

  clear() {
    this.#isRevealed = false;
    this.#panel.show();
  }

  /**
   * @param {string} key
   * @param {Version} version
   */
  show(key, version) {
    /** @type {(text: string) => HTMLElement} */
    const bar = (text) => {
      const toggle = () => {
        this.#isRevealed = !this.#isRevealed;
        this.show(key, version);
      };
      return element("div", "value-bar", element("span", "quiet", text), button("", toggle, this.#isRevealed ? "Hide values" : "Show values"));
    };
    if (!this.#isRevealed) {
      this.#panel.show(bar("Values are hidden, because they may be secrets."));
      return;
    }
    this.#panel.load("Reading the values. An old one needs a backup to be downloaded…", async (signal) => {
      const at = (/** @type {number} */ revision) => ask("value", { key, history: version.history, revision }, signal);
      const [before, after] = await Promise.all([
        version.change === "created" ? null : at(version.before),
        version.change === "deleted" ? null : at(version.revision),
      ]);
      const size = (/** @type {Value | null} */ value) => (value ? bytes(value.size) : "none");
      this.#panel.show(bar(`Before: ${size(before)}. After: ${size(after)}.`), ...compare(before, after));
      const change = this.#panel.element.querySelector("mark") ?? this.#panel.element.querySelector(".removed, .added");
      const box = change?.closest(".diff");
      if (change && box) box.scrollTop = change.getBoundingClientRect().top - box.getBoundingClientRect().top - box.clientHeight / 3;
    });
  }
}

/**
 * @param {Value | null} before
 * @param {Value | null} after
 */
function compare(before, after) {
  const isSame = before?.sha256 === after?.sha256;
  const lines = diff(before?.text, after?.text);
  const looksSame = before?.text === after?.text;
  const shown = element("div", "diff");
  shown.tabIndex = 0;
  const items = looksSame ? lines : fold(lines);
  for (const [index, item] of items.entries()) {
    shown.append(Array.isArray(item) ? folded(item) : line(item, counterpart(items, index)));
  }
  return [
    [before, after].some((value) => value?.isCut) && notice("Only the first MiB is shown. Use `get` for the whole value."),
    looksSame && (isSame ? hint("The value stayed the same.") : notice("The values differ, but not in the text that is shown. Use `get` for their bytes.")),
    shown,
  ];
}

/**
 * The line that replaces this one, or that this one replaces, if just one line changed here.
 * @param {(Line | Line[])[]} items
 * @param {number} index
 */
function counterpart(items, index) {
  const at = (/** @type {number} */ place) => {
    const item = items[place];
    return Array.isArray(item) ? undefined : item;
  };
  const first = at(index)?.kind === "added" ? index - 1 : index;
  const [previous, removed, added, next] = [-1, 0, 1, 2].map((offset) => at(first + offset));
  const isPair = previous?.kind !== "removed" && removed?.kind === "removed" && added?.kind === "added" && next?.kind !== "added";
  if (!isPair) return undefined;
  return first === index ? added : removed;
}

/**
 * @param {Line} shown
 * @param {Line} [other]
 */
function line({ kind, text }, other) {
  if (!other) return element("div", `line ${kind}`, text);
  const [head, tail] = commonEnds(text, other.text);
  const end = text.length - tail;
  return element("div", `line ${kind}`, ...shortened(text.slice(0, head)), element("mark", "", text.slice(head, end)), ...shortened(text.slice(end)));
}

/**
 * Folds the middle of an unchanged part, so that the old and the new text of a long line are in view together.
 * @param {string} text
 */
function shortened(text) {
  const letters = Array.from(text);
  if (letters.length <= 3 * CONTEXT) return [text];
  const made = button("quiet", () => made.replaceWith(letters.slice(CONTEXT, -CONTEXT).join("")), "…");
  return [letters.slice(0, CONTEXT).join(""), made, letters.slice(-CONTEXT).join("")];
}

/** @param {Line[]} lines */
function folded(lines) {
  const unfold = () => made.replaceWith(element("div", "line same", lines.map(({ text }) => text).join("\n")));
  const made = button("line folded", unfold, counted(lines.length, "unchanged line"));
  return made;
}
