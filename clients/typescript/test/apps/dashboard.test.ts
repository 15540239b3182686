// Tests the dashboard and `/docs` in a real browser, with a cluster of three nodes. CHROMIUM is its path. Without it, this test is skipped.
import { execFileSync } from 'node:child_process';
import { chromium, type Browser, type Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { Cluster } from '../support/cluster.js';

const executablePath = process.env.CHROMIUM;
const binary = process.env.ROLLCALL ?? '';
const STATUS = '**/v1/cluster/status';
const NOBODY = { online: 0, away: 0, dnd: 0 };
const METRICS = '**/v1/cluster/figures';
const HOUR_S = 3600;
const DEADLINE = { timeout: 30_000 };
const USERS = ['ann', 'bob', 'cy', 'dee', 'eve', 'fay'];

/** The samples that the charts draw. The expression is a string, because Vitest would rewrite the import. */
const samples = (page: Page) => page.evaluate<object[]>("import('/dashboard/history.js').then(({ all }) => all())");
const health = (page: Page, text: string) => page.locator(`#health:text-is("${text}")`).waitFor();
const top = async (page: Page, selector: string) => (await page.locator(selector).boundingBox())?.y ?? NaN;
const nodeRow = (page: Page, name: string) => page.locator(`#nodes tr[data-key="${name}"]`);

async function enterToken(page: Page, token: string) {
  await page.locator('#token').fill(token);
  await page.locator('#token').press('Enter');
}

/** Overrides fields of the status, and of each node, in the responses that the page receives from now on. */
async function overrideStatus(page: Page, fields: object, nodeFields: (name: string) => object = () => ({})) {
  await page.route(STATUS, async (route) => {
    const status = (await (await route.fetch()).json()) as { nodes: { name: string }[] };
    const nodes = status.nodes.map((node) => ({ ...node, ...nodeFields(node.name) }));
    await route.fulfill({ json: { ...status, nodes, ...fields } });
  });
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

  /** Opens a page of the first node. */
  async function open(path: string) {
    const page = await browser.newPage();
    page.on('pageerror', ({ message }) => errors.push(message));
    page.on('console', (message) => {
      if (message.text().includes('Content Security Policy')) errors.push(message.text());
    });
    await page.goto(cluster.nodes[0].url + path);
    return page;
  }

  async function signIn(token = admin) {
    const page = await open('/');
    await enterToken(page, token);
    return page;
  }

  beforeAll(async () => {
    // The sessions send no heartbeats, and must outlast all tests.
    cluster = await Cluster.start({ ROLLCALL_PRESENCE__SESSION_TTL_MS: '3600000' });
    browser = await chromium.launch({ ...(executablePath && { executablePath }), args: ['--no-sandbox'] });
    admin = token('admin');
    for (const path of ['groups/globex/members/bob', 'groups/acme/members/bob']) {
      // A new cluster returns 503 until it has agreed on the protocol version.
      await vi.waitFor(async () => expect(await call('PUT', path)).toBe(204), DEADLINE);
    }
    for (const user of USERS) expect(await call('POST', `users/${user}/sessions`, {})).toBe(201);
  });
  afterEach(async () => {
    for (const context of browser.contexts()) {
      for (const page of context.pages()) await page.unrouteAll({ behavior: 'ignoreErrors' });
      await context.close();
    }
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

  test('has the user lookup at the top, and explains what a viewer sees', async () => {
    expect(await call('PUT', 'users/dee/contacts/cy')).toBe(204);
    const page = await signIn();
    const lookUp = async (viewer: string, text: RegExp) => {
      await page.getByLabel('as seen by').fill(viewer);
      await page.getByRole('button', { name: 'Look up' }).click();
      await page.locator('#found', { hasText: text }).waitFor();
    };
    await page.locator('#user').fill('cy');
    await lookUp('dee', /dee sees: cy is offline.*other direction.*PUT \/v1\/users\/cy\/contacts\/dee/);
    expect(await top(page, '#user')).toBeLessThan(await top(page, '#key-metrics'));
    expect(await call('PUT', 'users/cy/contacts/dee')).toBe(204);
    await lookUp('dee', /dee sees: cy is online.*dee is in cy's contacts/);
    expect(await call('PUT', 'users/dee/blocks/cy')).toBe(204);
    await lookUp('dee', /dee has blocked cy.*DELETE \/v1\/users\/dee\/blocks\/cy/);
    await lookUp('<b>', /cy is online.*Cannot show what <b> sees/);

    await page.getByRole('button', { name: 'Sign out' }).click();
    expect(await page.locator('#viewer').inputValue()).toBe('');
  });

  test('warns of a zone with a majority of the nodes, although the replicas are spread', async () => {
    const page = await signIn();
    let zones = ['a', 'b', 'c', 'c', 'c'];
    await page.route(STATUS, async (route) => {
      const status = (await (await route.fetch()).json()) as { nodes: object[] };
      const nodes = zones.map((zone, index) => ({ ...status.nodes[0], name: `n${String(index + 1)}`, zone }));
      const replaced = { ...nodes[0], name: 'n6', state: 'unreachable' };
      await route.fulfill({ json: { ...status, nodes: [...nodes, replaced] } });
    });
    await page.getByText('Losing zone c would cause an outage').waitFor();
    zones = ['a', 'b', 'c', 'b', 'c'];
    await page.getByText('Losing zone').waitFor({ state: 'hidden' });
  });

  test('lists the sources of load on request, and removes them on sign-out', async () => {
    const page = await signIn();
    await page.getByRole('button', { name: 'Show the last minute' }).click();
    await page.getByRole('region', { name: 'Top callers' }).getByRole('row', { name: 'ops admin' }).waitFor();
    await page.getByRole('button', { name: 'Sign out' }).click();
    expect(await page.locator('#top-lists').textContent()).toBe('');
  });

  test('does not call a single copy replicated', async () => {
    const page = await signIn();
    await page.getByText('32 partitions fully replicated').waitFor();
    await overrideStatus(page, { ring: { partitions: 32, replication: 1 } });
    await page.getByText('32 partitions without redundancy').waitFor();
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
    expect(await top(page, '#health')).toBeLessThan(await top(page, '#nodes'));
    expect(await top(page, '#nodes')).toBeLessThan(await top(page, '#key-metrics'));
    await expect.poll(() => page.evaluate(() => document.documentElement.scrollWidth), DEADLINE).toBe(390);
  });

  test('/docs sends a request and shows a frame, within the content security policy', async () => {
    const page = await open('/docs#/presence/getPresence');
    await page.getByRole('button', { name: 'Authorize', exact: true }).click();
    await page.locator('.auth-container input').fill(admin);
    await page.getByRole('button', { name: 'Apply credentials' }).click();
    await page.locator('.auth-container').getByText('Close').click();
    await page.getByRole('button', { name: 'Try it out' }).click();
    await page.getByPlaceholder('user').fill('ann');
    await page.getByRole('button', { name: 'Execute' }).click();
    await page.locator('.live-responses-table', { hasText: '"user": "ann"' }).waitFor();

    await page.locator('[data-path="welcome"]').click();
    await page.locator('.opblock-trace', { hasText: '"type": "welcome"' }).waitFor();
  });

  test('draws gaps in a chart, and shows the values under the pointer in all charts', async () => {
    const page = await open('/');
    const points = [10, 20, null, 30, null, 40, 50].map((cpu, index) => ({
      at: 1_700_000_000_000 + index * 10_000,
      cpu_percent: cpu,
      changes: index * 10,
      by_status: NOBODY,
    }));
    await page.route(METRICS, (route) =>
      route.fulfill({ json: { every_ms: 10_000, nodes: [{ name: 'n1', points }] } }),
    );
    await enterToken(page, admin);
    const cpu = page.locator('.chart', { hasText: 'CPU' });
    await cpu.getByText('Busiest node 50%').waitFor();
    expect(await cpu.locator('.series0 polyline').count()).toBe(2);
    expect(await cpu.locator('.series0 circle').count()).toBe(1);

    await cpu.locator('.chart-area').hover();
    await cpu.getByText('Busiest node 30%').waitFor();
    await page.getByText('Committed 3/s').waitFor();
    expect(await page.locator('.cursor').count()).toBe(7);
    await cpu.locator('h3').hover();
    await cpu.getByText('Busiest node 50%').waitFor();
    expect(await page.locator('.cursor').count()).toBe(0);
  });

  test('shows the release of each node, and the protocol in effect', async () => {
    const page = await signIn();
    await nodeRow(page, 'n1')
      .getByText(/protocol \d+$/)
      .waitFor();
    const previous = { version: '0.1.0', build: null, protocol: 5 };
    const upgraded = { version: '0.2.0', build: '0123abcd', protocol: 6 };
    await overrideStatus(page, { protocol: 5 }, (name) => (name === 'n1' ? upgraded : previous));
    await page.locator('#details', { hasText: /Protocol in effect\s*5/ }).waitFor();
    const release = (name: string) => nodeRow(page, name).locator('[data-label="Version"] > *').allTextContents();
    expect(await release('n1')).toEqual(['0.2.0', '0123abcd · protocol 6']);
    expect(await release('n2')).toEqual(['0.1.0', 'protocol 5']);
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

  test('warns of a stalled webhook and an overdue backup, but not on a new cluster', async () => {
    const page = await signIn();
    const warnings = page.locator('#warnings li', { hasText: /Webhook|Backup/ });
    await overrideStatus(page, { webhooks: [{ name: 'crm', behind_s: 600 }] }, () => ({ uptime_s: 25 * HOUR_S }));
    await page.locator('#webhooks', { hasText: '10 min behind' }).waitFor();
    expect(await page.locator('#details').textContent()).toContain('Never');
    expect(await warnings.count()).toBe(0);

    await overrideStatus(page, { webhooks: [{ name: 'crm', behind_s: 601 }] }, () => ({ uptime_s: 27 * HOUR_S }));
    await warnings.getByText('crm is 10 min behind').waitFor();
    await warnings.getByText('no record of a backup').waitFor();
    await page.locator('#details .warn', { hasText: 'Never' }).waitFor();

    await overrideStatus(page, { last_backup_at: Date.now() - 27 * HOUR_S * 1000 });
    await warnings.getByText('The last complete backup was 27 h ago').waitFor();
    await overrideStatus(page, { last_backup_at: Date.now() - 25 * HOUR_S * 1000 }, () => ({ uptime_s: 27 * HOUR_S }));
    await page.locator('#details', { hasText: '25 h ago' }).waitFor();
    expect(await warnings.count()).toBe(0);
  });

  test('warns of a missing backup although all nodes have restarted', async () => {
    const page = await signIn();
    const created = { id: 1, at: Date.now() - 27 * HOUR_S * 1000, kind: 'cluster_created', message: 'Created' };
    await page.route('**/v1/cluster/events?*', (route) => route.fulfill({ json: { events: [created] } }));
    await page.getByText('no record of a backup').waitFor();
  });

  test('names the drained nodes that leave no spare', async () => {
    const page = await signIn();
    await overrideStatus(page, {}, (name) => (name === 'n1' ? {} : { state: 'drained' }));
    await health(page, 'Healthy, no spare');
    expect(await page.locator('#health-summary').textContent()).toContain('3 of 3 nodes up (2 drained)');
    expect(await page.locator('#problems').textContent()).toMatch(/^Drained: n2, n3\./);
  });

  test('shows the current error rate, however many requests succeeded before', async () => {
    const page = await signIn();
    const end = Math.floor(Date.now() / 5000) * 5000;
    const points = [3, 2, 1, 0].map((age) => ({
      at: end - age * 5000,
      by_status: NOBODY,
      ...(age < 2 ? { requests: 5, errors: 5 } : { requests: 500, errors: 0 }),
    }));
    await page.route(METRICS, (route) => route.fulfill({ json: { every_ms: 5000, nodes: [{ name: 'n1', points }] } }));
    await health(page, 'Healthy');
    await page.reload();
    await page.locator('#key-metrics .bad', { hasText: /Error rate\s*100%/ }).waitFor();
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
      ['Cancel drain', /^(Up|Slow|Recovering)$/],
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
    await page.locator('.chart-legend', { hasText: /Online [1-6]\s*Away \d\s*Do not disturb \d/ }).waitFor();
    const past = await samples(page);
    expect(past).toContainEqual(expect.objectContaining({ commitP99: expect.any(Number) as number }));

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

  test('shows when a node was last seen, and no webhook as up to date, without a quorum', async () => {
    const page = await signIn();
    await overrideStatus(page, { webhooks: [{ name: 'crm', behind_s: null }] });
    await page.locator('#webhooks .good', { hasText: 'Up to date' }).waitFor();
    await expect.poll(() => samples(page), DEADLINE).not.toEqual([]);

    // The previous test has killed n3.
    process.kill(cluster.nodes[1].process, 'SIGKILL');
    await nodeRow(page, 'n2').getByText('last seen').waitFor();
    await page.locator('#webhooks .neutral', { hasText: 'Unknown' }).waitFor();
  });
});
