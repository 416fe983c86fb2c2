// The logged changes of one key.

import { ask } from "./api.js";
import { Panel, button, byId, element, fill, fillRows, hint, notice, press } from "./dom.js";
import { counted, sentence, time } from "./format.js";
import { Values } from "./values.js";

/** @import { Point, Version } from "./api.js" */

export class Versions {
  #list = new Panel("version-list");
  #values = new Values();
  #onVersion;

  /** @param {(key: string, version: Version, hasLater: boolean) => void} onVersion */
  constructor(onVersion) {
    this.#onVersion = onVersion;
    this.clear();
  }

  clear() {
    fill(byId("key-name"));
    this.#list.show(hint("Select a key to see its versions."));
    this.#values.clear();
  }

  /**
   * @param {string} key
   * @param {Point} around The change that is selected at first.
   * @param {boolean} hasHoles
   */
  show(key, around, hasHoles) {
    fill(byId("key-name"), key);
    this.#values.clear();
    byId("versions").scrollIntoView({ block: "nearest" });
    this.#list.load("Reading the log…", async (signal) => {
      const { versions, earlier, later, problems } = await ask("versions", { key, ...around }, signal);
      const rows = element("div", "rows");
      const listed = versions.map((version) => ({ version, row: this.#row(key, version, later > 0 || version !== versions.at(-1), rows) })).reverse();
      /** @type {(count: number, word: string, next: Version | undefined) => HTMLElement | false} */
      const more = (count, word, next) =>
        count > 0 && !!next && button("row more", () => this.show(key, { history: next.history, revision: next.revision }, hasHoles), counted(count, `${word} change`));
      const withRestores = listed.flatMap(({ version, row }, index) => {
        const isFirst = version.history !== (listed[index + 1]?.version ?? version).history;
        return [row, isFirst && element("div", "row more", "etcd was restored or replaced")];
      });
      const holes = hasHoles && hint("The log has holes, so a change may be missing here.");
      fillRows(rows, more(later, "later", versions.at(-1)), ...withRestores, more(earlier, "earlier", versions[0]));
      this.#list.show(...problems.map(sentence).map(notice), rows, holes);
      const chosen = listed.find(({ version }) => version.history === around.history && version.revision === around.revision);
      if (!chosen) return;
      chosen.row.click();
      rows.scrollTop = chosen.row.offsetTop - (rows.clientHeight - chosen.row.clientHeight) / 2;
    });
  }

  /**
   * @param {string} key
   * @param {Version} version
   * @param {boolean} hasLater
   * @param {HTMLElement} rows
   */
  #row(key, version, hasLater, rows) {
    const select = () => {
      press(rows, row);
      this.#values.show(key, version);
      this.#onVersion(key, version, hasLater);
    };
    const change = element("span", `change ${version.change}`, version.change);
    const row = button("row version", select, change, element("span", "", time(version.time)), element("span", "count quiet", `revision ${version.revision}`));
    return row;
  }
}
