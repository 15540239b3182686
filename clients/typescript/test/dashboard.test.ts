// Tests the operators' dashboard in a real browser, with a cluster of three nodes. CHROMIUM is its path. Without it, this test is skipped.
import { execFileSync } from 'node:child_process';
import { chromium, type Browser, type Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { Cluster } from './support/cluster.js';

const executablePath = process.env.CHROMIUM;
const binary = process.env.ROLLCALL ?? '';
const STATUS = '**/v1/cluster/status';
const DEADLINE = { timeout: 30_000 };
const USERS = ['ann', 'bob', 'cy', 'dee', 'eve', 'fay'];

/** The samples that the charts draw. The expression is a string, because Vitest would rewrite the import. */
const samples = (page: Page) => page.evaluate<object[]>("import('/dashboard/history.js').then(({ all }) => all())");
const health = (page: Page, text: string) => page.locator(`#health:text-is("${text}")`).waitFor();
const nodeRow = (page: Page, name: string) => page.locator(`#nodes tr[data-key="${name}"]`);

async function enterToken(page: Page, token: string) {
  await page.locator('#token').fill(token);
  await page.locator('#token').press('Enter');
}

describe.runIf(executablePath)('the dashboard', () => {
  let cluster: Cluster;
  let browser: Browser;
  let admin: string;
  /** Uncaught exceptions, and violations of the content security policy. */
  const errors: string[] = [];

  const token = (scope: string) =>
    execFileSync(binary, ['token', 'ops', '--scope', scope, '--auth-key', cluster.keyFile], {
      encoding: 'utf8',
    }).trim();

  async function call(method: string, path: string, body?: object) {
    const headers = { authorization: `Bearer ${admin}`, 'content-type': 'application/json' };
    const init = { method, headers, ...(body && { body: JSON.stringify(body) }) };
    return (await fetch(`${cluster.nodes[0].url}/v1/${path}`, init)).status;
  }

  /** Opens the dashboard of the first node. */
  async function signIn(token = admin) {
    const page = await browser.newPage();
    page.on('pageerror', ({ message }) => errors.push(message));
    page.on('console', (message) => {
      if (message.text().includes('Content Security Policy')) errors.push(message.text());
    });
    await page.goto(cluster.nodes[0].url);
    await enterToken(page, token);
    return page;
  }

  beforeAll(async () => {
    cluster = await Cluster.start();
    browser = await chromium.launch({ ...(executablePath && { executablePath }), args: ['--no-sandbox'] });
    admin = token('admin');
    for (const path of ['groups/globex/members/bob', 'groups/acme/members/bob']) {
      // A new cluster returns 503 until it has agreed on the protocol version.
      await vi.waitFor(async () => expect(await call('PUT', path)).toBe(204), DEADLINE);
    }
    for (const user of USERS) expect(await call('POST', `users/${user}/sessions`, {})).toBe(201);
  });
  afterEach(async () => {
    for (const context of browser.contexts()) await context.close();
    expect(errors.splice(0)).toEqual([]);
  });
  afterAll(async () => {
    await browser.close();
    await cluster.stop();
  });

  test("shows a user's text as text, their groups, and the rest of the panel if those are unavailable", async () => {
    expect(await call('PUT', 'users/bob/status', { status: 'dnd', text: '<b>busy</b>' })).toBe(200);
    const page = await signIn();
    await health(page, 'Healthy');
    await page.locator('#user').fill('bob');
    await page.locator('#user').press('Enter');
    await page.locator('#found', { hasText: 'Groups: acme, globex' }).waitFor();

    await page.route('**/groups?*', (route) => route.fulfill({ status: 503, json: { detail: 'upgrade in progress' } }));
    await page.locator('#user').press('Enter');
    await page.locator('#found', { hasText: 'Groups are unavailable: upgrade in progress' }).waitFor();
    expect(await page.locator('#found').textContent()).toContain('bob is dnd: <b>busy</b>');
  });

  test('is read-only with a monitor token, and has the nodes first on a phone', async () => {
    const page = await signIn(token('monitor'));
    await page.getByText('Read-only', { exact: true }).waitFor();
    await page.locator('#key-metrics', { hasText: /Online users\s*6/ }).waitFor();
    await page.locator('#events', { hasText: 'Node n3 joined the cluster' }).waitFor();
    await nodeRow(page, 'n2')
      .getByText(/\d+% used/)
      .waitFor();
    expect(await page.getByRole('button').allTextContents()).toEqual(['Sign out']);

    await page.setViewportSize({ width: 390, height: 844 });
    const top = async (selector: string) => (await page.locator(selector).boundingBox())?.y ?? NaN;
    expect(await top('#health')).toBeLessThan(await top('#nodes'));
    expect(await top('#nodes')).toBeLessThan(await top('#key-metrics'));
    await expect.poll(() => page.evaluate(() => document.documentElement.scrollWidth), DEADLINE).toBe(390);
  });

  test('keeps the last data during an outage, and explains the outage', async () => {
    const page = await signIn();
    await health(page, 'Healthy');
    const expectOldData = async (reason: RegExp) => {
      await page.getByText(reason).waitFor();
      expect(await page.locator('#health-summary').textContent()).toMatch(/^Showing old data from .* was healthy/);
      expect(await page.locator('.stale #nodes tr:visible').count()).toBe(3);
      expect(await page.getByRole('button', { name: 'Actions for' }).count()).toBe(0);
    };
    // The route that is added last takes precedence.
    await page.route(STATUS, (route) => route.fulfill({ status: 502, contentType: 'text/html', body: '<h1>502</h1>' }));
    await expectOldData(/The proxy at .* cannot reach a Rollcall node \(HTTP 502\)/);
    await page.route(STATUS, (route) => route.abort());
    await expectOldData(/Cannot connect to/);
    await page.route(STATUS, (route) => route.continue({ headers: { authorization: 'Bearer invalid' } }));
    await expectOldData(/The token is invalid or has expired/);

    await page.unroute(STATUS);
    await enterToken(page, admin);
    await health(page, 'Healthy');
    expect(await page.locator('.stale').count()).toBe(0);
  });

  test('runs an action from a menu, and only after a confirmation', async () => {
    const page = await signIn();
    const sent: string[] = [];
    page.on('request', (request) => {
      if (request.method() !== 'GET') sent.push(`${request.method()} ${new URL(request.url()).pathname}`);
    });
    const opener = page.getByRole('button', { name: 'Actions for n2' });
    const dialog = page.getByRole('alertdialog');

    await opener.press('Enter');
    await page.locator('[role=menuitem]:focus', { hasText: 'Drain node' }).waitFor();
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    expect(await dialog.textContent()).toMatch(/Permanently remove n2\?[^]*another failure would cause an outage/);
    // The focus starts on the button that does nothing.
    await page.keyboard.press('Enter');
    await opener.and(page.locator(':focus')).waitFor();

    for (const [name, state] of [
      ['Drain node', /^Drain(ing|ed)$/],
      ['Cancel drain', /^Up$/],
    ] as const) {
      await opener.click();
      await page.getByRole('menuitem', { name }).click();
      await dialog.getByRole('button', { name }).click();
      await nodeRow(page, 'n2').getByText(state).waitFor();
    }
    expect(sent).toEqual(['POST /v1/cluster/nodes/n2/drain', 'DELETE /v1/cluster/nodes/n2/drain']);
  });

  test('reports a dead node, and keeps its part of the charts, even after a reload', async () => {
    const page = await signIn();
    await health(page, 'Healthy');
    await page.locator('.chart-legend', { hasText: /Online users 6\s*Sessions 6/ }).waitFor();
    const past = await samples(page);
    expect(past).not.toEqual([]);

    process.kill(cluster.nodes[2].process, 'SIGKILL');
    await health(page, 'Degraded');
    await page.locator('#problems', { hasText: 'Unreachable: n3' }).waitFor();
    await nodeRow(page, 'n3').getByText('down since').waitFor();
    await page.locator('#partition-legend', { hasText: 'Under-replicated 32' }).waitFor();
    expect(await page.locator('#partition-map .warn').count()).toBe(32);
    expect((await samples(page)).slice(0, past.length)).toEqual(past);

    await page.reload();
    await page.locator('#events', { hasText: 'Node n3 was declared dead' }).waitFor();
    await expect.poll(async () => (await samples(page)).slice(0, past.length), DEADLINE).toEqual(past);
  });
});
