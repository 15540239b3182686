// Waits for conditions, with a deadline.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';

/** Covers a client's first three reconnect delays (35 s) on a busy machine. */
export const DEADLINE_MS = 60_000;
/** Dozens of scenarios poll at once, mostly while a client is backing off. */
const POLL_MAX_MS = 400;

/** Polls until `read` returns the expected value. */
export async function until(read: () => unknown, expected: unknown = true): Promise<void> {
  const deadline = performance.now() + DEADLINE_MS;
  for (let delay = 25; performance.now() < deadline; delay = Math.min(delay * 2, POLL_MAX_MS)) {
    if (isDeepStrictEqual(await read(), expected)) return;
    await sleep(delay);
  }
  assert.deepEqual(await read(), expected);
}

/** Polls until `find` returns something. */
export async function found<T>(find: () => T | undefined): Promise<T> {
  let value: T | undefined;
  await until(() => (value = find()) !== undefined);
  return value as T;
}
