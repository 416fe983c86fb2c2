// The questions that the server answers. Times are seconds since 1970. Keys come with the escapes of the command line.

/**
 * @typedef {{history: string, revision: number}} Point
 * @typedef {{from: number, to: number}} Period Without `to` itself.
 * @typedef {{time: number, passed: boolean}} Drill
 * @typedef {{id: string, time: number, revision: number, size: number, reason: string, problem: string | null, drills: Drill[]}} Backup
 * @typedef {Period & {kind: "missing" | "damaged" | "stopped", revisions: [number, number] | null}} Gap
 * @typedef {{writes: number, deletes: number, first: Point | null, last: Point | null}} Tally
 * @typedef {Tally & {path: string, name: string, isKey: boolean}} KeyGroup
 * @typedef {Point & {change: "created" | "changed" | "deleted", time: number, before: number}} Version
 * @typedef {{text: string, isCut: boolean, size: number, sha256: string}} Value
 */

/**
 * @typedef {object} Overview
 * @property {{namespace: string, name: string} | null} cluster
 * @property {string} store
 * @property {boolean} isPlugin
 * @property {boolean} isInstallation Whether the plugin serves an installation of the chart etcd-backup, and not a Cluster.
 * @property {boolean} isFile Whether `store` is a snapshot file, which is then the only backup.
 * @property {string | null} backUp The command that takes a backup.
 * @property {string | null} follow The command that writes the change log, unless that is a setting.
 * @property {number} now
 * @property {[number, number] | null} logged The first and the last second of the change log.
 * @property {number} grain The seconds that are counted together.
 * @property {number[]} restores
 * @property {Backup[]} backups Newest first.
 * @property {string[]} warnings
 */

/**
 * @typedef {object} Activity
 * @property {number[]} writes
 * @property {number[]} deletes
 * @property {number[]} uncounted Revisions that the server has not read yet.
 * @property {Gap[]} gaps
 * @property {number} counted
 * @property {number} total
 * @property {string | null} problem Why the server has stopped reading.
 */

/**
 * @typedef {"resource" | "namespace" | "prefix"} Grouping
 * @typedef {{keys: number, liveBytes: number, oldRevisions: number, oldBytes: number}} Sizes
 * @typedef {Sizes & {name: string | null, isKey: boolean}} SizeGroup
 * @typedef {Sizes & {size: number, sizeInUse: number, freeBytes: number, overheadBytes: number}} Totals
 * @typedef {{by: Grouping, selected: Sizes, groups: SizeGroup[], groupCount: number, rest: Sizes}} SizeGroups
 * @typedef {Totals & SizeGroups & {advice: {helps: boolean, text: string}[], warnings: string[]}} UsageReport
 */

/**
 * @typedef {object} Answers
 * @property {Overview} overview
 * @property {Activity} activity
 * @property {{total: Tally, isComplete: boolean, groups: KeyGroup[], leased: string[], problems: string[]}} keys
 * @property {(Period & {prefix: string}) | null} burst
 * @property {{versions: Version[], earlier: number, later: number, problems: string[]}} versions
 * @property {Value | null} value
 * @property {UsageReport} usage
 * @property {{object: string | null, putBack: string | null, restore: string}} commands
 */

/**
 * @template {keyof Answers} Question
 * @param {Question} question
 * @param {Record<string, string | number | boolean>} parameters
 * @param {AbortSignal} signal
 * @returns {Promise<Answers[Question]>}
 */
export async function ask(question, parameters, signal) {
  const query = new URLSearchParams(Object.entries(parameters).map(([name, value]) => [name, String(value)]));
  const response = await fetch(`api/${question}?${query.toString()}`, { signal }).catch(() => {
    throw new Error("the server does not answer; start it again and open its new address");
  });
  if (!response.ok) throw new Error((await response.text()).trim() || response.statusText);
  /** @type {unknown} */
  const answer = await response.json();
  signal.throwIfAborted();
  return /** @type {Answers[Question]} */ (answer);
}
