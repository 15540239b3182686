import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Directory, type ResolveUsers } from '../../src/ui/directory.js';
import { colorOf } from '../../src/ui/styles.js';
import { pass, soon } from '../support/client.js';

const ids = (count: number) => Array.from({ length: count }, (_, id) => String(id));

function setUp() {
  const resolve = vi.fn<ResolveUsers>((users) => users.map((id) => ({ id: Number(id), name: `User ${id}` })));
  const directory = new Directory(resolve);
  return { resolve, directory, watch: (user: string) => directory.watch(user, () => {}) };
}

beforeEach(() => {
  vi.useFakeTimers();
  vi.spyOn(console, 'warn').mockImplementation(() => {});
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

test('users are loaded once, in batches, and only while they are shown', async () => {
  const { resolve, watch } = setUp();
  [...ids(250), ...ids(250)].forEach(watch);
  watch('999')();
  await soon();
  watch('7');
  await soon();
  expect(resolve.mock.calls.map(([users]) => users.length)).toEqual([100, 100, 50]);
});

test('the cache keeps the shown users and the last 1,000 others', async () => {
  const { directory, watch } = setUp();
  const stops = ids(1_003).map(watch);
  await soon();
  for (const stop of stops.slice(1)) stop();
  expect(ids(1_003).filter((user) => !directory.get(user))).toEqual(['1', '2']);
});

test('an old entry is loaded again, and stays if that fails', async () => {
  const { directory, resolve, watch } = setUp();
  watch('1');
  await pass(301_000);
  resolve.mockRejectedValueOnce(new Error('down'));
  watch('1');
  await soon();
  expect(resolve).toHaveBeenCalledTimes(2);
  expect(directory.get('1')?.name).toBe('User 1');
});

test('a refresh loads only those users again, and discards a result that was under way', async () => {
  const { directory, resolve, watch } = setUp();
  let finish = () => {};
  const old = ids(2).map((id) => ({ id, name: 'Old' }));
  resolve.mockReturnValueOnce(new Promise((done) => (finish = () => done(old))));
  ids(2).forEach(watch);
  await soon();
  directory.refresh(['1', 'not shown']);
  finish();
  await soon();
  expect(resolve.mock.calls).toEqual([[['0', '1']], [['1']]]);
  expect(ids(2).map((user) => directory.get(user)?.name)).toEqual(['Old', 'User 1']);
});

test.each<[string, () => unknown]>([
  ['throws', () => JSON.parse('<') as unknown],
  ['rejects', () => Promise.reject(new Error('down'))],
  ['hangs', () => new Promise(() => {})],
  ['returns no array', () => ({ error: 'down' })],
  ['returns no IDs', () => [{ name: 'Bob' }]],
])('a resolver that %s is retried with a backoff', async (_, failure) => {
  const { directory, resolve, watch } = setUp();
  resolve.mockImplementation(failure as ResolveUsers);
  watch('1');
  const stop = watch('2');
  await pass(60_000);
  expect(directory.get('1')).toBeNull();
  expect(resolve.mock.calls.length).toBeLessThanOrEqual(5);
  stop();
  resolve.mockReset();
  await pass(70_000);
  expect(resolve.mock.calls).toEqual([[['1']]]);
  expect(directory.get('1')?.name).toBe('User 1');
});

test('avatar colors vary, and white text on each meets WCAG AA', () => {
  const colors = new Set(['', ...ids(100)].map(colorOf));
  expect(colors.size).toBe(12);
  for (const color of colors) {
    const linear = (at: number) => ((parseInt(color.slice(at, at + 2), 16) / 255 + 0.055) / 1.055) ** 2.4;
    const luminance = 0.2126 * linear(1) + 0.7152 * linear(3) + 0.0722 * linear(5);
    expect(1.05 / (luminance + 0.05), color).toBeGreaterThanOrEqual(4.5);
  }
});
