// The two charts, with backups, drills and holes on the same time axis, and the selection of a period.

import { ask } from "./api.js";
import { Chart, end, gridFor } from "./chart.js";
import { Panel, button, byId, element, fill, notice, press } from "./dom.js";
import { DAY, HOUR, MINUTE, clock, counted, duration, period, sentence, time } from "./format.js";

/**
 * @import { Activity, Backup, Gap, Overview, Period } from "./api.js"
 * @import { Grid } from "./chart.js"
 */

/** While the server reads the log. */
const POLL_MS = 200;
/** A click this close to a taller bar of deletes means that bar. */
const SNAP_PIXELS = 10;

export class Timeline {
  #charts = { writes: new Chart("writes", false), deletes: new Chart("deletes", true) };
  #progress = new Panel("progress");
  #overview;
  #list;
  #onSelect;
  #onBackup;
  /** @type {Period} */
  #view = { from: 0, to: 1 };
  /** @type {Grid} */
  #grid = { from: 0, width: 1, buckets: 1 };
  /** @type {Activity | undefined} */
  #activity;
  /** @type {Period | undefined} */
  #selected;
  /** The first seconds of the bars at which the selection began and ends. */
  #ends = { anchor: 0, moving: 0 };
  #onlyDeletes = false;

  /**
   * @param {Overview} overview
   * @param {(period: Period, onlyDeletes: boolean, gaps: string[], prefix: string) => void} onSelect
   * @param {(backup: Backup) => void} onBackup
   * @param {Panel} list Where the selected changes are shown.
   */
  constructor(overview, onSelect, onBackup, list) {
    this.#list = list;
    this.#overview = overview;
    this.#onSelect = onSelect;
    this.#onBackup = onBackup;
    this.#listen();
    this.#offerPeriods();
  }

  /** Whether some revisions cannot be read. */
  get hasHoles() {
    return this.#activity?.gaps.some((gap) => gap.revisions !== null) ?? false;
  }

  /** @param {Overview} overview */
  update(overview) {
    this.#overview = overview;
    this.#offerPeriods();
  }

  /** @param {Period} selected */
  mark(selected) {
    this.#selected = selected;
    this.#ends = { anchor: selected.from, moving: selected.to - 1 };
    this.#drawSelection();
  }

  #offerPeriods() {
    const { logged, backups } = this.#overview;
    const [first, last] = logged ?? [0, 0];
    const to = Math.max(last, backups[0]?.time ?? 0) + 1;
    const lengths = [10 * MINUTE, HOUR, 6 * HOUR, 7 * DAY].filter((length) => length < to - first);
    /** @type {(name: string, from: number) => HTMLButtonElement} */
    const choice = (name, from) => {
      const made = button("", () => this.#show({ from, to }, made), name);
      return made;
    };
    const all = choice("All", Math.min(first, to - 30));
    fill(byId("periods"), ...lengths.map((length) => choice(duration(length), to - length)), all);
    all.click();
  }

  /**
   * @param {Period} view
   * @param {Element | null} choice
   */
  #show(view, choice) {
    this.#view = view;
    press(byId("periods"), choice);
    this.#load();
  }

  #load() {
    const grid = gridFor(this.#view, byId("shades").clientWidth, this.#overview.grain);
    this.#progress.load("", async (signal) => {
      for (;;) {
        const activity = await ask("activity", grid, signal);
        [this.#grid, this.#activity] = [grid, activity];
        this.#draw(activity);
        if (activity.problem !== null) {
          this.#progress.show(notice(`The gray bars were not read, so their deletes are not shown. ${sentence(activity.problem)}`));
          return;
        }
        if (activity.counted === activity.total) break;
        fill(this.#progress.element, `Reading the log: ${Math.floor((100 * activity.counted) / activity.total)}%. Gray bars are estimates.`);
        await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      }
      this.#progress.show(`${counted(this.#activity.total, "revision")} in the log`);
    });
  }

  /** @param {Activity} activity */
  #draw({ writes, deletes, uncounted, gaps }) {
    const grid = this.#grid;
    this.#charts.writes.draw(grid, writes, uncounted);
    this.#charts.deletes.draw(grid, deletes, []);
    for (const unit of document.querySelectorAll(".series h3 span")) fill(unit, `per ${duration(grid.width)}`);

    const { backups, restores } = this.#overview;
    const isInView = (/** @type {{time: number}} */ { time }) => grid.from <= time && time <= end(grid);
    const shades = gaps.map((gap) => this.#place(element("div", `gap ${gap.kind}`), gap));
    const lines = restores.map((time) => ({ time })).filter(isInView);
    fill(byId("shades"), ...shades, ...lines.map(({ time }) => this.#place(element("div", "restore"), { from: time, to: time })));
    /** @type {(kind: string, second: number, title: string, backup: Backup) => HTMLElement} */
    const mark = (kind, second, title, backup) => {
      // The list of backups has the same for the keyboard.
      const made = Object.assign(button(`mark ${kind}`, () => this.#onBackup(backup)), { title, tabIndex: -1 });
      made.style.left = `${this.#percent(second)}%`;
      return made;
    };
    const backupMark = (/** @type {Backup} */ backup) => {
      const title = `Backup at ${time(backup.time)}, revision ${backup.revision}${backup.problem === null ? "" : `: ${backup.problem}`}`;
      return mark(backup.problem === null ? "backup" : "failed", backup.time, title, backup);
    };
    const drillMarks = (/** @type {Backup} */ backup) =>
      backup.drills.filter(isInView).map((drill) => {
        const result = drill.passed ? "passed" : "failed";
        return mark(result, drill.time, `Drill ${result} at ${time(drill.time)}`, backup);
      });
    fill(byId("backup-marks"), ...backups.filter(isInView).map(backupMark));
    fill(byId("drill-marks"), ...backups.flatMap(drillMarks));
    const restored = (/** @type {number} */ second) => `${time(second)}: etcd was restored or replaced, which may have undone earlier changes.`;
    fill(byId("gaps"), ...gaps.map((gap) => element("li", gap.kind, describe(gap))), ...restores.map((it) => element("li", "restored", restored(it))));

    const most = Math.max(...deletes);
    byId("largest").hidden = most === 0;
    fill(byId("largest"), `Most deletes, at ${clock(grid.from + deletes.indexOf(most) * grid.width).slice(0, grid.width < MINUTE ? 8 : 5)}`);
    this.#drawSelection();
  }

  #drawSelection() {
    const selected = this.#selected;
    byId("zoom").toggleAttribute("disabled", !selected);
    if (selected) this.#place(byId("selection"), selected);
  }

  /**
   * @param {HTMLElement} shape
   * @param {Period} period
   */
  #place(shape, { from, to }) {
    shape.hidden = to < this.#grid.from || from > end(this.#grid);
    shape.style.left = `${this.#percent(from)}%`;
    shape.style.width = `${this.#percent(to) - this.#percent(from)}%`;
    return shape;
  }

  /** @param {number} second */
  #percent(second) {
    return clamp((100 * (second - this.#grid.from)) / (end(this.#grid) - this.#grid.from), 0, 100);
  }

  /**
   * @param {number} first
   * @param {number} last
   */
  #periodOf(first, last) {
    const { from, width } = this.#grid;
    return { from: from + Math.min(first, last) * width, to: from + (Math.max(first, last) + 1) * width };
  }

  /**
   * @param {number} anchor
   * @param {number} moving
   */
  #select(anchor, moving) {
    const { from, width } = this.#grid;
    this.#ends = { anchor: from + anchor * width, moving: from + moving * width };
    this.#selected = this.#periodOf(anchor, moving);
    this.#drawSelection();
  }

  #announce(prefix = "") {
    const selected = this.#selected;
    if (!selected) return;
    const gaps = this.#activity?.gaps.filter(({ from, to }) => from < selected.to && selected.from <= to) ?? [];
    this.#onSelect(selected, this.#onlyDeletes, gaps.map(describe), prefix);
  }

  /** @param {number} x */
  #barAt(x) {
    const { left, width } = byId("shades").getBoundingClientRect();
    return clamp(Math.floor(((x - left) / width) * this.#grid.buckets), 0, this.#grid.buckets - 1);
  }

  /** @param {PointerEvent} event */
  #meantBar(event) {
    const [bar, deletes] = [this.#barAt(event.clientX), this.#activity?.deletes ?? []];
    if (!isOnDeletes(event)) return bar;
    const first = this.#barAt(event.clientX - SNAP_PIXELS);
    const near = deletes.slice(first, this.#barAt(event.clientX + SNAP_PIXELS) + 1);
    const tallest = Math.max(...near);
    return tallest > 2 * (deletes[bar] ?? 0) ? first + near.indexOf(tallest) : bar;
  }

  /** @param {number} bar */
  #point(bar) {
    const [shown, tooltip, activity] = [this.#periodOf(bar, bar), byId("tooltip"), this.#activity];
    if (!activity) return;
    this.#place(byId("pointer"), shown);
    const counts = `${counted(activity.writes[bar] ?? 0, "write")}, ${counted(activity.deletes[bar] ?? 0, "delete")}`;
    fill(tooltip, element("div", "quiet", period(shown)), activity.uncounted[bar] ? "Not read yet" : counts);
    const isLeft = bar < this.#grid.buckets / 2;
    tooltip.style.left = isLeft ? `${this.#percent(shown.to)}%` : "";
    tooltip.style.right = isLeft ? "" : `${100 - this.#percent(shown.from)}%`;
    tooltip.hidden = false;
  }

  #listen() {
    const plot = byId("plot");
    let pressedAt = 0;
    plot.addEventListener("pointerdown", (event) => {
      if (event.button !== 0 || !this.#activity) return;
      plot.setPointerCapture(event.pointerId);
      [pressedAt, this.#onlyDeletes] = [event.clientX, isOnDeletes(event)];
    });
    plot.addEventListener("pointermove", (event) => {
      const isDragging = plot.hasPointerCapture(event.pointerId);
      if (isDragging) this.#place(byId("selection"), this.#periodOf(this.#barAt(pressedAt), this.#barAt(event.clientX)));
      if (event.pointerType === "mouse") this.#point(isDragging ? this.#barAt(event.clientX) : this.#meantBar(event));
    });
    plot.addEventListener("pointerup", (event) => {
      if (!plot.hasPointerCapture(event.pointerId)) return;
      if (Math.abs(event.clientX - pressedAt) < 4) this.#select(this.#meantBar(event), this.#meantBar(event));
      else this.#select(this.#barAt(pressedAt), this.#barAt(event.clientX));
      this.#announce();
    });
    // A touch has turned into scrolling.
    plot.addEventListener("pointercancel", () => {
      byId("selection").hidden = true;
      this.#drawSelection();
    });
    plot.addEventListener("pointerleave", () => (byId("pointer").hidden = byId("tooltip").hidden = true));
    plot.addEventListener("keydown", (event) => {
      const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
      if (step === undefined || event.altKey || event.metaKey) return;
      event.preventDefault();
      const { from, width, buckets } = this.#grid;
      const barOf = (/** @type {number} */ second) => clamp(Math.floor((second - from) / width), 0, buckets - 1);
      const moving = this.#selected ? barOf(this.#ends.moving + step * width) : buckets - 1;
      this.#select(event.shiftKey && this.#selected ? barOf(this.#ends.anchor) : moving, moving);
      this.#announce();
    });
    byId("largest").addEventListener("click", () => {
      const [deletes, { grain }] = [this.#activity?.deletes ?? [], this.#overview];
      const bar = deletes.indexOf(Math.max(...deletes));
      const tallest = this.#periodOf(bar, bar);
      this.#list.load("Reading the log…", async (signal) => {
        const { from, to, prefix } = (await ask("burst", tallest, signal)) ?? { ...tallest, prefix: "" };
        this.#onlyDeletes = true;
        this.mark({ from: from - (from % grain), to });
        this.#announce(prefix);
      });
    });
    byId("zoom").addEventListener("click", () => {
      if (!this.#selected) return;
      const { from, to } = this.#selected;
      const margin = Math.max(Math.ceil((to - from) / 10), 5);
      this.#show({ from: from - margin, to: to + margin }, null);
    });
    let width = plot.clientWidth;
    new ResizeObserver(() => {
      if (plot.clientWidth === width || plot.clientWidth === 0) return;
      width = plot.clientWidth;
      this.#load();
    }).observe(plot);
  }
}

/** @type {(value: number, least: number, most: number) => number} */
const clamp = (value, least, most) => Math.min(Math.max(value, least), most);

/** @param {PointerEvent} event */
const isOnDeletes = (event) => event.clientY >= byId("deletes").getBoundingClientRect().top;

/** @param {Gap} gap */
function describe(gap) {
  if (gap.kind === "stopped") return `${period(gap)}: no log was written. Changes from this time are dated later, or are missing.`;
  const [first, last] = gap.revisions ?? [];
  const what = first === undefined ? "a piece without changes is" : first === last ? `revision ${first} is` : `revisions ${first} to ${last ?? first} are`;
  return `${period(gap)}: ${what} ${gap.kind === "missing" ? "missing from" : "damaged in"} the log.`;
}
