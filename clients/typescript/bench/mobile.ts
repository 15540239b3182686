// Measures the traffic of idle connections, and what a friend sees of a phone. It takes ten minutes.
// Usage: ROLLCALL=path/to/rollcall npm run bench:mobile
import { once } from 'node:events';
import { createConnection, createServer, type AddressInfo, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { WebSocket } from 'ws';
import { connect, type Rollcall } from '../src/index.js';
import { Server, someone } from '../test/support/server.js';

const LONG_PING_MS = 300_000;
/** A multiple of every ping interval, so that the result scales to an hour. */
const WINDOW_MS = 2 * LONG_PING_MS;
/** Traffic after this much silence counts as a wake-up. */
const WAKE_UP_GAP_MS = 1_000;
/** Keeps the handshake out of the window, and the window's ends away from pings. */
const SETTLE_MS = 7_500;

const server = await Server.start();

/** A TCP proxy that counts the payload in both directions. */
async function startLink() {
  const sockets: Socket[] = [];
  const traffic = { bytes: 0, segments: 0, wakeUps: 0 };
  let lastAt = 0;
  const count = ({ length }: Buffer) => {
    traffic.bytes += length;
    traffic.segments++;
    if (Date.now() - lastAt > WAKE_UP_GAP_MS) traffic.wakeUps++;
    lastAt = Date.now();
  };
  const proxy = createServer((client) => {
    const upstream = createConnection(Number(new URL(server.url).port), '127.0.0.1');
    for (const socket of [client, upstream]) sockets.push(socket.on('data', count).on('error', () => {}));
    client.pipe(upstream).pipe(client);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  return { url: `http://127.0.0.1:${String((proxy.address() as AddressInfo).port)}`, traffic, sockets };
}

const connected = (client: Rollcall) =>
  new Promise<Rollcall>((resolve) => {
    client.on('connection', (state) => state === 'connected' && resolve(client));
  });

const open = (url: string, pingMs = 0, user = someone('phone')) =>
  connected(connect({ url, pingMs, WebSocket, getToken: () => server.token(user) }));

/** A client that sends no pings, and only responds to those of the server. */
function openPassive(url: string, query = '') {
  const headers = { authorization: `Bearer ${server.token(someone('phone'))}` };
  return once(new WebSocket(`${url}/v1/connect${query}`, { headers }), 'message');
}

async function idleHour(client: string, start: (url: string) => Promise<unknown>) {
  const { url, traffic } = await startLink();
  await start(url);
  await sleep(SETTLE_MS);
  traffic.bytes = traffic.segments = traffic.wakeUps = 0;
  await sleep(WINDOW_MS);
  const perHour = Object.entries(traffic).map(([name, value]) => [name, (value * 3_600_000) / WINDOW_MS] as const);
  return { client, ...Object.fromEntries(perHour) };
}

/** Watches for longer than the server takes to give up on the old connection. */
async function friendsView(event: string, cause: (phone: Rollcall, sockets: Socket[]) => void) {
  const [alice, bob, { url, sockets }] = [someone('alice'), someone('bob'), await startLink()];
  await server.befriend(alice, bob);
  const phone = await open(url, LONG_PING_MS, alice);
  const friend = await open(server.url, 0, bob);
  await sleep(SETTLE_MS);
  const began = Date.now();
  const elapsed = () => `${((Date.now() - began) / 1_000).toFixed(1)} s`;
  const result = { event, reconnected: 'never', friendSaw: [] as string[] };
  friend.on('presence', ({ status }) => result.friendSaw.push(`${status} after ${elapsed()}`));
  void connected(phone).then(() => (result.reconnected = elapsed()));
  cause(phone, sockets);
  await sleep(WINDOW_MS);
  return result;
}

try {
  const idle = Promise.all([
    idleHour('JavaScript, default', open),
    idleHour('JavaScript, ping_ms=300000', (url) => open(url, LONG_PING_MS)),
    idleHour('JavaScript, suspended', async (url) => (await open(url)).suspend()),
    idleHour('server pings only, default', openPassive),
    idleHour('server pings only, ping_ms=300000', (url) => openPassive(url, `?ping_ms=${String(LONG_PING_MS)}`)),
  ]);
  const views = Promise.all([
    friendsView('network change, old connection closed', (phone, sockets) => {
      for (const socket of sockets) socket.destroy();
      phone.resume();
    }),
    friendsView('network change, old connection silent', (phone, sockets) => {
      for (const socket of sockets) socket.unpipe().pause();
      phone.resume();
    }),
    friendsView('suspend()', (phone) => void phone.suspend()),
  ]);
  console.log(`Traffic per hour, extrapolated from ${String(WINDOW_MS / 1_000)} s:`);
  for (const table of await Promise.all([idle, views])) console.table(table);
} finally {
  await server.remove();
}
process.exit();
