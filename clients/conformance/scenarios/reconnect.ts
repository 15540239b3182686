// When a user client reconnects, and what happens to its session.
import assert from 'node:assert/strict';
import { scenariosFor } from '../src/scenario.js';
import { until } from '../src/wait.js';
import {
  attemptsWithin,
  connect,
  expireResumeToken,
  FIRST_BACKOFF_MS,
  openSocket,
  resumesAfter,
  staysClosed,
  survivesKill,
  waitsAfter,
} from './steps.js';

const scenario = scenariosFor('client');

scenario('replaces a stalled connection', async (t) => {
  await connect(t);
  await resumesAfter(t, (link) => link.stall());
});

for (const [status, code] of [
  [429, 'rate_limited'],
  [503, 'unavailable'],
] as const) {
  scenario(`honors Retry-After with ${String(status)}`, async (t) => {
    await connect(t);
    const rejected = t.proxy.attempts.length;
    // Longer than the backoff after two failures.
    t.proxy.script.push({ status, code, afterS: 11 });
    await resumesAfter(t, (link) => link.goodbye());
    await waitsAfter(t, rejected, 11_000);
  });
}

scenario('abandons a stalled handshake', async (t) => {
  await connect(t);
  t.proxy.script.push('hang');
  await resumesAfter(t, (link) => link.goodbye());
});

scenario('resumes after each lost connection', async (t) => {
  await connect(t);
  await resumesAfter(t, (link) => link.cut());
  await resumesAfter(t, (link) => link.cut());
});

scenario('moves to another node when its own is killed', (t) => survivesKill(t, connect));

scenario('waits as long as a goodbye asks, even for an unknown reason', async (t) => {
  await connect(t);
  await resumesAfter(t, async (link) => {
    const attempts = attemptsWithin(t, FIRST_BACKOFF_MS);
    link.goodbye('novel', FIRST_BACKOFF_MS + 500);
    assert.equal(await attempts, 0);
  });
});

scenario('backs off while the server is unreachable', async (t) => {
  await connect(t);
  const earlier = t.proxy.attempts.length;
  t.proxy.fault = () => 'drop';
  t.proxy.cut();
  // With the protocol's random delays, seven attempts fit in less than once in a million runs.
  assert.ok((await attemptsWithin(t, 10_000)) < 7, 'the client retries too often');
  await until(() => t.proxy.attempts.length >= earlier + 2);
});

scenario('restores activity and rich presence in a new session', async (t) => {
  await connect(t);
  const values = async () => {
    const current = (await t.cluster.sessions(t.alice)).find(
      ({ session }) => session === t.proxy.link.welcome?.session,
    );
    return [current?.activity, current?.meta];
  };
  await t.call('set_activity', { activity: 'idle' });
  await t.call('set_meta', { meta: { game: 'go' } });
  await until(values, ['idle', { game: 'go' }]);
  expireResumeToken(t);
  await t.proxy.reconnect((link) => link.goodbye());
  await until(values, ['idle', { game: 'go' }]);
  await resumesAfter(t, (link) => link.goodbye());
});

scenario('repeats an activity that was lost with the connection', async (t) => {
  await connect(t);
  const { link } = t.proxy;
  link.stall();
  await t.call('set_activity', { activity: 'idle' });
  await until(() => link.sentOf('activity').at(-1)?.state, 'idle');
  link.cut();
  await until(async () => (await t.cluster.presence(t.alice)).status, 'away');
});

scenario('ends its session when it is closed', async (t) => {
  await connect(t);
  await t.call('close');
  await until(() => t.cluster.sessions(t.alice), []);
  await staysClosed(t);
});

scenario('stays closed when its session is revoked', async (t) => {
  await connect(t);
  await t.cluster.call('DELETE', `/users/${t.alice}/sessions/${String(t.proxy.link.welcome?.session)}`);
  await staysClosed(t);
});

scenario('stays closed when it is replaced', async (t) => {
  await connect(t);
  const other = await openSocket(t, `/connect?resume=${String(t.proxy.link.welcome?.resume)}`, { sub: t.alice });
  await staysClosed(t);
  other.close();
});
