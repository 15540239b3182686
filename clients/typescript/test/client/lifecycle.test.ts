// Tests the page lifecycle in Chromium, with the back/forward cache enabled. CHROMIUM is its path. Without it, these tests are skipped.
import { build } from 'esbuild';
import { createServer, type Server as WebServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import WebSocket from 'ws';
import { connect, type Rollcall } from '../../src/index.js';
import { startChromium, type Chromium, type Tab } from '../support/chromium.js';
import { Server, someone } from '../support/server.js';

const executablePath = process.env.CHROMIUM;
const until = (condition: () => unknown) => expect.poll(condition, { timeout: 40_000, interval: 50 });

const app = `
  import { connect } from './src/index.ts';
  const [url, token, user] = decodeURIComponent(location.hash.slice(1)).split(' ');
  const report = (event) => fetch('/event/' + user + '/' + event);
  window.rollcall = connect({ url, getToken: () => token });
  rollcall.on('connection', (state) => state === 'connected' && report(state));
  addEventListener('pageshow', ({ persisted }) => persisted && report('restored'));
`;

describe.runIf(executablePath)('the lifecycle of a page', () => {
  let web: WebServer;
  let port: string;
  let server: Server;
  let browser: Chromium;
  let watcher: Rollcall;
  /** What the pages have reported, as `user/event`. A report can arrive after its test has ended. */
  const events: string[] = [];
  let currentUser = '';
  const count = (event: string) => events.filter((other) => other === `${currentUser}/${event}`).length;

  beforeAll(async () => {
    const bundle = await build({ stdin: { contents: app, resolveDir: '.' }, bundle: true, write: false });
    web = createServer(({ url = '' }, response) => {
      if (url.startsWith('/event/')) events.push(url.slice('/event/'.length));
      response.setHeader('content-type', 'text/html');
      response.end(url.startsWith('/app') ? `<script>${bundle.outputFiles[0]?.text ?? ''}</script>` : 'no client');
    });
    await new Promise<void>((resolve) => web.listen(0, '127.0.0.1', resolve));
    port = String((web.address() as AddressInfo).port);
    server = await Server.start({
      ROLLCALL_HTTP__ALLOWED_ORIGINS: `http://127.0.0.1:${port}`,
      ROLLCALL_PRESENCE__GRACE_MS: '6000',
      ROLLCALL_PRESENCE__VISIBILITY: 'everyone',
    });
    watcher = connect({ url: server.url, getToken: () => server.token('watcher'), WebSocket });
    browser = await startChromium(executablePath ?? '');
  });
  afterAll(async () => {
    watcher.close();
    await browser.stop();
    await server.remove();
    web.close();
  });

  /** Opens the app as a new user. `seen` collects that user's statuses from then on. */
  async function enter() {
    const user = someone('alice');
    const hash = encodeURIComponent(`${server.url} ${server.token(user)} ${user}`);
    currentUser = user;
    const seen: string[] = [];
    watcher.watch(user, ({ status }) => seen.push(status));
    const tab = await browser.open(`http://127.0.0.1:${port}/app#${hash}`);
    await until(() => [seen.at(-1), count('connected')]).toEqual(['online', 1]);
    seen.length = 0;
    return { user, hash, tab, seen };
  }

  const run = (tab: Tab, code: string) =>
    tab('Runtime.evaluate', { expression: `setTimeout(() => ${code})`, userGesture: true });

  test('a user who leaves the site goes offline, and is online again after going back', async () => {
    const { tab, seen } = await enter();
    await run(tab, `location.assign('http://localhost:${port}/elsewhere')`);
    await until(() => seen).toEqual(['offline']);
    await run(tab, 'history.back()');
    await until(() => [seen, count('restored')]).toEqual([['offline', 'online'], 1]);
  });

  test('a reload, a link within the site and going back keep one session without a flicker', async () => {
    const { user, hash, tab, seen } = await enter();
    await tab('Page.reload');
    await until(() => count('connected')).toBe(2);
    await run(tab, `location.assign('/app2#${hash}')`);
    await until(() => count('connected')).toBe(3);
    await run(tab, 'history.back()');
    await until(() => [count('connected'), count('restored')]).toEqual([4, 1]);
    expect(await server.call('GET', `/v1/users/${user}/sessions`)).toMatchObject({ sessions: [{}] });
    expect(seen).toEqual([]);
  });

  test('a hidden tab is never online, even after a reload, and another tab signs it out', async () => {
    const { hash, tab, seen } = await enter();
    await run(tab, 'rollcall.close()');
    await until(() => seen).toEqual(['offline']);
    const hidden = await browser.open(`http://127.0.0.1:${port}/app#${hash}`, { background: true });
    await until(() => [seen, count('connected')]).toEqual([['offline', 'away'], 2]);
    await hidden('Page.reload');
    await until(() => count('connected')).toBe(3);
    await run(tab, 'rollcall.signOut()');
    await until(() => seen).toEqual(['offline', 'away', 'offline']);
  });

  test('a frozen tab is away until it is resumed', async () => {
    const { tab, seen } = await enter();
    await tab('Page.setWebLifecycleState', { state: 'frozen' });
    await until(() => seen).toEqual(['away']);
    await tab('Page.setWebLifecycleState', { state: 'active' });
    await until(() => seen).toEqual(['away', 'online']);
  });
});
