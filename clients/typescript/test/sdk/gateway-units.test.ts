// Tests the parts of a gateway that need no server.
import { expect, onTestFinished, test, vi } from 'vitest';
import { Dispatcher } from '../../src/server/gateway/dispatcher.js';
import type { StreamEvent } from '../../src/server/gateway/frames.js';
import { Inbox } from '../../src/server/gateway/inbox.js';
import { Relocation } from '../../src/server/gateway/relocation.js';
import { Requests, type RequestFrame } from '../../src/server/gateway/requests.js';
import { StatusOrder } from '../../src/server/gateway/status-order.js';
import { StreamState } from '../../src/server/gateway/stream-state.js';

function merged(...events: object[]): StreamEvent[] {
  const [inbox, before] = [new Inbox(), structuredClone(events)];
  for (const event of events) inbox.add(event as StreamEvent);
  expect(events).toEqual(before);
  return inbox.events();
}

test('unread presences merge, but not across a snapshot', () => {
  const bob = (version: number, type = 'presence') => ({ type, presences: [{ user: 'bob', version }] });
  expect(merged(bob(1), bob(0), bob(3, 'snapshot'), bob(4))).toEqual([bob(0), bob(3, 'snapshot'), bob(4)]);
});

test('unread roster changes merge for each group', () => {
  const change = (group: string, user: string, gone: string) => ({
    type: 'group',
    group,
    presences: [{ user }],
    gone: [gone],
  });
  const [other, last] = [change('h', 'c', 'd'), change('g', 'b', 'a')];
  expect(merged(change('g', 'a', 'b'), other, last)).toEqual([last, other]);
});

test('unread room changes add up, until a member returns', () => {
  const room = (fields: object) => ({ type: 'room', room: 'r', joined: [], changed: [], left: [], ...fields });
  const at = (x: number, ...members: string[]) => members.map((member) => ({ member, state: { x } }));
  const returned = room({ joined: at(3, 'c') });
  const events = [{ joined: at(1, 'a', 'b') }, { changed: at(2, 'a', 'c', 'd') }, { left: ['b', 'c'], total: 2 }];
  const sum = room({ joined: at(2, 'a'), changed: at(2, 'd'), left: ['c'], total: 2 });
  expect(merged(...events.map(room), returned)).toEqual([sum, returned]);
});

test('waiting calls are superseded, except for the first invisible', () => {
  const requests = new Requests();
  const calls: RequestFrame[] = [
    { type: 'status', status: 'away' },
    { type: 'status', status: 'invisible' },
    { type: 'state', room: 'a', state: { x: 1 } },
    { type: 'state', room: 'b', state: { x: 1 } },
    { type: 'state', room: 'a', state: { x: 2 } },
    { type: 'status', status: 'dnd' },
    { type: 'unwatch', users: ['bob'] },
    { type: 'clear_status' },
  ];
  for (const frame of calls) void requests.add(frame);
  requests.restore([{ type: 'watch', users: ['amy', 'bob'] }]);
  const expected = [calls[1], { type: 'watch', users: ['amy'] }, calls[3], calls[4], calls[6], calls[7]];
  expect(requests.takeAll().map(({ frame }) => frame)).toEqual(expected);
});

test('superseded joins count toward the limit of pending calls', () => {
  const requests = new Requests();
  for (let pair = 0; pair < 100; pair++)
    for (const type of ['join', 'leave'] as const) void requests.add({ type, room: 'a' });
  expect(() => requests.add({ type: 'join', room: 'a' })).toThrow('too many');
});

test.each([false, true])('a conflict on a rejoin is one removal and no error (also notified: %s)', async (notified) => {
  const [schedule, restored, rejected, close, report] = [vi.fn(), vi.fn(), vi.fn(), vi.fn(), vi.fn()];
  const owner = { dispatcher: new Dispatcher(), canRecreate: true, schedule, restored, rejected, close, report };
  const emit = vi.spyOn(owner.dispatcher, 'emit');
  const stream = new StreamState({ stream: 1, user: 'alice' }, false, owner, new StatusOrder());
  stream.onOpened(true);
  const joined = stream.request({ type: 'join', room: 'r' });
  expect(stream.take()).toEqual({ stream: 1, frame: { type: 'join', id: 1, room: 'r' } });
  stream.receive({ type: 'ok', id: 1 });
  await joined;
  stream.onInterrupted();
  stream.onOpened(false);
  expect(stream.take()).toMatchObject({ frame: { id: 2, resume: true, recreate: true } });
  emit.mockClear();
  if (notified) stream.receive({ type: 'removed', room: 'r' });
  stream.receive({ type: 'error', id: 2, code: 'conflict', detail: 'removed' });
  expect(emit.mock.calls.map(([, event]) => event)).toEqual([{ type: 'removed', room: 'r' }]);
  expect([stream.hasRooms, report.mock.calls]).toEqual([false, []]);
});

test('the time between moves doubles', async () => {
  const now = vi.spyOn(performance, 'now');
  onTestFinished(() => now.mockRestore());
  const [relocation, moves] = [new Relocation(), [] as number[]];
  for (let second = 0; second < 1_000; second++) {
    now.mockReturnValue(second * 1_000);
    if (await relocation.onRejected('a', ['a', 'b'], (url) => Promise.resolve(url === 'b'))) moves.push(second);
  }
  expect(moves).toEqual([1, 31, 91, 211, 451, 751]);
});
