// Takes screenshots of the dashboard while a real cluster is healthy, degraded, catching up and down: `just screenshots`.
// Arguments: the output directory, and optionally a directory from which to serve the page instead of from the binary.
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { chromium, type Page } from 'playwright-core';
import { Cluster } from './cluster.js';

/** How long a new cluster takes to balance its leaders. */
const FORMING_MS = 5000;
/** How long the load runs before the first screenshot, so that the charts have a history. */
const HISTORY_MS = 90_000;
/** How long a new state takes to show in the charts. */
const SETTLE_MS = 20_000;
/** How long n3 misses writes at full speed, so that it takes a few seconds to catch up. */
const BACKLOG = '20s';
const SIZES = { wide: { width: 1440, height: 900 }, phone: { width: 390, height: 844 } };

const [output, files] = process.argv.slice(2);
const { ROLLCALL: binary, CHROMIUM: executablePath } = process.env;
if (!output || !binary || !executablePath) throw new Error('Set ROLLCALL and CHROMIUM, and pass an output directory.');

const children: ChildProcess[] = [];
const start = (args: string[]): ChildProcess => {
  const child = spawn(binary, args, { stdio: ['ignore', 'ignore', args[0] === 'serve' ? 'ignore' : 'inherit'] });
  children.push(child);
  return child;
};

/** While this is set, the page receives the previous status again, so that all four images show the same moment. */
let isPaused = false;

async function intercept(page: Page): Promise<void> {
  let body = '';
  await page.route('**/v1/cluster/status', async (route) => {
    const next = await route.fetch().then(
      (response) => response.text(),
      () => null,
    );
    if (next === null) return route.abort();
    if (!isPaused) body = next;
    return route.fulfill({ body, contentType: 'application/json' });
  });
  if (!files) return;
  await page.route(/:\d+\/(dashboard\/.*)?$/, (route) => {
    const path = join(files, basename(new URL(route.request().url()).pathname) || 'index.html');
    return existsSync(path) ? route.fulfill({ path }) : route.fallback();
  });
}

const capture = async (page: Page, state: string, selector: string): Promise<void> => {
  await page.locator(selector).first().waitFor();
  isPaused = true;
  for (const [size, viewport] of Object.entries(SIZES).reverse()) {
    await page.setViewportSize(viewport);
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme });
      await page.evaluate(() => new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn))));
      await page.screenshot({ path: join(output, `${state}-${colorScheme}-${size}.png`), fullPage: true });
    }
  }
  isPaused = false;
  console.log(`captured: ${state}`);
};

const browser = await chromium.launch({ executablePath, args: ['--no-sandbox'] });
const cluster = await Cluster.start();
try {
  const [n1, n2, n3] = cluster.nodes;
  const key = ['--auth-key', cluster.keyFile];
  const run = (...args: string[]) => execFileSync(binary, [...args, '--url', n1.url, ...key]);
  run('status', '--wait', '60s');
  await sleep(FORMING_MS);
  run('backup', join(dirname(cluster.keyFile), 'backup'));
  const bench = (url: string, options: string) => start(['bench', '--url', url, ...key, ...options.split(' ')]);
  for (const { url } of cluster.nodes) bench(url, '--users 400 --changes-per-s 60 --duration 5m');
  bench(n1.url, '--load writes --connections 8 --changes-per-s 40 --duration 5m');
  await sleep(HISTORY_MS);

  const page = await browser.newPage({ viewport: SIZES.wide });
  page.on('pageerror', (error) => console.error(error));
  await intercept(page);
  await page.goto(n1.url);
  const token = execFileSync(binary, ['token', 'ops', '--scope', 'admin', ...key], { encoding: 'utf8' });
  await page.locator('#token').fill(token.trim());
  await page.locator('#token').press('Enter');
  await page.locator('.chart').first().waitFor();
  await page.locator('#user-panel').waitFor();
  await capture(page, 'healthy', '#health:text-is("Healthy")');

  const command = execFileSync('ps', ['-ww', '-o', 'args=', '-p', String(n3.process)], { encoding: 'utf8' });
  process.kill(n3.process, 'SIGKILL');
  await sleep(SETTLE_MS);
  await capture(page, 'degraded', '#health:text-is("Degraded")');

  await once(bench(n1.url, `--load writes --connections 256 --duration ${BACKLOG}`), 'exit');
  const restarted = start(command.slice(command.indexOf(' serve ')).trim().split(' '));
  // A low priority, so that the page's poll does not miss the catch-up on a fast machine.
  if (restarted.pid) setPriority(restarted.pid, constants.priority.PRIORITY_BELOW_NORMAL);
  await capture(page, 'catching-up', '#partition-map .busy');

  await sleep(SETTLE_MS);
  restarted.kill('SIGKILL');
  process.kill(n2.process, 'SIGKILL');
  await sleep(SETTLE_MS);
  await capture(page, 'down', '#health:text-is("Down")');
} finally {
  for (const child of children) child.kill('SIGKILL');
  await browser.close();
  await cluster.stop();
}
