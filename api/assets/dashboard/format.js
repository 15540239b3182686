// Formats numbers, sizes and times. A value that is null or missing is shown as a dash, never as zero.

export const UNKNOWN = '–';

/** @typedef {number | null | undefined} Value */

/** @param {(value: number) => string} format @returns {(value: Value) => string} */
const optional = (format) => (value) => (typeof value === 'number' ? format(value) : UNKNOWN);

const WHOLE = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const SIGNIFICANT = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 });
const COMPACT = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });
const CLOCK = new Intl.DateTimeFormat('en', { timeStyle: 'medium', hourCycle: 'h23' });
const DATE = new Intl.DateTimeFormat('en', { dateStyle: 'medium' });

export const count = optional((value) => WHOLE.format(value));
export const decimal = optional((value) => (value < 100 ? SIGNIFICANT : WHOLE).format(value));
export const compact = optional((value) => COMPACT.format(value));
export const rate = optional((value) => `${decimal(value)}/s`);
export const percent = optional((value) => `${decimal(value)}%`);
export const millis = optional((ms) => (ms < 1000 ? `${decimal(ms)} ms` : `${decimal(ms / 1000)} s`));

export const bytes = optional((value) => {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), units.length - 1);
  return `${decimal(value / 1024 ** power)} ${units[power]}`;
});

export const duration = optional((value) => {
  // The browser's clock may be behind the server's.
  const seconds = Math.max(Math.floor(value), 0);
  const whole = (/** @type {number} */ size) => count(Math.floor(seconds / size));
  if (seconds < 60) return `${count(seconds)} s`;
  if (seconds < 3600) return `${whole(60)} min`;
  return seconds < 2 * 86400 ? `${whole(3600)} h` : `${whole(86400)} d`;
});

/** The time of day of a Unix time in milliseconds, in the browser's time zone. */
export const clock = optional((at) => CLOCK.format(at));

/** The time of day, with the date unless that is today. */
export const time = optional((at) => (DATE.format(at) === DATE.format() ? '' : `${DATE.format(at)}, `) + clock(at));

export const ago = optional((at) => `${duration((Date.now() - at) / 1000)} ago`);

/** @param {number} number @param {string} noun */
export const plural = (number, noun) => `${count(number)} ${noun}${number === 1 ? '' : 's'}`;

/** Turns an identifier such as `catching_up` into a label. @param {string} name */
export const label = (name) => name.charAt(0).toUpperCase() + name.slice(1).replaceAll('_', ' ');

/** Such as `away: lunch`. @param {import('./api.js').Presence} presence */
export function describePresence({ status, text, last_seen: seen }) {
  return `${status}${text === null ? '' : `: ${text}`}${seen === null ? '' : `, last seen ${time(seen)}`}`;
}
