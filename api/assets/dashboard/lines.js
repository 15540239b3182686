// Draws a line chart over time as SVG: axes, lines with gaps, and the cursor. The style sheet sets colors and dashes.
import { svg } from './elements.js';
import * as format from './format.js';

/** @typedef {(value: number) => number} Scale Maps a time or a value to pixels. */

const HEIGHT = 168;
/** The space around the lines, which holds the labels. */
const MARGIN = { top: 8, right: 24, bottom: 26, left: 56 };
const BASELINE = HEIGHT - MARGIN.bottom;
/** The time axis of a new cluster starts at this length, and grows with its history. */
const SPAN_MIN_MS = 60_000;
const TIME_STEPS_MS = [15_000, 30_000, 60_000, 120_000, 300_000];
const TIME_STEP_MAX_MS = 600_000;
/** The space that a time label needs. */
const TIME_LABEL_WIDTH = 70;
/** The most intervals on the value axis. */
const VALUE_STEPS = 4;

/**
 * @param {number} width
 * @param {number[]} times Unix milliseconds, ascending.
 * @param {(number | null)[][]} series For each line, a value for each time. `null` is a gap.
 * @param {(value: number) => string} label Formats a value on the axis.
 * @param {number | null} cursor The result of `cursorAt`.
 * @returns The image, and the index of the time nearest to the cursor.
 */
export function lineChart(width, times, series, label, cursor) {
  const end = times.at(-1) ?? Date.now();
  const start = Math.min(times.at(0) ?? end, end - SPAN_MIN_MS);
  const top = roundUp(Math.max(1, ...series.flat().map((value) => (value ?? 0) * 1.05)), [1, 1.5, 2, 3, 4, 6, 8]);
  /** @type {Scale} */
  const x = (time) => MARGIN.left + (plotWidth(width) * (time - start)) / (end - start);
  /** @type {Scale} */
  const y = (value) => BASELINE - ((BASELINE - MARGIN.top) * value) / top;

  const cursorTime = cursor === null || !times.length ? null : start + cursor * (end - start);
  const hovered = cursorTime === null ? null : nearest(times, cursorTime);
  const lines = series.map((values, index) => {
    const points = values.map((value, at) => (value === null ? null : [x(times[at]), y(value)]));
    return svg('g', { class: `series${String(index)}` }, line(points, hovered));
  });
  const parts = [valueAxis(top, y, x(end), label), timeAxis(start, end, x), ...lines];
  if (cursorTime !== null) {
    parts.push(svg('line', { class: 'cursor', x1: x(cursorTime), x2: x(cursorTime), y1: MARGIN.top, y2: BASELINE }));
  }
  return { image: svg('svg', { width: '100%', height: HEIGHT, 'aria-hidden': 'true' }, parts), hovered };
}

/**
 * The pointer's position on the time axis, from 0 to 1, or null if it is beside the axis.
 * @param {MouseEvent} event
 * @param {DOMRect} chart
 */
export function cursorAt({ clientX }, { left, width }) {
  const position = (clientX - left - MARGIN.left) / plotWidth(width);
  return position >= 0 && position <= 1 ? position : null;
}

/** A hidden chart has no width. @param {number} width */
const plotWidth = (width) => Math.max(width - MARGIN.left - MARGIN.right, 1);

/** @param {number[]} times @param {number} target */
function nearest(times, target) {
  const distances = times.map((time) => Math.abs(time - target));
  return distances.indexOf(Math.min(...distances));
}

/** Rounds up to one of the factors times a power of ten. @param {number} value @param {number[]} factors */
function roundUp(value, factors) {
  const magnitude = 10 ** Math.floor(Math.log10(value));
  return magnitude * (factors.find((factor) => factor * magnitude >= value) ?? 10);
}

/** @param {number} step @param {number} from @param {number} to */
function multiples(step, from, to) {
  const first = Math.ceil(from / step);
  return Array.from({ length: Math.floor(to / step) - first + 1 }, (_, index) => (first + index) * step);
}

/** @param {number} top @param {Scale} y @param {number} right @param {(value: number) => string} label */
function valueAxis(top, y, right, label) {
  const ticks = multiples(roundUp(top / VALUE_STEPS, [1, 2, 2.5, 5]), 0, top).flatMap((value) => [
    svg('line', { x1: MARGIN.left, x2: right, y1: y(value), y2: y(value) }),
    svg('text', { x: MARGIN.left - 5, y: y(value) }, label(value)),
  ]);
  return svg('g', { 'text-anchor': 'end' }, ticks);
}

/** @param {number} start @param {number} end @param {Scale} x */
function timeAxis(start, end, x) {
  const step = TIME_STEPS_MS.find((ms) => x(start + ms) - x(start) >= TIME_LABEL_WIDTH) ?? TIME_STEP_MAX_MS;
  const length = step % 60_000 ? undefined : 'hh:mm'.length;
  const ticks = multiples(step, start, end).map((time) =>
    svg('text', { x: x(time), y: BASELINE + 11 }, format.clock(time).slice(0, length)),
  );
  return svg('g', { 'text-anchor': 'middle' }, ticks);
}

/** @param {(number[] | null)[]} points @param {number | null} hovered */
function line(points, hovered) {
  /** The stretches between gaps. @type {number[][][]} */
  const runs = [];
  points.forEach((point, index) => {
    if (!point) return;
    if (!points[index - 1]) runs.push([]);
    runs.at(-1)?.push(point);
  });
  const shapes = runs.flatMap((run) => {
    // A value between two gaps has no line.
    if (run.length === 1) return dot(run[0], 2);
    const area = [[run[0][0], BASELINE], ...run, [run[run.length - 1][0], BASELINE]];
    return [svg('polygon', { points: area.join(' ') }), svg('polyline', { points: run.join(' ') })];
  });
  const marked = hovered === null ? null : points[hovered];
  return marked ? [...shapes, dot(marked, 3)] : shapes;
}

/** @param {number[]} center @param {number} r */
const dot = ([cx, cy], r) => svg('circle', { cx, cy, r });
