// Released watches stay open for a moment.
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import WebSocket from 'ws';
import { connect } from '../../src/index.js';
import { connected, LINGER_MS, pass, record, soon } from '../support/client.js';
import { Mock } from '../support/mock.js';
import { Server } from '../support/server.js';

afterEach(() => {
  vi.useRealTimers();
});

const range = (from: number, length: number) => Array.from({ length }, (_, i) => String(from + i));

/** A client that has watched and released each of `batches` in turn. */
async function released(...batches: string[][]) {
  vi.useFakeTimers();
  const server = new Mock();
  const client = await connected(server);
  for (const users of batches) {
    const stop = client.rollcall.watch(users);
    await soon();
    stop();
    await soon();
  }
  return { server, ...client };
}

test('a released watch stays up to date without events, and is reused without a frame', async () => {
  const { server, rollcall, events } = await released(['dan']);
  await pass(LINGER_MS - 1);
  server.change('dan', { status: 'dnd', version: 2 });
  expect(rollcall.presence('dan')?.status).toBe('dnd');
  expect(events.presence).toMatchObject([{ status: 'offline' }]);

  const listener = vi.fn();
  rollcall.watch('dan', listener);
  await pass(2 * LINGER_MS);
  expect(listener.mock.calls).toMatchObject([[{ status: 'dnd' }]]);
  expect(server.session.frames.filter((frame) => frame.users)).toHaveLength(1);
});

test('only the 500 most recent stay open, and they end in one frame', async () => {
  const { server } = await released(range(0, 300), range(300, 300));
  await pass(LINGER_MS);
  expect(server.session.sent('unwatch')).toMatchObject([{ users: range(0, 100) }, { users: range(100, 500) }]);
});

test.each(['close', 'signOut'] as const)('%s() leaves no presence and no timer', async (method) => {
  const { rollcall } = await released(['dan']);
  rollcall[method]();
  await soon();
  expect([rollcall.presence('dan'), vi.getTimerCount()]).toEqual([undefined, 0]);
});

test('a released watch ends with its connection', async () => {
  const { server, rollcall } = await released(['dan']);
  server.session.end();
  expect(rollcall.presence('dan')).toBeUndefined();
  await pass(5_000);
  expect([rollcall.connectionState, server.session.users.size]).toEqual(['connected', 0]);
});

test("released watches give way at the server's limit", async () => {
  const server = await Server.start({ ROLLCALL_CLUSTER__PARTITIONS: '1', ROLLCALL_LIMITS__WATCHES: '10' });
  onTestFinished(() => server.remove());
  const rollcall = connect({ url: server.url, getToken: () => server.token('alice'), WebSocket });
  onTestFinished(() => rollcall.close());
  const events = record(rollcall);
  const limitErrors = () => events.error.filter(({ code }) => code === 'limit_exceeded');
  for (const users of [range(0, 10), range(10, 10), range(15, 10)]) {
    const stop = rollcall.watch(users);
    await expect.poll(() => users.every((user) => rollcall.presence(user)), { timeout: 30_000 }).toBe(true);
    stop();
  }
  expect(limitErrors()).toEqual([]);
  rollcall.watch(range(100, 11));
  await expect.poll(limitErrors, { timeout: 30_000 }).toHaveLength(1);
});
