// One bar chart. Writes and deletes each have their own, so that many writes cannot hide a deletion.

import { byId } from "./dom.js";
import { DAY, HOUR, MINUTE, clock, compact, date } from "./format.js";

/** @typedef {{from: number, width: number, buckets: number}} Grid Bars of `width` seconds. */

/** The lengths of bars, and the distances between labels. */
const STEPS = [1, 2, 5, 10, 15, 30].flatMap((step) => [step, step * MINUTE]);
STEPS.push(HOUR, 2 * HOUR, 3 * HOUR, 6 * HOUR, 12 * HOUR, DAY, 2 * DAY, 7 * DAY, 30 * DAY, 365 * DAY);
STEPS.sort((one, other) => one - other);
const BAR_PIXELS = 5;
const LABEL_PIXELS = 72;

/** @param {string} name */
const variable = (name) => getComputedStyle(document.documentElement).getPropertyValue(`--${name}`);

/**
 * The finest bars that fit.
 * @param {import("./api.js").Period} period
 * @param {number} pixels
 * @param {number} grain
 * @returns {Grid}
 */
export function gridFor({ from, to }, pixels, grain) {
  const fits = (/** @type {number} */ step) => step % grain === 0 && ((to - from) / step) * BAR_PIXELS <= pixels;
  const width = STEPS.find(fits) ?? 365 * DAY;
  const start = Math.floor(from / width) * width;
  return { from: start, width, buckets: Math.ceil((to - start) / width) };
}

/** @param {Grid} grid */
export const end = ({ from, width, buckets }) => from + width * buckets;

export class Chart {
  #parent;
  #plot;
  /** @type {Grid} */
  #grid = { from: 0, width: 1, buckets: 1 };

  /**
   * @param {"writes" | "deletes"} name The ID of its element, and the name of its color.
   * @param {boolean} hasLabels Whether it shows the times.
   */
  constructor(name, hasLabels) {
    this.#parent = byId(name);
    /** @type {(color: string) => uPlot.Series} */
    const bars = (color) => ({
      fill: () => variable(color),
      width: 0,
      points: { show: false },
      paths: uPlot.paths.bars?.({ align: 1, size: [0.8, Infinity, 1] }),
    });
    const axis = { stroke: () => variable("quiet"), font: `11px ${variable("sans")}`, ticks: { show: false } };
    /** @type {uPlot.Options} */
    const options = {
      ...this.#size(),
      padding: [26, 0, hasLabels ? 0 : 12, 0],
      cursor: { show: false },
      legend: { show: false },
      scales: {
        x: { time: false, range: () => [this.#grid.from, end(this.#grid)] },
        y: { range: (_plot, _least, most) => [0, Math.max(most, 1) * 1.05] },
      },
      series: [{}, bars("uncounted"), bars(name)],
      axes: [
        { ...axis, show: hasLabels, size: 24, gap: 7, grid: { show: false }, space: LABEL_PIXELS, incrs: STEPS, values: labels },
        {
          ...axis,
          size: parseFloat(variable("gutter")),
          grid: { stroke: () => variable("line"), width: 1 },
          space: 24,
          incrs: Array.from({ length: 12 }, (_, power) => [1, 2, 5].map((digit) => digit * 10 ** power)).flat(),
          values: (_plot, counts) => counts.map(compact),
        },
      ],
    };
    this.#plot = new uPlot(options, [[], [], []], this.#parent);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.#plot.redraw());
  }

  /**
   * @param {Grid} grid
   * @param {number[]} counts
   * @param {number[]} uncounted Drawn on top of the counts.
   */
  draw(grid, counts, uncounted) {
    this.#grid = grid;
    const tallest = Math.max(...counts);
    // A single change stays visible beside thousands.
    const visible = counts.map((count) => (count === 0 ? null : Math.max(count, tallest / 50)));
    const starts = counts.map((_, index) => grid.from + index * grid.width);
    const stacked = counts.map((count, index) => (uncounted[index] ? count + uncounted[index] : null));
    this.#plot.setSize(this.#size());
    // uPlot takes the width of a bar from the distance to the next one.
    this.#plot.setData([
      [...starts, end(grid)],
      [...stacked, 0],
      [...visible, 0],
    ]);
  }

  #size() {
    return { width: this.#parent.clientWidth, height: this.#parent.clientHeight };
  }
}

/**
 * @param {uPlot} plot
 * @param {number[]} seconds
 */
function labels(plot, seconds) {
  const step = (seconds[1] ?? Infinity) - (seconds[0] ?? 0);
  return seconds.map((second) => {
    // There is no room to the right of the chart.
    if (plot.valToPos(second, "x") > plot.bbox.width / uPlot.pxRatio - LABEL_PIXELS / 3) return "";
    if (second % DAY === 0) return date(second);
    return second % MINUTE === 0 && step >= MINUTE ? clock(second).slice(0, 5) : clock(second);
  });
}
