// Tests a prerendered page with a real node in a real browser. CHROMIUM is the browser's path. Without it, this test is skipped.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { startChromium } from '../support/chromium.js';
import { until } from '../support/scripted.js';
import { Server } from '../support/server.js';

const executablePath = process.env.CHROMIUM ?? '';

/** Each page joins the room with its name. The first prerenders the second, and runs the script from `/go` before it goes there. */
const pageOf = (name: string, url: string) => `<!doctype html>
  <script type="module" src="/rollcall.js"></script>
  <rollcall-provider url="${url}" token-url="/token"><rollcall-avatar-stack room="${name}"></rollcall-avatar-stack></rollcall-provider>
  ${
    name === 'first'
      ? `<script type="speculationrules">{"prerender":[{"urls":["/second"]}]}</script>
         <script>fetch('/go').then((go) => go.text()).then(eval).then(() => location.assign('/second'))</script>`
      : `<script>onload = () => setTimeout(() => fetch('/loaded?prerendering=' + document.prerendering))</script>`
  }`;

/** Resolves once the first page is connected and the second is prerendered. */
async function prerender() {
  const requests: string[] = [];
  let go: ((script: string) => void) | undefined;
  const app = createServer(({ url = '' }, response) => {
    requests.push(url);
    response.setHeader('content-type', url.endsWith('.js') ? 'text/javascript' : 'text/html');
    // Without the back/forward cache, the first page ends after the second is shown.
    response.setHeader('cache-control', 'no-store');
    if (url === '/go') go = (script) => response.end(script);
    else if (url === '/rollcall.js') response.end(readFileSync('../../api/assets/client/rollcall.js'));
    else if (url.startsWith('/token')) response.end(server.token('alice', { rooms: ['*'] }));
    else response.end(pageOf(url.slice(1), server.url));
  });
  await once(app.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => app.close().closeAllConnections());
  const origin = `http://127.0.0.1:${String((app.address() as AddressInfo).port)}`;
  const server = await Server.start({ ROLLCALL_CLUSTER__PARTITIONS: '4', ROLLCALL_HTTP__ALLOWED_ORIGINS: origin });
  onTestFinished(() => server.remove());
  const browser = await startChromium(executablePath, `${origin}/first`);
  onTestFinished(() => browser.stop());
  const members = async (room: string) => ((await server.call('GET', `/v1/rooms/${room}`)) as { total: number }).total;
  const sessions = async () =>
    ((await server.call('GET', '/v1/users/alice/sessions')) as { sessions: { session: string }[] }).sessions.map(
      ({ session }) => session,
    );

  await until(() => members('first')).toBe(1);
  await until(() => requests).toEqual(expect.arrayContaining(['/go', '/loaded?prerendering=true']));
  return { server, requests, members, sessions, go: (script = '') => go?.(script) };
}

test.runIf(executablePath)('a prerendered page waits until it is shown, and then resumes the session', async () => {
  const { requests, members, sessions, go } = await prerender();
  const before = await sessions();
  expect(requests).not.toContain('/token?room=second');
  go();
  await until(() => members('second')).toBe(1);
  expect(await sessions()).toEqual(before);
  await until(() => members('first')).toBe(0);
});

test.runIf(executablePath)('a prerendered page sends the invisible that a dead socket has lost', async () => {
  const { server, go } = await prerender();
  go(`WebSocket.prototype.send = () => {};
    void document.querySelector('rollcall-provider').client.setStatus('invisible')`);
  await until(() => server.call('GET', '/v1/users/alice/status')).toMatchObject({ setting: { status: 'invisible' } });
});
