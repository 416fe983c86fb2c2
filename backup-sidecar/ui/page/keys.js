// The keys that changed in a period, one level of prefixes at a time.

import { ask } from "./api.js";
import { Panel, button, byId, element, fill, fillRows, hint, notice, press } from "./dom.js";
import { counted, number, period, sentence } from "./format.js";

/**
 * @import { Answers, KeyGroup, Period, Point } from "./api.js"
 * @typedef {{prefix: string, onlyDeletes: boolean, first: Point, last: Point, isComplete: boolean}} Listed The changes below a prefix.
 * @typedef {{period: Period, gaps: string[], prefix: string, onlyDeletes: boolean, key?: string}} Selected
 */

/** The rows of a new list. Each click on "Show more" multiplies them. */
const [ROWS, MORE] = [200, 5];

/** What was selected before the page was reloaded. */
export function remembered() {
  /** @type {unknown} */
  const selected = JSON.parse(sessionStorage.getItem(location.pathname) ?? "null");
  return /** @type {Selected | null} */ (selected);
}

export class Keys {
  list = new Panel("key-list");
  #input = /** @type {HTMLInputElement} */ (byId("prefix"));
  /** @type {Selected} */
  #selected = { period: { from: 0, to: 0 }, gaps: [], prefix: "", onlyDeletes: false };
  #onList;
  #onKey;

  /**
   * @param {(listed: Listed | undefined) => void} onList Gets `undefined` while nothing is known to have changed.
   * @param {(key: string, last: Point) => void} onKey
   */
  constructor(onList, onKey) {
    this.#onList = onList;
    this.#onKey = onKey;
    this.list.show(hint("Click a bar, or drag across the chart."));
    byId("all-changes").addEventListener("click", () => this.#change({ onlyDeletes: false }));
    byId("only-deletes").addEventListener("click", () => this.#change({ onlyDeletes: true }));
    byId("up").addEventListener("click", () => {
      this.list.element.focus({ preventScroll: true });
      this.#change({ prefix: this.#selected.prefix.replace(/[^/]*\/?$/, "") });
    });
    byId("prefix-form").addEventListener("submit", (event) => {
      event.preventDefault();
      this.#change({ prefix: this.#input.value });
    });
  }

  /**
   * Starts at the longest prefix that all changes have in common.
   * @param {Period} period
   * @param {boolean} onlyDeletes
   * @param {string[]} gaps
   * @param {string} prefix
   */
  show(period, onlyDeletes, gaps, prefix) {
    this.open({ period, gaps, prefix, onlyDeletes }, ROWS, true);
  }

  /** @param {Selected} selected */
  open(selected, limit = ROWS, descends = false) {
    const { prefix, onlyDeletes } = selected;
    this.#remember(selected);
    this.#input.value = prefix;
    fill(byId("range"), period(selected.period));
    byId("kinds").hidden = byId("prefix-form").hidden = false;
    byId("up").toggleAttribute("disabled", prefix === "");
    press(byId("kinds"), byId(onlyDeletes ? "only-deletes" : "all-changes"));
    this.#onList(undefined);
    this.list.load("Reading the log…", async (signal) => {
      const found = await ask("keys", { ...selected.period, prefix, deleted: onlyDeletes, limit }, signal);
      const [only, other] = found.groups;
      if (descends && only && !only.isKey && !other) {
        this.#change({ prefix: only.path });
        return;
      }
      const { first, last } = found.total;
      if (first && last) this.#onList({ prefix, onlyDeletes, first, last, isComplete: found.isComplete });
      this.#draw(found, limit);
    });
  }

  /** @param {Partial<Selected>} changed */
  #change(changed) {
    const { period, gaps, prefix, onlyDeletes } = this.#selected;
    this.open({ period, gaps, prefix, onlyDeletes, ...changed });
  }

  /** @param {Selected} selected */
  #remember(selected) {
    this.#selected = selected;
    sessionStorage.setItem(location.pathname, JSON.stringify(selected));
  }

  /**
   * @param {Answers["keys"]} found
   * @param {number} limit
   */
  #draw({ total, groups, leased, problems }, limit) {
    const notices = [...this.#selected.gaps, ...problems.map(sentence)].map(notice);
    if (!total.first) {
      this.list.show(...notices, hint(`The log has no ${this.#selected.onlyDeletes ? "deletes" : "changes"} here.`));
      return;
    }
    const size = (/** @type {{writes: number, deletes: number}} */ tally) => tally.writes + tally.deletes;
    const [rows, hasLease] = [element("div", "rows"), new Set(leased)];
    const row = (/** @type {KeyGroup} */ group) => {
      const open = () => {
        if (!group.isKey || !group.last) {
          this.#change({ prefix: group.path });
          return;
        }
        press(rows, made);
        this.#remember({ ...this.#selected, key: group.path });
        this.#onKey(group.path, group.last);
      };
      const name = element("code", "", group.name || group.path, !group.isKey && element("span", "quiet", "…"));
      const lease = group.isKey && hasLease.has(group.path) && element("span", "lease quiet", "leased");
      const made = button(`row ${group.isKey ? "key" : "prefix"}`, open, name, lease, ...this.#counts(group));
      return made;
    };
    const listed = groups.map(row);
    const unlisted = size(total) - groups.reduce((sum, group) => sum + size(group), 0);
    const showMore = () => this.open(this.#selected, limit * MORE);
    const more =
      groups.length === limit
        ? button("row more", showMore, `Show more (${counted(unlisted, "change")})`)
        : hint(`Not listed: ${counted(unlisted, "change")}. Their keys are too long for this page; use \`history --prefix\`.`);
    const sum = element("div", "row total", element("span", "", "Total"), ...this.#counts(total));
    this.list.show(...notices, sum, fillRows(rows, ...listed), unlisted > 0 && more);
    if (limit > ROWS) listed[limit / MORE]?.focus();
    listed[groups.findIndex(({ isKey, path }) => isKey && path === this.#selected.key)]?.click();
  }

  /** @param {{writes: number, deletes: number}} tally */
  #counts({ writes, deletes }) {
    return [
      !this.#selected.onlyDeletes && element("span", "count writes", writes > 0 && `${number(writes)} written`),
      element("span", "count deletes", deletes > 0 && `${number(deletes)} deleted`),
    ];
  }
}
