// Plots cluster-wide metrics for the last 15 minutes.
import { request } from './server.js';
import { byId } from './elements.js';

/**
 * @typedef {{at: number, changes: number, deliveries: number, sessions: number, commit_p50_ms: number | null,
 *   commit_p99_ms: number | null}} Point
 * @typedef {{every_ms: number, nodes: {name: string, points: Point[]}[]}} ClusterStats
 * @typedef {{title: string, lines: {label: string, of: (points: Point[], seconds: number) => number | null}[]}} Plot
 */

const HEIGHT = 130;
const MINUTES = 15;

/** @param {(point: Point) => number} of @returns {(points: Point[]) => number} */
const sum = (of) => (points) => points.reduce((all, point) => all + of(point), 0);

/** @param {(point: Point) => number | null} of @returns {(points: Point[]) => number | null} */
const worst = (of) => (points) => {
  const known = points.map(of).filter((value) => value !== null);
  return known.length ? Math.max(...known) : null;
};

/** @type {Plot[]} */
const PLOTS = [
  { title: 'Changes/s', lines: [{ label: 'changes', of: (points, s) => sum((p) => p.changes)(points) / s }] },
  {
    title: 'Deliveries/s',
    lines: [{ label: 'deliveries', of: (points, s) => sum((p) => p.deliveries)(points) / s }],
  },
  { title: 'Sessions', lines: [{ label: 'sessions', of: sum((p) => p.sessions) }] },
  {
    title: 'Commit latency (ms)',
    lines: [
      { label: 'p50', of: worst((p) => p.commit_p50_ms) },
      { label: 'p99', of: worst((p) => p.commit_p99_ms) },
    ],
  },
];

/** @type {any[]} */
let charts = [];
/**
 * All points by node and time. The points of a failed node are kept.
 * @type {Map<string, Point>}
 */
const samples = new Map();

/** Fetches the statistics and plots them. */
export async function draw() {
  /** @type {ClusterStats} */
  const stats = await request('/v1/cluster/figures');
  const { every_ms: every } = stats;
  // Nodes sample at different moments, so points are grouped by interval.
  /** @type {Map<number, Point[]>} */
  const slots = new Map();
  for (const { name, points } of stats.nodes) {
    for (const point of points) samples.set(`${name} ${point.at}`, point);
  }
  const newest = Math.max(...[...samples.values()].map(({ at }) => at));
  for (const [key, { at }] of samples) if (at < newest - MINUTES * 60000) samples.delete(key);
  for (const point of samples.values()) {
    const slot = Math.floor(point.at / every);
    slots.set(slot, [...(slots.get(slot) ?? []), point]);
  }
  // The newest interval may lack nodes that have not sampled yet.
  const times = [...slots.keys()].sort((a, b) => a - b).slice(0, -1);
  const data = PLOTS.map(({ lines }) => [
    times.map((slot) => (slot * every) / 1000),
    ...lines.map(({ of }) => times.map((slot) => of(slots.get(slot) ?? [], every / 1000))),
  ]);
  if (!charts.length) start(data);
  else charts.forEach((plot, at) => plot.setData(data[at]));
}

/** Removes the plots and their data. */
export function clear() {
  charts.forEach((plot) => plot.destroy());
  charts = [];
  samples.clear();
}

/** @param {unknown[]} data */
function start(data) {
  const style = getComputedStyle(document.body);
  const color = (/** @type {string} */ name) => style.getPropertyValue(name).trim();
  const axis = { stroke: color('--soft'), grid: { stroke: color('--line'), width: 1 }, ticks: { show: false } };
  const strokes = [color('--act'), color('--bad')];
  charts = PLOTS.map(({ title, lines }, at) => {
    const options = {
      title,
      width: width(),
      height: HEIGHT,
      axes: [
        { ...axis, values: formatTimes },
        { ...axis, size: 60 },
      ],
      scales: { x: { range: lastMinutes }, y: { range } },
      series: [
        { label: 'time', value: formatOptionalTime },
        ...lines.map(({ label }, line) => ({ label, stroke: strokes[line], width: 2, value: round, spanGaps: true })),
      ],
    };
    return new window.uPlot(options, data[at], byId('plots'));
  });
}

/** @param {number} seconds */
const formatTime = (seconds) =>
  new Date(seconds * 1000).toLocaleTimeString('en-GB', { hour: '2-digit', minute: '2-digit', second: '2-digit' });

/** @param {unknown} _ @param {number[]} all */
const formatTimes = (_, all) => all.map((seconds) => formatTime(seconds));

/** @param {unknown} _ @param {number | null} seconds */
const formatOptionalTime = (_, seconds) => (seconds === null ? '–' : formatTime(seconds));

/** The newest 15 minutes. @param {unknown} _ @param {unknown} __ @param {number | null} newest */
const lastMinutes = (_, __, newest) => [(newest ?? 0) - MINUTES * 60, newest ?? 0];

/** @param {unknown} _ @param {unknown} __ @param {number | null} max */
const range = (_, __, max) => [0, Math.max(max ?? 0, 1) * 1.1];

/** @param {unknown} _ @param {number | null} value */
const round = (_, value) => (value === null ? '–' : value.toLocaleString('en', { maximumSignificantDigits: 3 }));

function width() {
  const available = byId('plots').clientWidth;
  const columns = available > 700 ? 2 : 1;
  return Math.floor(available / columns) - 16;
}

addEventListener('resize', () => charts.forEach((plot) => plot.setSize({ width: width(), height: HEIGHT })));
