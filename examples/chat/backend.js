// The backend of a small chat: it signs tokens, manages contacts and relays messages.
import { createHmac, timingSafeEqual } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { extname } from 'node:path';

const rollcall = new URL(process.env.ROLLCALL_URL ?? 'http://127.0.0.1:7700');
const keyFile = process.env.ROLLCALL_AUTH_KEY ?? '../../rollcall-data/auth.key';
if (!existsSync(keyFile)) throw new Error(`${keyFile} is missing. Start Rollcall first: cargo run --release`);
const key = readFileSync(keyFile, 'utf8').trimEnd();
const port = Number(process.env.PORT ?? 8080);
const users = new Set();
const readers = new Set();

// Filled by the webhook in `rollcall.toml`. Without that configuration, no push notifications are sent.
const presences = new Map();
const secretFile = new URL('webhook.secret', import.meta.url);
const secret = Buffer.from(readFileSync(secretFile, 'utf8').trim().replace('whsec_', ''), 'base64');

/** Signs a token that is valid for ten minutes. Any JWT library can do this. */
function signToken(user, scope = 'user') {
  const part = (value) => Buffer.from(JSON.stringify(value)).toString('base64url');
  const iat = Math.floor(Date.now() / 1000);
  const claims = { sub: user, scope, rooms: ['chat'], iat, exp: iat + 600 };
  const signed = `${part({ alg: 'HS256', kid: 'local' })}.${part(claims)}`;
  return `${signed}.${createHmac('sha256', key).update(signed).digest('base64url')}`;
}

/** Adds contacts. Adding bob to alice's contacts lets bob see alice. In this chat all users are friends. */
async function befriend(user, friends) {
  const headers = {
    authorization: `Bearer ${signToken('chat', 'service')}`,
    'content-type': 'application/json',
  };
  const url = new URL(`/v1/users/${encodeURIComponent(user)}/contacts`, rollcall);
  const response = await fetch(url, {
    method: 'POST',
    headers,
    body: JSON.stringify({ add: friends }),
  });
  if (!response.ok) throw new Error((await response.json()).detail);
}

/** Verifies the webhook's signature and timestamp. Any Standard Webhooks library can do this. */
function isSigned(headers, text) {
  const { 'webhook-id': id, 'webhook-timestamp': timestamp, 'webhook-signature': signatures = '' } = headers;
  const hash = createHmac('sha256', secret).update(`${id}.${timestamp}.${text}`).digest('base64');
  const expected = Buffer.from(`v1,${hash}`);
  const isRecent = Math.abs(Date.now() / 1000 - Number(timestamp)) <= 300;
  // There are two signatures during secret rotation.
  const given = signatures.split(' ').map((signature) => Buffer.from(signature));
  return isRecent && given.some((one) => one.length === expected.length && timingSafeEqual(one, expected));
}

/** A real app calls its push service here. */
function push(user) {
  console.log(`push notification to ${user}`);
  for (const reader of readers) reader.write(`event: push\ndata: ${JSON.stringify(user)}\n\n`);
}

const routes = {
  // A real app gets the user from its login session. This one accepts any name.
  async 'POST /token'(request, response) {
    const user = await body(request);
    if (!users.has(user)) {
      const others = [...users];
      // Add the user before the first await, or two users who log in concurrently miss each other.
      users.add(user);
      try {
        await befriend(user, others);
        for (const other of others) await befriend(other, [user]);
      } catch (error) {
        users.delete(user);
        throw error;
      }
    }
    response.end(signToken(user));
  },
  async 'POST /messages'(request, response) {
    const message = JSON.parse(await body(request));
    for (const reader of readers) reader.write(`data: ${JSON.stringify(message)}\n\n`);
    for (const user of users) {
      if (user !== message.from && presences.get(user)?.status === 'offline') push(user);
    }
    response.end();
  },
  // Rollcall retries until it receives a 2xx response. Deliveries can arrive out of order, so keep the higher version.
  async 'POST /presence'(request, response) {
    const text = await body(request);
    if (!isSigned(request.headers, text)) return response.writeHead(401).end();
    const { type, data } = JSON.parse(text);
    if (type === 'presence.reset') {
      // All users who are not offline follow.
      for (const user of presences.keys()) presences.set(user, { status: 'offline', version: 0 });
    }
    if (type === 'presence.changed') {
      for (const presence of data.presences) {
        const known = presences.get(presence.user);
        if (!known || presence.version >= known.version) presences.set(presence.user, presence);
      }
    }
    response.end();
  },
  'GET /messages'(request, response) {
    response.writeHead(200, { 'content-type': 'text/event-stream' }).flushHeaders();
    readers.add(response);
    request.on('close', () => readers.delete(response));
  },
};

async function body(request) {
  let text = '';
  for await (const chunk of request.setEncoding('utf8')) text += chunk;
  return text;
}

const types = {
  '.html': 'text/html',
  '.css': 'text/css',
  '.js': 'text/javascript',
};

/** Serves the page and the built client. */
async function file(path, response) {
  const name = /^\/(rollcall-client\/)?([a-z-]+\.(?:html|css|js))$/.exec(path === '/' ? '/index.html' : path);
  if (!name) return response.writeHead(404).end();
  const folder = name[1] ? '../../clients/typescript/dist/' : 'page/';
  const content = await readFile(new URL(folder + name[2], import.meta.url));
  response.writeHead(200, { 'content-type': types[extname(name[2])] }).end(content);
}

// Accepts headers as large as Rollcall does, because a token with many groups can exceed the default of 16 KiB.
const server = createServer({ maxHeaderSize: 80 * 1024 }, (request, response) => {
  const { pathname } = new URL(request.url, 'http://chat');
  const route = routes[`${request.method} ${pathname}`] ?? (() => file(pathname, response));
  Promise.resolve(route(request, response)).catch((error) =>
    response.writeHead(error.code === 'ENOENT' ? 404 : 500).end(error.message),
  );
});

// Proxies WebSocket connections to Rollcall. They are then same-origin, which is always allowed.
server.on('upgrade', (request, socket, head) => {
  const upstream = connect(Number(rollcall.port || 80), rollcall.hostname, () => {
    const headers = request.rawHeaders.map((text, i) => text + (i % 2 ? '\r\n' : ': ')).join('');
    upstream.write(`GET ${request.url} HTTP/1.1\r\n${headers}\r\n`);
    upstream.write(head);
    upstream.pipe(socket).pipe(upstream);
  });
  upstream.on('error', () => socket.destroy()).on('close', () => socket.destroy());
  socket.on('error', () => upstream.destroy()).on('close', () => upstream.destroy());
});

server.listen(port, '127.0.0.1', () => console.log(`Open http://127.0.0.1:${server.address().port}/ in two windows.`));
