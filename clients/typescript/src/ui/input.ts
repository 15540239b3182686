// Normalizes what apps pass to the components. Types do not cover JavaScript apps or data from a backend.

const warned = new Set<string>();

/** Logs each message once, because rendering repeats. */
export function warn(message: string, ...details: unknown[]): void {
  if (!warned.has(message)) console.warn(`Rollcall: ${message}`, ...details);
  warned.add(message);
}

export const toText = (value: unknown): string =>
  ['string', 'number', 'bigint'].includes(typeof value) ? String(value) : '';

/** A user or room ID, which may be a number from a database. Empty if there is none, or if it may have been rounded. */
export function toId(value: unknown): string {
  if (typeof value !== 'number' || Number.isSafeInteger(value)) return toText(value);
  warn('An ID is not a safe integer. Pass it as a string.', value);
  return '';
}

export const toArray = (value: unknown): unknown[] =>
  value && typeof value === 'object' && Symbol.iterator in value ? [...(value as Iterable<unknown>)] : [];

/** A boolean input. An attribute without a value is empty, and templates may render `false`. */
export const toFlag = (value: unknown) => value === '' || (!!value && value !== 'false');

export function toCount(value: unknown, fallback: number): number {
  const count = parseFloat(toText(value));
  return isNaN(count) ? fallback : Math.max(0, Math.floor(count));
}
