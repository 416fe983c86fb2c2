// The keys that changed in a period, one level of prefixes at a time.

import { ask } from "./api.js";
import { Panel, button, byId, element, fill, hint, notice, press } from "./dom.js";
import { counted, number, period, sentence } from "./format.js";

/**
 * @import { Answers, KeyGroup, Period, Point } from "./api.js"
 * @typedef {{prefix: string, onlyDeletes: boolean, first: Point}} Below The first of the changes below a prefix.
 */

export class Keys {
  #list = new Panel("key-list");
  #input = /** @type {HTMLInputElement} */ (byId("prefix"));
  /** @type {Period} */
  #period = { from: 0, to: 0 };
  /** @type {string[]} */
  #gaps = [];
  #prefix = "";
  #onlyDeletes = false;
  #onPrefix;
  #onKey;

  /**
   * @param {(below: Below | undefined) => void} onPrefix Gets `undefined` while nothing is known to have changed.
   * @param {(key: string, first: Point) => void} onKey
   */
  constructor(onPrefix, onKey) {
    this.#onPrefix = onPrefix;
    this.#onKey = onKey;
    this.#list.show(hint("Click a bar, or drag across the chart."));
    byId("all-changes").addEventListener("click", () => this.#open(this.#prefix, false));
    byId("only-deletes").addEventListener("click", () => this.#open(this.#prefix, true));
    byId("up").addEventListener("click", () => this.#open(this.#prefix.replace(/[^/]*\/?$/, ""), this.#onlyDeletes));
    byId("prefix-form").addEventListener("submit", (event) => {
      event.preventDefault();
      this.#open(this.#input.value, this.#onlyDeletes);
    });
  }

  /**
   * Starts at the longest prefix that all changes have in common.
   * @param {Period} selected
   * @param {boolean} onlyDeletes
   * @param {string[]} gaps
   */
  show(selected, onlyDeletes, gaps) {
    [this.#period, this.#gaps] = [selected, gaps];
    fill(byId("range"), period(selected));
    byId("kinds").hidden = byId("prefix-form").hidden = false;
    this.#open("", onlyDeletes, true);
  }

  /**
   * @param {string} prefix
   * @param {boolean} onlyDeletes
   */
  #open(prefix, onlyDeletes, descends = false) {
    [this.#prefix, this.#input.value, this.#onlyDeletes] = [prefix, prefix, onlyDeletes];
    byId("up").toggleAttribute("disabled", prefix === "");
    press(byId("kinds"), byId(onlyDeletes ? "only-deletes" : "all-changes"));
    this.#onPrefix(undefined);
    this.#list.load("Reading the log…", async (signal) => {
      const found = await ask("keys", { ...this.#period, prefix, deleted: onlyDeletes }, signal);
      const [only, other] = found.groups;
      if (descends && only && !only.isKey && !other) {
        this.#open(only.path, onlyDeletes);
        return;
      }
      this.#draw(found);
      if (found.total.first) this.#onPrefix({ prefix, onlyDeletes, first: found.total.first });
    });
  }

  /** @param {Answers["keys"]} found */
  #draw({ total, groups, problems }) {
    const notices = [...this.#gaps, ...problems.map(sentence)].map(notice);
    if (!total.first) {
      this.#list.show(...notices, hint(`The log has no ${this.#onlyDeletes ? "deletes" : "changes"} here.`));
      return;
    }
    const size = (/** @type {{writes: number, deletes: number}} */ tally) => tally.writes + tally.deletes;
    const rows = element("div", "rows");
    const row = (/** @type {KeyGroup} */ group) => {
      const open = () => {
        if (group.isKey && group.first) {
          press(rows, made);
          this.#onKey(group.path, group.first);
        } else {
          this.#open(group.path, this.#onlyDeletes);
          // The row is gone, and the keyboard would start at the top of the page.
          byId("up").focus({ preventScroll: true });
        }
      };
      const name = element("code", "", group.name || group.path, !group.isKey && element("span", "quiet", "…"));
      const made = button(`row ${group.isKey ? "key" : "prefix"}`, open, name, ...this.#counts(group));
      return made;
    };
    fill(rows, ...groups.map(row));
    const unlisted = size(total) - groups.reduce((sum, group) => sum + size(group), 0);
    const advice = groups.length > 0 ? "Type a longer prefix to find them." : "Their keys are too long for this page; use `history --prefix`.";
    const sum = element("div", "row total", element("span", "", "Total"), ...this.#counts(total));
    this.#list.show(...notices, sum, rows, unlisted > 0 && hint(`Not listed: ${counted(unlisted, "change")}. ${advice}`));
  }

  /** @param {{writes: number, deletes: number}} tally */
  #counts({ writes, deletes }) {
    return [
      !this.#onlyDeletes && element("span", "count writes", writes > 0 && `${number(writes)} written`),
      element("span", "count deletes", deletes > 0 && `${number(deletes)} deleted`),
    ];
  }
}
