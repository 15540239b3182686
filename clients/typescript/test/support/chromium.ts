// Drives Chromium over the DevTools protocol. Playwright disables the back/forward cache, and keeps pages from freezing.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import WebSocket from 'ws';

const FLAGS = ['--headless', '--no-sandbox', '--disable-gpu', '--no-first-run', '--remote-debugging-port=0'];
const OFFLINE = ['--disable-background-networking', '--disable-component-update', '--disable-sync'];

/** Sends a DevTools command to one tab. */
export type Tab = (method: string, params?: object) => Promise<unknown>;

export interface Chromium {
  /** A tab in its own window stays visible when others open. */
  open(url: string, where?: { background: true } | { newWindow: true }): Promise<Tab>;
  stop(): Promise<void>;
}

/** No debugger attaches to the tab with `firstUrl`, which would turn prerendering off. */
export async function startChromium(path: string, firstUrl = 'about:blank'): Promise<Chromium> {
  const profile = await mkdtemp(join(tmpdir(), 'rollcall-chromium-'));
  const args = [...FLAGS, ...OFFLINE, `--user-data-dir=${profile}`, firstUrl];
  const browser = spawn(path, args, { stdio: ['ignore', 'ignore', 'pipe'] });
  const exited = once(browser, 'exit');
  let output = '';
  const address = await new Promise<string>((resolve, reject) => {
    browser.stderr.on('data', (chunk: Buffer) => {
      const found = /(ws:\S+)\n/.exec((output += String(chunk)))?.[1];
      if (found) resolve(found);
    });
    exited.then(() => reject(new Error(`Chromium did not start:\n${output}`)), reject);
  });
  const socket = new WebSocket(address);
  await once(socket, 'open');

  let lastId = 0;
  socket.on('message', (data: Buffer) => {
    const response = JSON.parse(String(data)) as { id?: number };
    socket.emit(`response ${String(response.id)}`, response);
  });
  async function send(method: string, params: object = {}, sessionId?: string): Promise<unknown> {
    socket.send(JSON.stringify({ id: ++lastId, method, params, sessionId }));
    const [{ result, error }] = (await once(socket, `response ${String(lastId)}`)) as [Record<string, unknown>];
    if (error) throw new Error(`${method}: ${JSON.stringify(error)}`);
    return result;
  }

  return {
    async open(url, where) {
      const target = (await send('Target.createTarget', { url, ...where })) as object;
      const { sessionId } = (await send('Target.attachToTarget', { ...target, flatten: true })) as {
        sessionId: string;
      };
      return (method, params) => send(method, params, sessionId);
    },
    async stop() {
      socket.terminate();
      browser.kill();
      await exited;
      await rm(profile, { recursive: true, force: true, maxRetries: 10 });
    },
  };
}
