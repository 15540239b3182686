// React Native follows every redirect. These tests give Node.js such a `fetch` and `WebSocket`.
import { once } from 'node:events';
import { createServer, type IncomingMessage, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { Rollcall, type Options } from '../../src/index.js';
import { connected, record, tokenFor } from '../support/client.js';
import { Mock } from '../support/mock.js';

const nodeFetch = fetch;

class FollowingSocket extends WebSocket {
  constructor(url: string, protocols: string[]) {
    super(url, protocols, { followRedirects: true });
  }
}

beforeEach(() => {
  vi.stubGlobal('navigator', { product: 'ReactNative' });
  vi.stubGlobal('fetch', (url: string, init: RequestInit) => nodeFetch(url, { ...init, redirect: 'follow' }));
  vi.stubGlobal('WebSocket', FollowingSocket);
});
afterEach(() => void vi.useRealTimers().unstubAllGlobals());

async function listen(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return `http://127.0.0.1:${String((server.address() as AddressInfo).port)}`;
}

/** A client of a server that redirects everything to `/moved`, and the methods of the requests there that have received the token. */
async function redirectedClient(options: Partial<Options>) {
  const [token, leaks] = [tokenFor(3_600), [] as IncomingMessage['method'][]];
  const url = await listen((request, response) => {
    if (!request.url?.startsWith('/moved')) return void response.writeHead(307, { location: '/moved' }).end();
    if (request.rawHeaders.join().includes(token)) leaks.push(request.method);
    response.writeHead(404).end();
  });
  const rollcall = new Rollcall({ url, getToken: () => token, ...options });
  const { error: errors } = record(rollcall);
  onTestFinished(() => rollcall.close());
  rollcall.connect();
  await vi.waitFor(() => expect(errors).toMatchObject([{ code: 'unreachable' }]), { timeout: 60_000 });
  return { rollcall, leaks };
}

test.each(['websocket', 'polling'] as const)('no token follows the redirect of a %s handshake', async (transport) => {
  const { leaks } = await redirectedClient({ transport });
  expect(leaks).toEqual([]);
});

test('no token follows the redirect of a call', async () => {
  const { rollcall, leaks } = await redirectedClient({ transport: 'websocket' });
  await expect(rollcall.snooze(60)).rejects.toMatchObject({
    code: 'unreachable',
    cause: { message: expect.stringContaining('/moved. Set the url option') as string },
  });
  expect(leaks).toEqual([]);
});

test('without a redirect, the client connects and calls as usual', async () => {
  vi.useFakeTimers();
  const [server, requests] = [new Mock(), [] as string[]];
  vi.stubGlobal('WebSocket', server.WebSocket);
  vi.stubGlobal('fetch', (url: string, { method }: RequestInit) => {
    requests.push(`${String(method)} ${url}`);
    return Promise.resolve({ ok: true, status: 204, url: url.toLowerCase() });
  });
  const runtime = { WebSocket: undefined, fetch: undefined } as object;
  const { rollcall } = await connected(server, { url: 'http://One.test', ...runtime });
  onTestFinished(() => rollcall.close());
  await rollcall.deleteProfile();
  expect(rollcall.connectionState).toBe('connected');
  expect(requests).toEqual([
    'OPTIONS http://One.test/v1/connect',
    'OPTIONS http://One.test/v1/users/me/profile',
    'DELETE http://One.test/v1/users/me/profile?',
  ]);
});
