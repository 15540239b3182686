// @vitest-environment happy-dom
// Tests what page scripts see when a provider's client passes from page to page. navigation.test.ts has the real frameworks.
import { afterEach, assert, beforeEach, expect, test, vi } from 'vitest';
import { defineElements } from '../../src/elements/index.js';
import { pass, record } from '../support/client.js';
import { Mock, presence } from '../support/mock.js';
import { mint } from '../support/server.js';

const TOKEN_MS = 300;
let server: Mock;
let route: { status: number; ms: number };
let writers: string[];

defineElements({ url: 'http://one.test' });

const tokenOf = (sub: string) => mint('key', { sub, rooms: ['*'], exp: 2 ** 32 });
const settle = () => pass(3 * TOKEN_MS);

beforeEach(() => {
  vi.useFakeTimers();
  vi.spyOn(console, 'warn').mockReturnValue();
  server = new Mock();
  route = { status: 200, ms: TOKEN_MS };
  writers = [];
  signIn('ann');
  vi.stubGlobal('WebSocket', server.WebSocket);
  vi.stubGlobal('BroadcastChannel', undefined);
  vi.stubGlobal('fetch', async (_: unknown, { headers }: { headers?: { authorization: string } }) => {
    if (headers) writers.push(headers.authorization);
    const [token, { status, ms }] = [tokenOf(server.user), route];
    await new Promise((resolve) => setTimeout(resolve, ms));
    return { ok: status === 200, status, text: () => token, json: () => ({}) };
  });
});
afterEach(async () => {
  document.body.replaceChildren();
  await pass(2_000);
  sessionStorage.clear();
  localStorage.clear();
  vi.useRealTimers();
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
});

function signIn(user: string): void {
  server.user = user;
  server.contacts.clear();
  server.contacts.set(`${user}-friend`, presence(`${user}-friend`, { version: 1 }));
}

function render(attributes = '', content = '') {
  document.body.innerHTML = `<rollcall-provider token-url="/token" ${attributes}>${content}</rollcall-provider>`;
  const provider = document.querySelector('rollcall-provider');
  assert(provider?.client);
  return { provider, client: provider.client };
}

async function visit(attributes = '') {
  const page = render(attributes);
  await settle();
  return page;
}

async function fire(type: string, detail?: object): Promise<void> {
  document.body.dispatchEvent(new CustomEvent(type, { detail, bubbles: true }));
  await pass(0);
}

test.each(['ann', 'ben'])("a new page's script waits for the user, and then acts as %s", async (user) => {
  server.groups.set('team', [presence('colleague')]);
  const first = await visit();
  first.client.room('shared');
  await settle();
  const sentBefore = server.session.frames.length;
  signIn(user);
  const { client } = render();
  expect(client).toBe(first.client);
  const [events, watcher] = [record(client), vi.fn()];
  const [shared, group] = [client.room('shared', { by: user }), client.group('team')];
  client.room('own');
  client.watch('customer', watcher);
  client.setSessionMeta({ by: user });
  const writes = [client.setStatus('invisible'), client.setProfile({ name: user }), client.snooze(60)];
  server.session.push({ type: 'presence', presences: [presence('ann-friend', { version: 2 })] });
  await pass(TOKEN_MS - 1);
  expect([client.presence('ann-friend'), client.myStatus()]).toEqual([undefined, null]);
  expect([client.friends(), shared.members, events.presence, events.friends, writers].flat()).toEqual([]);
  expect(server.session.frames).toHaveLength(sentBefore);

  await settle();
  await Promise.all(writes);
  const { session, sessions } = server;
  expect(sessions).toHaveLength(user === 'ann' ? 1 : 3);
  expect(user === 'ann' ? session.frames[sentBefore] : sessions[1]?.frames[0]).toMatchObject({ status: 'invisible' });
  expect(new Set(writers)).toEqual(new Set([`Bearer ${tokenOf(user)}`]));
  expect(Object.fromEntries(session.rooms)).toEqual({ shared: { by: user }, own: {} });
  expect(session.sent('activity')).toMatchObject([{ meta: { by: user } }]);
  expect([shared.status, group.status]).toEqual(['joined', 'following']);
  expect(watcher).toHaveBeenCalledOnce();
  expect(new Set(events.friends.flat().map((friend) => friend.user))).toEqual(new Set([`${user}-friend`]));
  expect(events).toMatchObject({ reset: [], connection: ['connected'] });
});

test('of the writes of a page that was never verified, only invisible passes to another user', async () => {
  await visit();
  const { client } = render();
  const results = Promise.allSettled([client.setStatus('invisible'), client.setProfile({ name: 'Ann' })]);
  signIn('ben');
  await visit();
  expect(server.sessions.at(-2)?.sent('status')).toMatchObject([{ status: 'invisible' }]);
  expect(await results).toMatchObject([{ status: 'fulfilled' }, { reason: { code: 'closed' } }]);
});

test('a held write fails if nobody is signed in', async () => {
  await visit();
  route.status = 401;
  await Promise.all([expect(render().client.setStatus('dnd')).rejects.toMatchObject({ code: 'closed' }), settle()]);
});

test.each(['data-turbo-permanent', 'hx-preserve'])('user is not trusted on the next page with %s', async (name) => {
  const { provider, client } = await visit(`user="ann" ${name}`);
  signIn('ben');
  document.body.replaceChildren(provider);
  expect(provider.client?.friends()).toEqual([]);
  await settle();
  expect(client.friends()).toMatchObject([{ user: 'ben-friend' }]);
});

test('a submission causes a check despite user, and hides nothing', async () => {
  const { client } = await visit('user="ann"');
  const onVerifying = vi.fn();
  client.on('verifying', onVerifying);
  route.status = 401;
  await fire('turbo:submit-end');
  await settle();
  expect(client.connectionState).toBe('disconnected');
  expect(onVerifying).not.toHaveBeenCalled();
});

test('the session ends after 15 seconds of failed checks, and returns with the route', async () => {
  await visit();
  route.status = 500;
  await visit();
  const room = render().client.room('ticket');
  await pass(14_000);
  expect(server.session.closed).toBeUndefined();
  await pass(100);
  expect(server.session.closed).toBe(1000);
  await pass(60_000);
  expect(server.sessions).toHaveLength(1);
  route.status = 200;
  await pass(62_000);
  expect(room.status).toBe('joined');
});

test('a slow route keeps the session', async () => {
  await visit();
  route.ms = 18_000;
  const { client } = render();
  await pass(19_000);
  expect([client.verifying, server.sessions[0]?.closed]).toEqual([false, undefined]);
});

test('quick visits do not postpone leaving a room', async () => {
  for (const room of ['1', '2', '3', '4']) {
    render('user="ann"').client.room(room);
    await pass(2_400);
  }
  expect([...server.session.rooms.keys()]).toEqual(['3', '4']);
});

test('room handles and their state end with the page, and the membership lasts', async () => {
  const earlier = render('user="ann"').client.room('ticket', { editing: true });
  await settle();
  const room = render('user="ann"').client.room('ticket');
  await pass(5_000);
  expect([earlier.status, server.session.rooms.get('ticket'), server.session.sent('leave')]).toEqual(['left', {}, []]);
  room.leave();
  expect(server.session.sent('leave')).toHaveLength(1);
});

test('listeners and watches end with the page', async () => {
  const { client } = await visit();
  const listener = vi.fn();
  client.on('presence', listener);
  client.watch('ann-friend', listener);
  await visit();
  server.change('ann-friend', { version: 2 });
  expect(listener).not.toHaveBeenCalled();
});

test('frequent morphs hide the data only after a submission, and only for one request', async () => {
  const { client } = await visit();
  route.ms = 1_300;
  const hidden = [];
  for (let second = 0; second < 6; second++) {
    if (second === 2) await fire('turbo:submit-end');
    await fire('turbo:morph');
    hidden.push(client.verifying);
    await pass(1_000);
  }
  expect(hidden).toEqual([false, false, true, true, false, false]);
});

test("a new page's resolver replaces the cached names, which are shown meanwhile", async () => {
  const shown = () => document.querySelector('rollcall-name')?.shadowRoot?.textContent;
  for (const name of ['First', 'Second']) {
    render('user="ann"', '<rollcall-name user="7"></rollcall-name>').provider.resolveUsers = () =>
      new Promise((resolve) => setTimeout(resolve, 100, [{ id: 7, name }]));
    await pass(99);
    expect(shown()).toBe(name === 'First' ? '7' : 'First');
    await settle();
    expect(shown()).toBe(name);
  }
});

test.each(['get', 'post'])('content that htmx appends to the body after a %s hides nothing', async (verb) => {
  const { client } = await visit();
  const elt = document.createElement('button');
  elt.setAttribute('hx-swap', 'beforeend');
  await fire('htmx:afterSwap', { requestConfig: { verb, elt } });
  expect(client.verifying).toBe(false);
});

test("another user's cached page resumes the tab's session, and leaves its rooms", async () => {
  await visit();
  window.dispatchEvent(Object.assign(new Event('pagehide'), { persisted: true }));
  signIn('ben');
  sessionStorage.setItem('rollcall.rooms', 'later');
  sessionStorage.setItem('rollcall.resume', 'of-ben');
  window.dispatchEvent(Object.assign(new Event('pageshow'), { persisted: true }));
  await pass(4_000);
  expect(server.session.url.searchParams.get('resume')).toBe('of-ben');
  expect(server.session.sent('leave')).toMatchObject([{ room: 'later' }]);
});

test("a sign-in is announced although another tab's announcement arrives before the token", async () => {
  const channel = Object.assign(new EventTarget(), { postMessage: vi.fn(), close: vi.fn() });
  vi.stubGlobal('BroadcastChannel', function (name: string) {
    return name === 'rollcall.login' ? channel : Object.assign(new EventTarget(), { close: vi.fn() });
  });
  render();
  await pass(1);
  channel.dispatchEvent(new MessageEvent('message', { data: { identity: null } }));
  await settle();
  expect(channel.postMessage).toHaveBeenCalledOnce();
});

test('a status menu logs no error while the token is slow', async () => {
  const error = vi.spyOn(console, 'error').mockReturnValue();
  route.ms = 4_000;
  const { client } = render('', '<rollcall-status-menu details></rollcall-status-menu>');
  await pass(5_000);
  expect([client.connectionState, error.mock.calls]).toEqual(['connected', []]);
});
