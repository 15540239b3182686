// Tests groups with the real server.
import { afterAll, afterEach, expect, test, vi } from 'vitest';
import WebSocket from 'ws';
import { connect, type Group, type Rollcall } from '../../src/index.js';
import { record } from '../support/client.js';
import { Server, someone } from '../support/server.js';

const ROSTER_LIMIT = 600;
const server = await Server.start({
  ROLLCALL_LIMITS__ROSTER: String(ROSTER_LIMIT),
  ROLLCALL_AUTH__GROUPS_CLAIM: 'groups',
});
const open: Rollcall[] = [];

// Shortens the random waits.
vi.spyOn(Math, 'random').mockReturnValue(0.05);
const until = (condition: () => unknown) => expect.poll(condition, { timeout: 30_000, interval: 20 });
const users = ({ members }: Pick<Group, 'members'>) => members.map(({ user }) => user);
const addMembers = (id: string, add: string[]) => server.call('POST', `/v1/groups/${id}/members`, { add });

afterEach(() => {
  for (const rollcall of open.splice(0)) rollcall.close();
});
afterAll(() => server.remove());

function client(user: string, claims = () => ({})) {
  const rollcall = connect({ url: server.url, getToken: () => server.token(user, claims()), WebSocket });
  open.push(rollcall);
  return { rollcall, events: record(rollcall) };
}

/** Opens an HTTP session for each user, a few at a time. Returns the paths of the sessions. */
async function bringOnline(all: string[]): Promise<string[]> {
  const paths: string[] = [];
  const openSession = async (user: string) => {
    const { session } = (await server.call('POST', `/v1/users/${user}/sessions`)) as { session: string };
    paths.push(`/v1/users/${user}/sessions/${session}`);
  };
  for (let at = 0; at < all.length; at += 50) await Promise.all(all.slice(at, at + 50).map(openSession));
  return paths;
}

test('members see each other come, change and go, until they are removed', async () => {
  const [id, alice, bob] = [someone('acme'), someone('alice'), someone('bob')];
  await addMembers(id, [alice, bob]);
  const one = client(alice);
  const group = one.rollcall.group(id);
  await until(() => users(group)).toEqual([alice]);
  const two = client(bob);
  const bobs = two.rollcall.group(id);
  await until(() => users(bobs)).toEqual([alice, bob]);
  await two.rollcall.setStatus('dnd', { text: 'reading' });
  await until(() => group.members[1]).toMatchObject({ user: bob, status: 'dnd', text: 'reading' });
  await two.rollcall.setStatus('invisible');
  await until(() => users(group)).toEqual([alice]);
  expect(users(await group.page({ status: ['offline'] }))).toEqual([bob]);
  await two.rollcall.setStatus('online');
  await until(() => group.online).toBe(2);

  await server.call('DELETE', `/v1/groups/${id}/members/${bob}`);
  await until(() => bobs).toMatchObject({ status: 'removed', members: [] });
  await until(() => users(group)).toEqual([alice]);
  await expect(bobs.page()).rejects.toMatchObject({ code: 'forbidden' });
  expect(one.events.error).toEqual([]);
});

test('a groups claim grants a group that was forbidden, revokes it, and grants it again', async () => {
  const [id, alice] = [someone('acme'), someone('alice')];
  let groups: string[] = [];
  // Only a token with a later `iat` can add a group.
  let iat = Math.floor(Date.now() / 1_000) - 100;
  const { rollcall, events } = client(alice, () => ({ groups, iat: ++iat }));
  await until(() => rollcall.connectionState).toBe('connected');
  groups = [id];
  const group = rollcall.group(id);
  await until(() => users(group)).toEqual([alice]);
  expect(events.error).toEqual([]);
  groups = [];
  await rollcall.refreshToken();
  await until(() => group.status).toBe('removed');
  groups = [id];
  await rollcall.refreshToken();
  await until(() => users(group)).toEqual([alice]);
});

test('a new handle works right after the last one was released', async () => {
  const [id, alice] = [someone('acme'), someone('alice')];
  await addMembers(id, [alice]);
  const { rollcall } = client(alice);
  await until(() => rollcall.connectionState).toBe('connected');
  rollcall.group(id).unfollow();
  const group = rollcall.group(id);
  await until(() => users(group)).toEqual([alice]);
  await rollcall.setStatus('dnd');
  await until(() => group.members[0]?.status).toBe('dnd');
});

test('the client follows again after the server is killed, and no member is gone meanwhile', async () => {
  const [id, alice, bob] = [someone('acme'), someone('alice'), someone('bob')];
  await addMembers(id, [alice, bob]);
  const [one, two] = [client(alice), client(bob)];
  const group = one.rollcall.group(id);
  await until(() => users(group)).toEqual([alice, bob]);
  const counts = new Set<number>();
  group.on('change', ({ members }) => counts.add(members.length));
  await server.kill();
  await until(() => group.status).toBe('reconnecting');
  await server.run();
  await two.rollcall.setStatus('dnd');
  await until(() => group.members[1]).toMatchObject({ status: 'dnd', stale: false });
  expect([...counts]).toEqual([2]);
});

test('a roster of several frames grows too large, is paged and watched, and becomes complete again', async () => {
  const [id, alice] = [someone('large'), someone('alice')];
  const others = Array.from({ length: ROSTER_LIMIT }, (_, n) => `${id}-${String(n)}`);
  await addMembers(id, [alice, ...others]);
  // A frame holds 500 presences.
  const sessions = await bringOnline(others.slice(0, 520));
  const { rollcall, events } = client(alice);
  const group = rollcall.group(id);
  await until(() => group.members.length).toBe(521);
  await bringOnline(others.slice(520));
  await until(() => group).toMatchObject({ complete: false, members: [], online: ROSTER_LIMIT + 1 });

  const first = await group.page({ status: ['online'], limit: 400 });
  const second = await group.page({ status: ['online'], limit: 400, cursor: first.next });
  expect([first.members.length, second.next]).toEqual([400, null]);
  expect([...users(first), ...users(second)].sort()).toEqual([alice, ...others].sort());
  const row = `${id}-0`;
  rollcall.watch(row);
  await server.call('PUT', `/v1/users/${row}/status`, { status: 'dnd' });
  await until(() => rollcall.presence(row)?.status).toBe('dnd');

  await Promise.all(sessions.slice(0, 70).map((path) => server.call('DELETE', path)));
  await until(() => group).toMatchObject({ complete: true, members: { length: 531 }, online: 531 });
  expect(events.error).toEqual([]);
});
