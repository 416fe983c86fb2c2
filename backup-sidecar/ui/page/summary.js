// The facts in the page's header, and the list of backups.

import { button, byId, element, fill, fillRows, notice } from "./dom.js";
import { MINUTE, bytes, clock, duration, number, sentence, time } from "./format.js";

/** @import { Backup, Overview } from "./api.js" */

/** An active log is written at least once a minute. */
const LONGEST_PAUSE = 2 * MINUTE;

/** @type {ReturnType<typeof setInterval> | undefined} */
let aging;

/**
 * Returns the notices for the top of the page.
 * @param {Overview} overview
 * @param {(backup: Backup) => void} onBackup
 */
export function summarize(overview, onBackup) {
  const { cluster, logged, backups, warnings } = overview;
  fill(byId("store"), `Read from ${overview.store}.`);
  if (overview.isFile) {
    fill(byId("cluster"), overview.store);
    document.title = `${overview.store} · etcd history`;
    byId("refresh").hidden = true;
    return warnings.map(sentence).map(notice);
  }
  if (cluster) {
    // `_` is the namespace outside Kubernetes.
    fill(byId("cluster"), cluster.namespace !== "_" && element("span", "quiet", `${cluster.namespace} / `), cluster.name);
    document.title = `${cluster.name} · etcd history`;
  }
  const loaded = Date.now();
  const showFacts = () => fill(byId("facts"), ...(cluster ? facts(overview, Math.floor((Date.now() - loaded) / 1000)) : []));
  showFacts();
  clearInterval(aging);
  aging = setInterval(showFacts, 1000);
  byId("backups").hidden = backups.length === 0;
  if (!logged) byId("backups").setAttribute("open", "");
  fill(byId("backup-count"), number(backups.length));
  fill(byId("backup-list"), fillRows(element("div", "rows"), ...backups.map((backup) => row(backup, onBackup))));

  const setting = overview.isInstallation ? "the chart's value changeLog.enabled" : "spec.backup.changeLog";
  const advice = overview.follow === null ? `set \`${setting}\`` : `keep \`${overview.follow}\` running, with \`--endpoints\` if etcd runs elsewhere`;
  const noLog = `This cluster has no change log, so only its backups are shown. To record every change, ${advice}. Then click Refresh.`;
  const start = overview.follow === null ? `run \`${overview.backUp ?? ""}\`` : advice;
  const next = cluster ? !logged && warnings.length === 0 && noLog : `If this is the right store, ${start}. That takes a backup. Then click Refresh.`;
  return [...warnings.map(sentence), ...(next ? [next] : [])].map(notice);
}

/**
 * @param {Overview} overview
 * @param {number} elapsed The seconds since it was loaded.
 */
function facts({ logged, backups, now, isInstallation }, elapsed) {
  const ago = (/** @type {number} */ second) => `${duration(Math.max(now + elapsed - second, 0))} ago`;
  /** @type {(name: string, value: string, isBad?: boolean) => HTMLElement} */
  const fact = (name, value, isBad) => element("div", "", element("dt", "", name), element("dd", isBad ? "bad" : "", value));
  const good = backups.find(({ problem }) => problem === null);
  const [drill] = backups.flatMap(({ drills }) => drills).sort((one, other) => other.time - one.time);
  const always = [
    logged ? fact("Changes up to", `${clock(logged[1])}, ${ago(logged[1])}`, now - logged[1] > LONGEST_PAUSE) : fact("Log", "none"),
    fact("Last backup", good ? ago(good.time) : "none usable", !good),
  ];
  // The chart's drills leave no record in the store.
  if (isInstallation) return always;
  return [...always, fact("Last drill", drill ? `${drill.passed ? "passed" : "failed"} ${ago(drill.time)}` : "none", drill?.passed === false)];
}

/**
 * @param {Backup} backup
 * @param {(backup: Backup) => void} onBackup
 */
function row(backup, onBackup) {
  const [drill] = [...backup.drills].sort((one, other) => other.time - one.time);
  const state = backup.problem ?? (drill ? `drill ${drill.passed ? "passed" : "failed"}` : backup.reason);
  const tone = backup.problem !== null || drill?.passed === false ? "bad" : drill ? "good" : "quiet";
  return button(
    "row backup",
    () => onBackup(backup),
    element("span", "", time(backup.time)),
    element("span", `state ${tone}`, state),
    element("span", "count quiet", `revision ${backup.revision}`),
    element("span", "count quiet", bytes(backup.size)),
  );
}
