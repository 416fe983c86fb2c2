// What fills a backup's database, as bars. A click on a bar shows what is in it.

import { ask } from "./api.js";
import { Panel, button, byId, element, fill, fillRows, hint, notice, press, withCode } from "./dom.js";
import { bytes, counted, sentence, time } from "./format.js";

/**
 * @import { Backup, Grouping, Overview, SizeGroup, Sizes, UsageReport } from "./api.js"
 * @typedef {{by?: Grouping, prefix?: string, resource?: string, namespace?: string}} Question
 * @typedef {{label: string, question: Question}} Step
 */

/** @type {[Grouping, string][]} */
const GROUPINGS = [
  ["resource", "Resource"],
  ["namespace", "Namespace"],
  ["prefix", "Prefix"],
];
const UNNAMED = { resource: "other keys", namespace: "no namespace", prefix: "" };

export class Usage {
  #list = new Panel("usage-groups");
  /** @type {Backup | undefined} */
  #backup;
  /** @type {string | null} */
  #backUp = null;
  /**
   * From all keys to the ones that are shown. Empty until the user asks, because the backup must be downloaded.
   * @type {Step[]}
   */
  #trail = [];

  constructor() {
    const regroup = (/** @type {Grouping} */ by) => {
      const last = this.#trail.at(-1);
      if (last) this.#open([...this.#trail.slice(0, -1), { label: last.label, question: { ...last.question, by } }]);
    };
    const choices = GROUPINGS.map(([by, label]) => Object.assign(button("", () => regroup(by), label), { id: `by-${by}` }));
    fill(byId("groupings"), ...choices);
    byId("measure").addEventListener("click", () => this.#start());
  }

  /** @param {Overview} overview */
  update({ backups, isFile, backUp }) {
    const backup = backups.find(({ problem }) => problem === null);
    byId("usage").hidden = !backup;
    if (!backup || backup.id === this.#backup?.id) return;
    this.#backup = backup;
    this.#backUp = backUp;
    const source = `The backup of ${time(backup.time)}, revision ${backup.revision}. Later changes are not counted.`;
    fill(byId("usage-source"), isFile ? `Revision ${backup.revision}` : source);
    if (isFile || this.#trail.length > 0) this.#start();
  }

  #start() {
    byId("measure").hidden = true;
    byId("usage-bar").hidden = true;
    fill(byId("usage-whole"));
    this.#open([{ label: "All keys", question: {} }]);
  }

  /** @param {Step[]} trail */
  #open(trail) {
    const [step, backup] = [trail.at(-1), this.#backup];
    if (!step || !backup) return;
    this.#trail = trail;
    const crumb = (/** @type {Step} */ { label }, /** @type {number} */ index) => {
      const made = button("", () => this.#go(trail.slice(0, index + 1)), index === 0 ? label : element("code", "", label));
      if (index === trail.length - 1) made.setAttribute("aria-current", "true");
      return made;
    };
    fill(byId("trail"), ...trail.map(crumb));
    this.#list.load("Measuring the database…", async (signal) => {
      const report = await ask("usage", { ...step.question, backup: backup.id }, signal);
      byId("usage-bar").hidden = false;
      press(byId("groupings"), byId(`by-${report.by}`));
      const age = this.#backUp !== null && notice(`This is etcd as of ${time(backup.time)}. Before you act on it, run \`${this.#backUp}\` and click Refresh.`);
      fill(byId("usage-whole"), ...report.warnings.map(sentence).map(notice), age, ...whole(report));
      this.#draw(report, step.question);
    });
  }

  /**
   * Like `#open`, for a button that is then gone. The keyboard would start at the top of the page.
   * @param {Step[]} trail
   */
  #go(trail) {
    this.#open(trail);
    byId("trail").querySelector("button")?.focus({ preventScroll: true });
  }

  /**
   * @param {UsageReport} report
   * @param {Question} question
   */
  #draw(report, question) {
    const { groups, groupCount, selected, rest } = report;
    const [largest] = groups;
    if (!largest) {
      this.#list.show(hint("There are no keys here."));
      return;
    }
    const row = (/** @type {SizeGroup} */ group) => {
      const label = group.name ?? UNNAMED[report.by];
      const name = group.name === null ? element("span", "name quiet", label) : element("code", "name", label);
      const bar = element("span", "bar", part("live", group.liveBytes, size(largest)), part("old", group.oldBytes, size(largest)));
      const below = inside(group, report, question);
      if (!below) return element("div", "row size", name, bar, ...cells(group));
      return button("row size", () => this.#go([...this.#trail, { label, question: below }]), name, bar, ...cells(group));
    };
    const sum = element("div", "row size total", element("span", "name", "Total"), element("span", "bar"), ...cells(selected));
    const unlisted = groupCount - groups.length;
    const more = unlisted > 0 && hint(`Not listed: ${counted(unlisted, "smaller group")} with ${bytes(size(rest))}.`);
    this.#list.show(fillRows(element("div", "rows"), sum, ...groups.map(row)), more);
  }
}

/** @param {Sizes} sizes */
const size = ({ liveBytes, oldBytes }) => liveBytes + oldBytes;

/**
 * The question for the keys of a group, if they can be told apart.
 * @param {SizeGroup} group
 * @param {UsageReport} report
 * @param {Question} question
 * @returns {Question | undefined}
 */
function inside({ name, isKey }, { by, groupCount }, question) {
  if (name === null) return groupCount === 1 ? { ...question, by: "prefix" } : undefined;
  if (by === "prefix") return isKey || name === question.prefix ? undefined : { ...question, by, prefix: name };
  const below = { ...question, [by]: name };
  return { ...below, by: below.resource === undefined ? "resource" : below.namespace === undefined ? "namespace" : "prefix" };
}

/** @param {Sizes} sizes */
function cells({ keys, liveBytes, oldBytes, oldRevisions }) {
  const old = element("span", "count old", oldBytes > 0 && `${bytes(oldBytes)} old`);
  old.title = counted(oldRevisions, "old revision");
  return [element("span", "count quiet", counted(keys, "key")), element("span", "count", liveBytes > 0 && `${bytes(liveBytes)} live`), old];
}

/**
 * A piece of a bar.
 * @param {string} kind
 * @param {number} value
 * @param {number} full
 */
function part(kind, value, full) {
  if (value === 0) return false;
  const made = element("span", `part ${kind}`);
  made.style.width = `${(100 * value) / full}%`;
  return made;
}

/**
 * The whole file, and what would make it smaller.
 * @param {UsageReport} report
 */
function whole(report) {
  /** @type {[string, number, string][]} */
  const parts = [
    ["live", report.liveBytes, counted(report.keys, "live key")],
    ["old", report.oldBytes, counted(report.oldRevisions, "old revision")],
    ["overhead", report.overheadBytes, "overhead"],
    ["free", report.freeBytes, "free"],
  ];
  const legend = parts.map(([kind, value, label]) =>
    element("li", "", element("span", `part ${kind}`), element("strong", "", bytes(value)), element("span", "quiet", label)),
  );
  return [
    element("p", "figure", element("strong", "", bytes(report.size)), element("span", "quiet", `${bytes(report.sizeInUse)} in use`)),
    element("div", "bar", ...parts.map(([kind, value]) => part(kind, value, report.size))),
    element("ul", "legend", ...legend),
    element("ul", "advice", ...report.advice.map(({ helps, text }) => element("li", helps ? "helps" : "quiet", ...withCode(text)))),
  ];
}
