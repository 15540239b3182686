// @vitest-environment happy-dom
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { Rollcall, RollcallError, type Options } from '../../src/index.js';
import { connected, pass, soon } from '../support/client.js';
import { Mock, presence } from '../support/mock.js';
import { mint } from '../support/server.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const tokenOf = (sub: string) => mint('key', { sub, rooms: ['*'], exp: Date.now() / 1_000 + 100 });
const signedOut = () => Promise.reject(new RollcallError('signed_out', 'Nobody is signed in.'));
const until = (condition: () => unknown) => vi.waitUntil(condition, { timeout: 30_000, interval: 5 });

async function tab(user: string, options?: Partial<Options>) {
  const server = new Mock();
  server.user = user;
  server.down.add('down.test');
  server.contacts.set('amy', presence('amy', { status: 'online', version: 1 }));
  const client = await connected(server, { getToken: () => tokenOf(user), ...options });
  onTestFinished(() => client.rollcall.close());
  return { server, ...client };
}

test("signOut() closes and empties the same user's tabs, and close() only closes its own", async () => {
  const [other, first, second] = [await tab('ben'), await tab('ann'), await tab('ann')];
  const offline = await tab('ann', { url: 'http://down.test' });
  const room = second.rollcall.room('chat');
  first.rollcall.close();
  await pass(1_000);
  expect([first.rollcall.friends().length, room.status]).toEqual([1, 'joined']);
  first.rollcall.signOut();
  for (const { rollcall, events } of [first, second, offline]) {
    await until(() => events.reset.length);
    expect([rollcall.connectionState, rollcall.friends(), rollcall.myStatus()]).toEqual(['disconnected', [], null]);
  }
  expect([second.server.session.closed, room.status, second.events.error]).toEqual([1000, 'left', []]);
  second.rollcall.connect();
  await soon();
  expect([second.rollcall.friends().length, other.rollcall.connectionState]).toEqual([1, 'connected']);
});

test('a page that never connects signs out a named user, also in a tab that waits for its token', async () => {
  let deliver: ((token: string) => void) | undefined;
  const getToken = vi
    .fn<Options['getToken']>(signedOut)
    .mockReturnValueOnce(new Promise((resolve) => (deliver = resolve)));
  const [open, loading] = [await tab('ann'), await tab('ann', { getToken })];
  new Rollcall({ getToken: signedOut }).signOut({ user: 'ann' });
  await until(() => open.events.reset.length && loading.rollcall.connectionState === 'disconnected');
  deliver?.(tokenOf('ann'));
  await soon();
  expect([open.server.session.closed, loading.server.sessions]).toEqual([1000, []]);
});

test.each([0, 1])('signed_out from getToken stops the client without an error, after %d tokens', async (tokens) => {
  let calls = 0;
  const { rollcall, events } = await tab('ann', { getToken: () => (calls++ < tokens ? tokenOf('ann') : signedOut()) });
  await pass(600_000);
  expect([rollcall.connectionState, rollcall.friends(), events.error]).toEqual(['disconnected', [], []]);
  expect([calls, vi.getTimerCount(), events.reset.length]).toEqual([tokens + 1, 0, tokens]);
});

test('signOut() warns if the user is unknown', () => {
  const warn = vi.spyOn(console, 'warn').mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  new Rollcall({ getToken: signedOut }).signOut();
  expect(warn).toHaveBeenCalledOnce();
});

test('a reset listener may call signOut()', async () => {
  const { rollcall, events } = await tab('cy');
  rollcall.on('reset', () => rollcall.signOut());
  rollcall.signOut();
  expect(events.reset).toHaveLength(1);
});
