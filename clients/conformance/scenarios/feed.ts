// The change feed of a server SDK.
import assert from 'node:assert/strict';
import { scenariosFor, type Context } from '../src/scenario.js';
import { until } from '../src/wait.js';
import { createSdk, presence, seesChange, survivesKill, waitsAfter, withUnknownFields, type View } from './steps.js';

const scenario = scenariosFor('feed');

const feedView = (t: Context) => t.call<View>('feed_view');
const event = (name: string, id: string, data: object) =>
  `event: ${name}\nid: ${id}\ndata: ${JSON.stringify(data)}\n\n`;
const stream = (...events: string[]) => ({ status: 200, type: 'text/event-stream', body: events.join('') });

async function follow(t: Context): Promise<void> {
  await t.cluster.bringOnline(t.bob);
  await createSdk(t);
  await t.call('feed');
  await until(async () => (await feedView(t)).presences[t.bob]?.status, 'online');
}

scenario('resumes without a reset or a gap', async (t) => {
  await follow(t);
  await seesChange(t, t.bob, feedView);
  await t.proxy.outage(() => t.cluster.setText(t.bob, 'missed'));
  await until(async () => (await feedView(t)).presences[t.bob]?.text, 'missed');
  assert.equal((await feedView(t)).resets, 1);
});

scenario('moves to another node when its own is killed', (t) => survivesKill(t, follow, feedView));

scenario('honors Retry-After', async (t) => {
  await follow(t);
  const rejected = t.proxy.attempts.length;
  t.proxy.script.push({ status: 503, code: 'unavailable', afterS: 6 });
  t.proxy.cut();
  await waitsAfter(t, rejected, 6_000);
  await seesChange(t, t.bob, feedView);
});

scenario('skips unknown and incomplete events, and ends at a permanent error', async (t) => {
  const snapshot = event('snapshot', 'start', { presences: [] });
  // U+2028 ends a line for some libraries, but not in an event stream.
  const change = (id: string, user: string) =>
    event('presence', id, withUnknownFields({ presences: [presence(user, { text: 'a\u2028b' })] }));
  t.proxy.script.push(
    // Resuming from this ID would skip the reset.
    stream(snapshot),
    stream(
      snapshot,
      event('reset', 'start', {}),
      ':\n\nevent: novel\ndata: ?\n\n',
      change('1', t.bob),
      change('2', t.carol).slice(0, -9),
    ),
    stream(event('goodbye', 'bye', { reason: 'token_expired', reconnect: true, after_ms: 0 })),
  );
  t.proxy.fault = () => ({ status: 401, code: 'unauthenticated' });
  await createSdk(t);
  await t.call('feed');
  await until(async () => (await feedView(t)).error, 'unauthenticated');
  assert.deepEqual(
    Object.values((await feedView(t)).presences).map(({ text }) => text),
    ['a\u2028b'],
  );
  assert.deepEqual(
    t.proxy.attempts.map(({ headers }) => headers['last-event-id']),
    [undefined, undefined, '1', 'bye'],
  );
});
