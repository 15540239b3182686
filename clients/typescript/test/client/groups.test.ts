// Tests groups against the mock server.
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { computed, ref } from 'vue';
import type { Group, Options } from '../../src/index.js';
import { connected, pass, soon, tokenFor } from '../support/client.js';
import { Mock, presence } from '../support/mock.js';

let server: Mock;

const online = (user: string, fields = {}) => presence(user, { status: 'online', version: 1, ...fields });
const users = ({ members }: Pick<Group, 'members'>) => members.map(({ user }) => user);
const change = (fields: object) =>
  server.session.push({ type: 'group', group: 'acme', presences: [], gone: [], ...fields });

beforeEach(() => {
  vi.useFakeTimers();
  vi.spyOn(Math, 'random').mockReturnValue(0.5);
  server = new Mock();
  server.groups.set('acme', [online('me'), online('bob')]);
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  vi.unstubAllGlobals();
});

async function following(id = 'acme', options: Partial<Options> = {}) {
  const getToken = vi.fn<() => string | Promise<string>>(() => tokenFor(3_600));
  const { rollcall, events } = await connected(server, { getToken, ...options });
  getToken.mockClear();
  const group = rollcall.group(id);
  /** The status and the members after each change. */
  const seen: string[] = [];
  group.on('change', () => seen.push(`${group.status} ${users(group).join()}`.trim()));
  await soon();
  return { rollcall, events, getToken, group, seen };
}

async function reconnect() {
  server.session.end();
  await pass(2_500);
}

test('changes apply to the roster, and other members keep their identity', async () => {
  const { group, rollcall } = await following();
  expect(group).toMatchObject({ id: 'acme', status: 'following', online: 2, complete: true, error: null });
  expect(users(group)).toEqual(['bob', 'me']);
  const me = group.members[1];
  change({ presences: [online('amy', { status: 'dnd', last_seen: null })], gone: ['bob'], online: 2 });
  expect(group.members).toMatchObject([{ user: 'amy', status: 'dnd', lastSeen: null }, { user: 'me' }]);
  expect(group.members[1]).toBe(me);
  expect(rollcall.friends()).toEqual([]);
});

test('a split roster appears at once, and replaces the previous one', async () => {
  server.partSize = 1;
  const { seen } = await following();
  server.groups.set('acme', [online('me'), online('cat'), online('amy')]);
  server.session.sendRoster('acme');
  expect(seen).toEqual(['following bob,me', 'following amy,cat,me']);
});

test('a roster that a lost connection cuts short is not mixed with the next one', async () => {
  const { group } = await following();
  const part = { presences: [online('amy')], online: 9, complete: true, more: true };
  server.session.push({ type: 'roster', id: null, group: 'acme', ...part });
  await reconnect();
  expect(users(group)).toEqual(['bob', 'me']);
});

test('a large group has only a count, until a complete roster follows', async () => {
  const { group } = await following();
  server.rosterLimit = 1;
  server.session.sendRoster('acme');
  const { members } = group;
  change({ online: 2_500 });
  expect(group).toMatchObject({ status: 'following', members: [], online: 2_500, complete: false });
  expect(group.members).toBe(members);
  server.rosterLimit = 2;
  server.session.sendRoster('acme');
  expect(group).toMatchObject({ members: { length: 2 }, online: 2, complete: true });
});

test('the members are stale during a reconnect, and following again needs no new token', async () => {
  const { group, seen, getToken } = await following();
  server.session.end();
  expect(group.members.map(({ stale }) => stale)).toEqual([true, true]);
  server.groups.set('acme', [online('me')]);
  await pass(2_500);
  expect(seen).toEqual(['following bob,me', 'reconnecting bob,me', 'following me']);
  expect(group.members[0]?.stale).toBe(false);
  expect(getToken).not.toHaveBeenCalled();
});

test('a closed client shows no members, and follows again after connect()', async () => {
  const { rollcall, seen } = await following();
  rollcall.close();
  rollcall.connect();
  await soon();
  expect(seen).toEqual(['following bob,me', 'loading', 'following bob,me']);
});

test('forbidden groups share one new token, and succeed without an error', async () => {
  const { rollcall, getToken, events } = await following();
  getToken.mockImplementation(() => {
    server.groups.set('a', []).set('b', []);
    return tokenFor(3_600);
  });
  const groups = [rollcall.group('a'), rollcall.group('b')];
  await soon();
  expect(groups.map(({ status }) => status)).toEqual(['following', 'following']);
  expect(getToken).toHaveBeenCalledOnce();
  expect(events.error).toEqual([]);
});

test('a rejected group is reported once, and tried again with each token and connection', async () => {
  const { rollcall, group, getToken, events, seen } = await following('globex');
  expect(group).toMatchObject({ status: 'rejected', error: { code: 'forbidden' } });
  seen.length = 0;
  await pass(60_000);
  await reconnect();
  expect(server.sessions.map((session) => session.sent('follow').length)).toEqual([2, 1]);
  expect(getToken).toHaveBeenCalledOnce();
  server.groups.set('globex', [online('eve')]);
  await rollcall.refreshToken();
  await soon();
  expect(seen).toEqual(['following eve']);
  expect(group.error).toBeNull();
  expect(events.error).toHaveLength(1);
});

test('a failing getToken is the cause of the rejection', async () => {
  const { rollcall, getToken } = await following();
  getToken.mockRejectedValue(new Error('down'));
  const group = rollcall.group('globex');
  await soon();
  expect(group).toMatchObject({
    status: 'rejected',
    error: { code: 'forbidden', cause: { code: 'token_unavailable' } },
  });
});

test('a removed user loses the members, and another group() call tries again', async () => {
  const { rollcall, group, events, seen, getToken } = await following();
  server.session.push({ type: 'unfollowed', group: 'acme' });
  await soon();
  expect(group).toMatchObject({ status: 'removed', members: [], online: 0, error: { code: 'forbidden' } });
  expect(events.error).toEqual([group.error]);
  rollcall.group('acme');
  await soon();
  expect(seen).toEqual(['following bob,me', 'removed', 'following bob,me']);
  expect(getToken).not.toHaveBeenCalled();
});

test('a user who was removed during a reconnect loses the members before getToken returns', async () => {
  const { getToken, seen } = await following();
  getToken.mockImplementation(() => new Promise((resolve) => setTimeout(resolve, 1_000, tokenFor(3_600))));
  server.groups.clear();
  await reconnect();
  expect(seen.at(-1)).toBe('loading');
  await pass(1_000);
  expect(seen.at(-1)).toBe('removed');
});

test('a temporary error is retried after its delay, unless the handle is released', async () => {
  const busy = { code: 'unavailable', detail: 'no quorum', after_ms: 1_000 };
  server.rejects.follow = [busy, busy];
  const { rollcall, group, events } = await following();
  const other = rollcall.group('globex');
  await soon();
  other.unfollow();
  expect(group).toMatchObject({ status: 'loading', error: { code: 'unavailable' } });
  await pass(1_000);
  expect(group).toMatchObject({ status: 'following', error: null });
  expect(server.session.sent('follow').map(({ group }) => group)).toEqual(['acme', 'globex', 'acme']);
  expect(events.error).toEqual([]);
});

test('other errors reject without a new token', async () => {
  server.rejects.follow = [{ code: 'limit_exceeded', detail: 'too many groups' }];
  const { group, getToken } = await following();
  expect(group).toMatchObject({ status: 'rejected', error: { code: 'limit_exceeded' } });
  expect(getToken).not.toHaveBeenCalled();
});

test('handles share one subscription, which ends with the last of them', async () => {
  const { rollcall, group } = await following();
  const second = rollcall.group('acme');
  expect(second.members).toBe(group.members);
  group.unfollow();
  group.unfollow();
  change({ gone: ['bob'], online: 1 });
  expect(group).toMatchObject({ status: 'unfollowed', members: [] });
  expect(users(second)).toEqual(['me']);
  expect(server.session.sent('unfollow')).toEqual([]);
  second.unfollow();
  expect(server.session.sent('unfollow')).toHaveLength(1);
  await reconnect();
  expect(server.session.sent('follow')).toEqual([]);
});

test('frames of an earlier subscription are ignored', async () => {
  const { rollcall, group } = await following();
  server.latency = 100;
  group.unfollow();
  const again = rollcall.group('acme');
  change({ presences: [online('amy')], online: 3 });
  server.session.push({ type: 'unfollowed', group: 'acme' });
  expect(again.status).toBe('loading');
  await pass(100);
  expect(users(again)).toEqual(['bob', 'me']);
});

test('a group works in a Vue ref', async () => {
  const { rollcall } = await connected(server);
  const group = ref(rollcall.group('acme'));
  const shown = computed(() => [group.value.status, ...users(group.value)]);
  expect(shown.value).toEqual(['loading']);
  await soon();
  expect(shown.value).toEqual(['following', 'bob', 'me']);
  group.value.unfollow();
  expect(shown.value).toEqual(['unfollowed']);
});

test('a page is filled from short responses, with the token of the connection', async () => {
  const { group, getToken } = await following('a+b', { url: 'wss://one.test/presence/' });
  getToken.mockClear();
  const responses = [
    { presences: [online('amy')], next: 'x+' },
    { presences: [], next: 'y' },
    { presences: [presence('bob', { last_seen: 7 })], next: 'z' },
  ];
  const fetch = vi.fn<typeof globalThis.fetch>(() => Promise.resolve(Response.json(responses.shift())));
  vi.stubGlobal('fetch', fetch);
  const page = await group.page({ status: ['online', 'offline'], limit: 2 });
  expect(page).toMatchObject({ members: [{ user: 'amy' }, { user: 'bob', lastSeen: 7 }], next: 'z' });
  const path = 'https://one.test/presence/v1/groups/a%2Bb/members';
  expect(fetch.mock.calls.map(([url]) => url)).toEqual([
    `${path}?limit=2&status=online%2Coffline`,
    `${path}?limit=1&status=online%2Coffline&cursor=x%2B`,
    `${path}?limit=1&status=online%2Coffline&cursor=y`,
  ]);
  expect(fetch.mock.calls[0]?.[1]?.headers).toEqual({ authorization: `Bearer ${server.session.token}` });
  expect(getToken).not.toHaveBeenCalled();
});

test.each([
  ['forbidden', () => Promise.resolve(Response.json({ code: 'forbidden', detail: 'no member' }, { status: 403 }))],
  ['unreachable', () => Promise.resolve(new Response('<h1>Bad gateway</h1>', { status: 502 }))],
  ['unreachable', () => Promise.resolve(Response.json({ message: 'Not found' }, { status: 404 }))],
  ['unreachable', () => Promise.reject(new TypeError('Failed to fetch'))],
  ['unreachable', () => new Promise(() => {})],
])('a page that fails rejects with %s (case %#)', async (code, fetch) => {
  const { rollcall } = await connected(server);
  vi.stubGlobal('fetch', fetch);
  const error = rollcall.groupMembers('acme').catch((error: unknown) => error);
  await pass(20_000);
  expect(await error).toMatchObject({ name: 'RollcallError', code });
});
