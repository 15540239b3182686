// Tests the server SDK with scripted failures and invalid arguments.
import { expect, test } from 'vitest';
import { follow } from '../../src/server/feed.js';
import { Rollcall, RollcallError, verifyWebhook, type Options } from '../../src/server/index.js';
import { retryDelay, Transport } from '../../src/server/transport.js';
import { KEY, problem, script, SECRET, signed, until, type Reply } from '../support/scripted.js';

const client = (url: Options['url'], options: Partial<Options> = {}) =>
  new Rollcall({ url, key: KEY, onError: () => {}, ...options });

test('only writes of a user have an idempotency key', async () => {
  const node = await script(problem(503, 'unavailable'), {});
  const rollcall = client(node.url);
  await rollcall.status.clear('alice');
  await rollcall.status.clear('alice');
  await rollcall.status.get('alice');
  await rollcall.rooms.removeUser('call', 'alice');
  const [first, retry, second, ...others] = node.header('idempotency-key');
  expect(retry).toBe(first);
  expect(second).not.toBe(first);
  expect(others).toEqual([undefined, undefined]);
});

test('the delay grows to a limit, and is at least Retry-After', () => {
  expect(retryDelay(0, undefined)).toBeLessThanOrEqual(200);
  expect(retryDelay(3, undefined)).toBeGreaterThanOrEqual(800);
  expect(retryDelay(2_000, undefined)).toBeLessThanOrEqual(10_000);
  expect(retryDelay(0, new RollcallError('rate_limited', '', { retryAfter: 7 }))).toBe(7_000);
});

test('retries are limited', async () => {
  const node = await script(problem(503, 'unavailable'));
  const error = await client(node.url, { retries: 1 })
    .presences.get('alice')
    .catch((error: unknown) => error);
  expect(node.requests).toHaveLength(2);
  expect(error).toMatchObject({ code: 'unavailable', requestId: node.header('x-request-id')[1] });
});

test.each<[Reply, object]>([
  [problem(422, 'limit_exceeded'), { code: 'limit_exceeded' }],
  [problem(500, 'internal'), { code: 'internal' }],
  [problem(429, 'rate_limited', { 'retry-after': '3600' }), { code: 'rate_limited', retryAfter: 3_600 }],
  [{ body: '<html>' }, { code: 'unexpected_response' }],
  [
    { status: 307, headers: { location: '/elsewhere' } },
    { code: 'unexpected_response', status: 307 },
  ],
])('another failure is not retried: %j', async (reply, error) => {
  const node = await script(reply);
  await expect(client(node.url).presences.get('alice')).rejects.toMatchObject(error);
  expect(node.requests).toHaveLength(1);
});

test('a response that does not end times out', async () => {
  const rollcall = client((await script({ body: '{', hangs: true })).url, { timeout: 50, retries: 1 });
  await expect(rollcall.presences.get('alice')).rejects.toMatchObject({ code: 'timeout' });
});

test('a room is stale if any page is', async () => {
  const pages = [
    { members: ['a'], next: '1', stale: false },
    { members: [], next: '2', stale: true },
    { members: ['b'], next: null, stale: false, total: 2 },
  ];
  const node = await script(...pages.map((page) => ({ body: JSON.stringify(page) })));
  expect(await client(node.url).rooms.get('call')).toEqual({
    room: 'call',
    total: 2,
    members: ['a', 'b'],
    stale: true,
  });
});

test('failed heartbeats do not reach the block', async () => {
  const node = await script({ body: '{"session":"s","heartbeat_ms":1}' }, problem(503, 'unavailable'));
  const errors: Error[] = [];
  const rollcall = client(node.url, { retries: 0, onError: (error) => errors.push(error) });
  const result = await rollcall.sessions.hold('alice', {}, async () => {
    await until(() => errors.length).toBeGreaterThan(1);
    return 'done';
  });
  expect(result).toBe('done');
  expect(node.requests.map(({ method }) => method).join()).toMatch(/^POST,PUT,PUT.*,DELETE/);
  expect(node.header('idempotency-key')[1]).toBeUndefined();
});

test('invalid arguments send no request', async () => {
  const node = await script({});
  const rollcall = client(node.url);
  const many = Array.from({ length: 1_001 }, (_, number) => String(number));
  const calls: [() => unknown, string][] = [
    [() => rollcall.sessions.end('alice', '..'), 'not a valid session ID'],
    [() => rollcall.users.delete('me'), 'not a valid user ID'],
    [() => rollcall.users.delete(undefined as never), 'must be a string'],
    [() => rollcall.rooms.get(''), 'not a valid room ID'],
    [() => rollcall.createToken('alice', { expiresIn: 0 }), 'positive'],
    [() => rollcall.status.set('alice', 'dnd', { expiresIn: NaN }), 'number of seconds'],
    // @ts-expect-error A string is not a list of IDs.
    [() => rollcall.contacts.update('alice', { add: 'bob' }), 'must be an array'],
    [() => rollcall.contacts.update('alice', { add: ['0'], remove: many }), 'both'],
    [() => client(node.url, { key: 'auth.key' }), 'not its path'],
    [() => client(node.url, { key: '-----BEGIN PRIVATE KEY-----' }), 'Set algorithm'],
    [() => client(node.url, { algorithm: 'ES256' }), 'private key for ES256'],
    [() => client(node.url, { key: undefined }), 'Set key'],
    [() => client(node.url.replace('http://', '')), 'url must be'],
    [() => client([]), 'at least one'],
  ];
  for (const [call, message] of calls) await expect(Promise.resolve().then(call)).rejects.toThrow(message);
  expect(node.requests).toEqual([]);
});

const SNAPSHOT = 'event: snapshot\nid: start\ndata: {"presences":[]}\n\n';
const RESET = 'event: reset\nid: start\ndata: {}\n\n';
const stream = (...events: string[]) => ({ headers: { 'content-type': 'text/event-stream' }, body: events.join('') });
const goodbye = (reason: string, reconnect = true) =>
  `event: goodbye\nid: bye\ndata: ${JSON.stringify({ reason, reconnect, after_ms: 0 })}\n\n`;

test('the feed leaves a draining or silent node', async () => {
  const replies = [stream(goodbye('drain')), { ...stream(SNAPSHOT), hangs: true }, stream(goodbye('revoked', false))];
  const url = await Promise.all(replies.map(async (reply) => (await script(reply)).url));
  const transport = new Transport({ url, onError: () => {} }, () => 'token');
  await expect(follow(transport, {}, 100).next()).rejects.toMatchObject({ code: 'revoked' });
});

test.each(['return', 'abort'])('the feed closes its connection on %s', async (how) => {
  const node = await script({ ...stream(SNAPSHOT, RESET), hangs: true });
  const stop = new AbortController();
  const feed = client(node.url).presences.follow({ signal: stop.signal });
  await feed.next();
  expect(node.openResponses()).toBe(1);
  const last = how === 'return' ? feed.return(undefined) : feed.next();
  if (how === 'abort') stop.abort();
  expect((await last).done).toBe(true);
  await until(node.openResponses).toBe(0);
});

test.each([
  ['room.changed', { changes: [{ room: 'call-7', user: 'bob', present: false, users: 0, at: 1, version: 1041 }] }, {}],
  ['room.reset', {}, {}],
  ['room.synced', {}, {}],
  ['novel', 7, { type: 'other', name: 'novel' }],
])('the webhook event %s is parsed', async (type, data, differences) => {
  const event = { type, timestamp: '2026-12-25T08:00:00Z', data };
  const body = JSON.stringify(event);
  expect(await verifyWebhook(body, signed(body), SECRET)).toEqual({ ...event, ...differences });
  expect(await verifyWebhook(body, new Headers(signed(body)), SECRET)).toEqual({ ...event, ...differences });
});

test('a webhook request that is not authentic is rejected', async () => {
  const body = '{"type":"room.reset"}';
  const old = new Date(Date.now() - 6 * 60_000);
  for (const headers of [{}, signed('{}'), signed(body, `whsec_${'b2xk'.repeat(8)}`), signed(body, SECRET, old)]) {
    await expect(verifyWebhook(body, headers, SECRET)).rejects.toMatchObject({ code: 'invalid_signature' });
  }
  await expect(verifyWebhook(body, signed(body), '')).rejects.toThrow('whsec_');
  await expect(verifyWebhook(JSON.parse(body) as never, signed(body), SECRET)).rejects.toThrow('raw request body');
});
