// Tests a page with many friends in a real browser. CHROMIUM is its path. Without it, this test is skipped.
import { build } from 'esbuild';
import { createServer, type Server as WebServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { chromium, type Browser, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Server } from '../support/server.js';

const executablePath = process.env.CHROMIUM;
const FRIENDS = 2_000;
const CHANGES = 100;

const friends = Array.from({ length: FRIENDS }, (_, n) => `friend-${String(n).padStart(4, '0')}`);

/** Each friend is a component of its own. */
const app = `
  import { createElement as h } from 'react';
  import { createRoot } from 'react-dom/client';
  import { RollcallProvider, useFriends, usePresence } from './dist/react.js';

  Object.assign(window, { listRenders: 0, friendRenders: 0 });
  const [url, token] = decodeURIComponent(location.hash.slice(1)).split(' ');

  function Friends() {
    window.listRenders++;
    const users = useFriends((friends) => friends.map(({ user }) => user));
    return h('ul', null, users.map((user) => h(Friend, { key: user, user })));
  }

  function Friend({ user }) {
    window.friendRenders++;
    const friend = usePresence(user);
    return h('li', null, user, ' ', friend?.status, ' ', friend?.text);
  }

  createRoot(document.body).render(h(RollcallProvider, { url, getToken: () => token }, h(Friends)));
`;

interface Counts {
  listRenders: number;
  friendRenders: number;
}

describe.runIf(executablePath)('a page with 2,000 friends', () => {
  let web: WebServer;
  let server: Server;
  let browser: Browser;
  let page: Page;
  /** The bytes of all WebSocket frames so far. */
  let bytes = 0;

  beforeAll(async () => {
    const bundle = await build({
      stdin: { contents: app, resolveDir: '.' },
      bundle: true,
      minify: true,
      define: { 'process.env.NODE_ENV': '"production"' },
      write: false,
    });
    const script = bundle.outputFiles[0]?.text ?? '';
    web = createServer((_, response) => {
      response.setHeader('content-type', 'text/html');
      response.end(`<!doctype html><meta charset="utf-8"><title>Friends</title><body><script>${script}</script>`);
    });
    await new Promise<void>((resolve) => web.listen(0, '127.0.0.1', resolve));
    const origin = `http://127.0.0.1:${String((web.address() as AddressInfo).port)}`;
    server = await Server.start({
      ROLLCALL_HTTP__ALLOWED_ORIGINS: JSON.stringify([origin]),
      // This test sends no heartbeats.
      ROLLCALL_PRESENCE__SESSION_TTL_MS: '3600000',
    });
    await inTurns(friends, async (friend) => {
      await server.call('POST', `/v1/users/${friend}/contacts`, { add: ['viewer'] });
      await server.call('POST', `/v1/users/${friend}/sessions`, { device: 'web' });
    });
    for (const part of [friends.slice(0, 1_000), friends.slice(1_000)]) {
      await server.call('POST', '/v1/users/viewer/contacts', { add: part });
    }
    browser = await chromium.launch({ ...(executablePath && { executablePath }), args: ['--no-sandbox'] });
    page = await browser.newPage();
    page.on('websocket', (socket) => {
      const count = ({ payload }: { payload: string | Buffer }) => (bytes += payload.length);
      socket.on('framesent', count);
      socket.on('framereceived', count);
    });
    await page.goto(`${origin}/#${encodeURIComponent(`${server.url} ${server.token('viewer')}`)}`);
    await page.waitForFunction((count) => document.querySelectorAll('li').length === count, FRIENDS);
  }, 300_000);
  afterAll(async () => {
    await browser.close();
    await server.remove();
    web.close();
  });

  const setText = (friend: string, text: string) =>
    server.call('PUT', `/v1/users/${friend}/status`, { status: 'online', text });
  const counts = () =>
    page.evaluate(() => {
      const { listRenders, friendRenders } = window as unknown as Counts;
      return { listRenders, friendRenders };
    });

  test('a change renders one friend, and nothing else', async () => {
    const before = await counts();
    for (const friend of friends.slice(0, CHANGES)) await setText(friend, 'changed');
    await page
      .locator('li', { hasText: 'changed' })
      .nth(CHANGES - 1)
      .waitFor();
    const after = await counts();
    expect(after.friendRenders - before.friendRenders).toBe(CHANGES);
    expect(after.listRenders).toBe(before.listRenders);
  });

  test('a reconnect sends the friends that have changed, not all of them', async () => {
    await page.context().setOffline(true);
    await server.kill();
    await server.run();
    const changed = ['friend-0007', 'friend-0008', 'friend-0009'];
    for (const friend of changed) await setText(friend, 'back');
    const before = bytes;
    await page.context().setOffline(false);
    await expect.poll(() => page.locator('li', { hasText: 'back' }).count(), { timeout: 80_000 }).toBe(changed.length);
    const used = bytes - before;
    console.log(`a reconnect with ${String(FRIENDS)} friends, of whom 3 have changed: ${String(used)} bytes`);
    expect(used).toBeLessThan(100_000);
  });
});

/** Calls `work` for each item, with limited concurrency. */
async function inTurns<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  const waiting = items.values();
  const worker = async () => {
    for (const item of waiting) await work(item);
  };
  await Promise.all(Array.from({ length: 16 }, worker));
}
