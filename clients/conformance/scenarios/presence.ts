// How a user client stores presences.
import assert from 'node:assert/strict';
import { type Presence } from '../src/cluster.js';
import { scenariosFor, type Context } from '../src/scenario.js';
import { found, until } from '../src/wait.js';
import { connect, presence, seesChange, shows, UNKNOWN_FRAME, view, withUnknownFields } from './steps.js';

const scenario = scenariosFor('client');

function inject(t: Context, user: string, fields: Partial<Presence>): void {
  t.proxy.link.push({ type: 'presence', presences: [presence(user, fields)] });
}

async function showsBob(t: Context, status: string, stale: boolean): Promise<void> {
  await shows(t, ({ presences }) => [presences[t.bob]?.status, presences[t.bob]?.stale], [status, stale]);
}

scenario('follows changes of the contact list', async (t) => {
  await connect(t);
  await t.cluster.befriend(t.alice, t.carol);
  await t.cluster.call('DELETE', `/users/${t.alice}/contacts/${t.bob}`);
  await shows(t, ({ presences }) => Object.keys(presences), [t.carol]);
});

scenario('catches up on the contact list after a reconnect', async (t) => {
  await connect(t);
  await t.proxy.outage(async () => {
    await t.cluster.befriend(t.alice, t.carol);
    await t.cluster.call('DELETE', `/users/${t.alice}/contacts/${t.bob}`);
  });
  await shows(t, ({ presences }) => Object.keys(presences), [t.carol]);
});

scenario('version order decides, not arrival order', async (t) => {
  await connect(t);
  inject(t, t.bob, { version: 2 ** 52, text: 'newer' });
  inject(t, t.bob, { version: 2 ** 52 - 1, text: 'older' });
  // Once carol appears, the client has processed both.
  await t.cluster.befriend(t.alice, t.carol);
  await shows(t, ({ presences }) => t.carol in presences, true);
  assert.equal((await view(t)).presences[t.bob]?.text, 'newer');
});

scenario('version 0 replaces any version, also after a reconnect', async (t) => {
  await connect(t);
  const block = () => t.cluster.call('POST', `/users/${t.bob}/blocks`, { add: [t.alice] });
  await block();
  await shows(t, ({ presences }) => presences[t.bob]?.version, 0);
  await t.cluster.call('POST', `/users/${t.bob}/blocks`, { remove: [t.alice] });
  await showsBob(t, 'online', false);
  await t.proxy.outage(block);
  await showsBob(t, 'offline', false);
});

scenario('stale changes at the same version, also after a reconnect', async (t) => {
  await connect(t);
  const { version } = await t.cluster.presence(t.bob);
  for (const stale of [true, false, true]) {
    inject(t, t.bob, { version, stale });
    await showsBob(t, 'online', stale);
  }
  t.proxy.link.goodbye();
  await showsBob(t, 'online', false);
});

async function losesStaleAtVersion0(t: Context, reconnect: () => unknown): Promise<void> {
  await connect(t);
  await t.cluster.call('POST', `/users/${t.bob}/blocks`, { add: [t.alice] });
  await showsBob(t, 'offline', false);
  inject(t, t.bob, { status: 'offline', version: 0, stale: true });
  await showsBob(t, 'offline', true);
  await t.proxy.reconnect(reconnect);
  await showsBob(t, 'offline', false);
}

scenario('version 0 loses stale after a reconnect', (t) => losesStaleAtVersion0(t, () => t.proxy.link.goodbye()));

scenario(['version 0 loses stale after a suspension', 'suspend'], (t) =>
  losesStaleAtVersion0(t, async () => {
    await t.call('suspend');
    await found(() => t.proxy.link.closeCode);
    await t.call('resume');
  }),
);

scenario(['shows friends as stale, not offline, without a connection', 'local_stale'], async (t) => {
  await connect(t);
  await t.proxy.outage(() => showsBob(t, 'online', true));
  await showsBob(t, 'online', false);
});

scenario(['does not download unchanged friends again', 'known_versions'], async (t) => {
  await connect(t);
  await t.proxy.reconnect((link) => link.goodbye());
  const snapshot = await found(() => t.proxy.link.received.find(({ type }) => type === 'snapshot'));
  assert.deepEqual(snapshot.presences, []);
  await showsBob(t, 'online', false);
});

scenario(['shows unconfirmed friends as stale until they are sent', 'known_versions'], async (t) => {
  await connect(t);
  const { version } = await t.cluster.presence(t.bob);
  t.proxy.rewrite = (frame) => [frame.type === 'snapshot' ? { ...frame, unconfirmed: [t.bob] } : frame];
  await t.proxy.reconnect((link) => link.goodbye());
  // Once carol appears, the client has processed the snapshot.
  await t.cluster.befriend(t.alice, t.carol);
  await shows(t, ({ presences }) => t.carol in presences, true);
  await showsBob(t, 'online', true);
  inject(t, t.bob, { version });
  await showsBob(t, 'online', false);
});

scenario(['watches again after a transient error and a reconnect', 'watch'], async (t) => {
  await t.cluster.call('POST', `/users/${t.carol}/contacts`, { add: [t.alice] });
  await t.cluster.bringOnline(t.carol);
  await connect(t);
  t.proxy.failOnce.add('watch');
  await t.call('watch', { users: [t.carol] });
  await seesChange(t, t.carol);
  await t.proxy.reconnect((link) => link.goodbye());
  await seesChange(t, t.carol);
});

scenario('sets the manual status', async (t) => {
  await connect(t);
  await t.call('set_status', { status: 'dnd', text: 'café 🎲' });
  await until(async () => (await t.cluster.presence(t.alice)).text, 'café 🎲');
});

scenario(['shows a manual status that was set elsewhere', 'my_status'], async (t) => {
  await connect(t);
  await t.cluster.call('PUT', `/users/${t.alice}/status`, { status: 'invisible' });
  await shows(t, ({ my_status }) => my_status, 'invisible');
});

scenario('accepts unknown fields, frames and statuses', async (t) => {
  t.proxy.rewrite = (frame) => [withUnknownFields(frame), UNKNOWN_FRAME];
  await t.cluster.call('POST', `/groups/${t.group}/members`, { add: [t.alice] });
  await connect(t);
  const { link } = t.proxy;
  await t.call('join', { room: t.room, state: { x: 1 } });
  await t.call('follow', { group: t.group });
  await shows(t, ({ rooms }) => rooms[t.room], { [t.alice]: { x: 1 } });
  await shows(t, ({ rosters }) => rosters[t.group], { [t.alice]: 'online' });
  await seesChange(t);
  inject(t, t.bob, { version: 2 ** 52, status: 'novel' });
  await shows(t, ({ presences }) => presences[t.bob]?.version, 2 ** 52);
  assert.equal(link.closeCode, undefined);
});
