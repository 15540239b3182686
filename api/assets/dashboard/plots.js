// Draws the charts. A legend shows the values under the pointer, or else the latest ones.
import { byId, element, render } from './elements.js';
import * as format from './format.js';

/** @import { Sample } from './history.js' */
/**
 * @typedef {object} Chart
 * @property {string} title
 * @property {string} unit
 * @property {(value: format.Value) => string} value Formats a value in the legend.
 * @property {(value: format.Value) => string} tick Formats a value on the axis.
 * @property {[keyof Sample, string][]} series Fields and their labels.
 */

const HEIGHT = 168;
/** The time axis of a new cluster starts at this length, and grows with its history. */
const SPAN_MIN_S = 60;

const COUNT = { value: format.count, tick: format.compact };
const RATE = { value: format.rate, tick: (/** @type {format.Value} */ value) => `${format.compact(value)}/s` };

/** @type {Chart[]} */
// prettier-ignore
const CHARTS = [
  { title: 'Users and sessions', unit: 'count', ...COUNT, series: [['online', 'Online users'], ['sessions', 'Sessions']] },
  { title: 'Writes', unit: 'per second', ...RATE, series: [['writes', 'Committed']] },
  { title: 'Latency', unit: 'slowest node', value: format.millis, tick: format.millis,
    series: [['commitP99', 'Write p99'], ['commitP50', 'p50'], ['requestP99', 'HTTP p99']] },
  { title: 'Deliveries', unit: 'per second', ...RATE, series: [['deliveries', 'Updates sent to clients']] },
  { title: 'HTTP requests', unit: 'per second', ...RATE, series: [['requests', 'All'], ['errors', 'Errors (5xx)']] },
  { title: 'CPU', unit: '% of one core', value: format.percent, tick: format.percent,
    series: [['cpuMax', 'Busiest node'], ['cpuMean', 'Average']] },
];

/** Series differ in their line style as well as their color. The legend's styles match these. */
const DASHES = [[], [6, 4], [2, 3]];

/** @type {Sample[]} */
let samples = [];
/** @type {{chart: Chart, plot: Plot, area: HTMLElement, legend: HTMLElement}[]} */
let views = [];

/** @param {Sample[]} history */
export function draw(history) {
  samples = history;
  if (!views.length) views = CHARTS.map(create);
  for (const { chart, plot, area, legend } of views) {
    plot.setData(columns(chart));
    const hasData = samples.some((sample) => chart.series.some(([field]) => sample[field] !== null));
    area.classList.toggle('no-data', !hasData);
    area.setAttribute('aria-label', hasData ? summarize(chart) : `${chart.title}: no data`);
    renderLegend(chart, legend, plot.cursor.idx);
  }
}

export function clear() {
  resizes.disconnect();
  for (const { plot } of views) plot.destroy();
  [views, samples] = [[], []];
  render('plots', []);
}

/** @param {Chart} chart */
const columns = ({ series }) => [
  samples.map(({ at }) => at / 1000),
  ...series.map(([field]) => samples.map((sample) => sample[field])),
];

/** The text alternative of a chart. @param {Chart} chart */
function summarize({ title, series, value }) {
  const ranges = series.flatMap(([field, label]) => {
    const known = samples.flatMap((sample) => sample[field] ?? []);
    return known.length ? `${label} between ${value(Math.min(...known))} and ${value(Math.max(...known))}` : [];
  });
  return `${title} since ${format.clock(samples.at(0)?.at)}: ${ranges.join('; ')}`;
}

/** @param {Chart} chart @param {HTMLElement} legend @param {format.Value} hovered */
function renderLegend({ series, value, unit }, legend, hovered) {
  const sample = samples.at(hovered ?? -1);
  const items = series.map(([field, label], index) => {
    // A dash would look like the next series' line.
    const shown = typeof sample?.[field] === 'number' ? element('strong', value(sample[field])) : 'n/a';
    return element('li', [`${label} `, shown], `series${String(index)}`);
  });
  const note = typeof hovered === 'number' ? `at ${format.clock(sample?.at)}` : unit;
  render(legend, [element('span', note, 'soft'), element('ul', items)]);
}

/** Reads a color at each draw, so that it follows the color scheme. @param {string} name */
const color = (name) => () => getComputedStyle(document.body).getPropertyValue(name).trim();

/** @param {Chart} chart */
function create(chart) {
  const legend = element('div', [], 'chart-legend');
  const area = element('div', [], 'chart-area', { role: 'img' });
  byId('plots').append(element('div', [element('h3', chart.title), legend, area], 'card chart'));
  const axis = { stroke: color('--soft'), font: '11px system-ui, sans-serif', ticks: { show: false } };
  const ticks = (/** @type {unknown} */ _, /** @type {number[]} */ values) => values.map(chart.tick);
  const options = {
    width: area.clientWidth,
    height: HEIGHT,
    padding: [8, 24, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, sync: { key: 'metrics' } },
    hooks: { setCursor: [(/** @type {Plot} */ plot) => renderLegend(chart, legend, plot.cursor.idx)] },
    scales: { x: { range: timeRange }, y: { range: valueRange } },
    axes: [
      { ...axis, size: 26, space: 70, incrs: [15, 30, 60, 120, 300, 600], grid: { show: false }, values: timeTicks },
      { ...axis, size: 56, space: 30, grid: { stroke: color('--line'), width: 1 }, values: ticks },
    ],
    series: [
      {},
      ...chart.series.map((_, index) => ({
        stroke: color(`--series${String(index)}`),
        fill: index ? undefined : color('--series-fill'),
        width: 1.75,
        dash: DASHES[index].map((length) => length * devicePixelRatio),
        points: { show: false, size: 4, fill: color(`--series${String(index)}`), filter: isolatedPoints },
      })),
    ],
  };
  resizes.observe(area);
  return { chart, plot: new window.uPlot(options, columns(chart), area), area, legend };
}

/** A value between two gaps has no line, so it is drawn as a dot. @param {Plot} plot @param {number} series */
function isolatedPoints({ data }, series) {
  const has = (/** @type {number} */ index) => typeof data[series][index] === 'number';
  return data[series].flatMap((_, index) => (has(index) && !has(index - 1) && !has(index + 1) ? index : []));
}

function timeRange() {
  const end = (samples.at(-1)?.at ?? Date.now()) / 1000;
  return [Math.min((samples.at(0)?.at ?? Infinity) / 1000, end - SPAN_MIN_S), end];
}

/** From zero to a round number above the data. @param {unknown} _ @param {unknown} __ @param {number | null} max */
function valueRange(_, __, max) {
  const top = Math.max((max ?? 0) * 1.05, 1);
  const magnitude = 10 ** Math.floor(Math.log10(top));
  return [0, magnitude * ([1, 1.5, 2, 3, 4, 6, 8].find((factor) => factor * magnitude >= top) ?? 10)];
}

/** @param {unknown} _ @param {number[]} times */
function timeTicks(_, times) {
  const length = times.every((seconds) => seconds % 60 === 0) ? 'hh:mm'.length : undefined;
  return times.map((seconds) => format.clock(seconds * 1000).slice(0, length));
}

const resizes = new ResizeObserver(() => {
  for (const { plot, area } of views) plot.setSize({ width: area.clientWidth, height: HEIGHT });
});

matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => {
  for (const { plot } of views) plot.redraw();
});
