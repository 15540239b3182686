// Tests the workspace example in a real browser, with its identity provider. CHROMIUM is the browser's path. Without it, these
// tests are skipped.
import { chromium, type Browser, type BrowserContext, type Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import WebSocket from 'ws';
import { connect } from '../../src/index.js';
import { accessibilityViolations } from '../support/accessibility.js';
import { startWorkspace, type Workspace } from '../support/workspace.js';

const executablePath = process.env.CHROMIUM;
const until = (condition: () => unknown) => expect.poll(condition, { timeout: 40_000, interval: 50 });
const ROSTER_LIMIT = 100;

/** A signed-in page, with all frames that it has received from Rollcall. */
type Tab = Page & { received: string[] };

const sidebar = (page: Page) => page.locator('#online li').evaluateAll((rows) => rows.map((row) => row.dataset.user));
const typing = (page: Page) => page.locator('#typing').textContent();
const type = (page: Page, text: string) => page.getByLabel('Message').fill(text);

/** Types until `reader` shows it, because a single keystroke expires. */
const whileTyping = (typist: Page, text: string, reader: Page) =>
  until(async () => {
    await type(typist, `${text}.`);
    await type(typist, text);
    return typing(reader);
  });

async function accessToken(page: Page): Promise<string> {
  const stored = await page.evaluate(() => Object.entries<string>(sessionStorage));
  const [, user = ''] = stored.find(([key]) => key.startsWith('oidc.user:')) ?? [];
  return (JSON.parse(user) as { access_token: string }).access_token;
}

async function keyId(page: Page): Promise<string> {
  const [header = ''] = (await accessToken(page)).split('.');
  return (JSON.parse(Buffer.from(header, 'base64url').toString()) as { kid: string }).kid;
}

describe.runIf(executablePath)('the workspace example', () => {
  let example: Workspace;
  let browser: Browser;
  let context: BrowserContext;

  beforeAll(async () => {
    // The grace period outlasts a restart on a busy machine.
    example = await startWorkspace({
      ROLLCALL_PRESENCE__GRACE_MS: '60000',
      ROLLCALL_LIMITS__ROSTER: String(ROSTER_LIMIT),
    });
    browser = await chromium.launch({ ...(executablePath && { executablePath }), args: ['--no-sandbox'] });
  });
  beforeEach(async () => {
    // All users share one browser profile, as they do for someone who tries the example.
    context = await browser.newContext({ timezoneId: 'Asia/Tokyo' });
    // Shortens the random waits.
    await context.addInitScript('{ const { random } = Math; Math.random = () => random() / 10; }');
  });
  afterEach(() => context.close());
  afterAll(async () => {
    await browser.close();
    await example.stop();
  });

  /** Creates an account at the provider, and signs in with it. Rollcall learns of it only from the token. */
  async function signIn(user: string, ...workspaces: string[]): Promise<Tab> {
    example.provider.users.set(user, new Set(workspaces));
    const page = await context.newPage();
    const received: string[] = [];
    page.on('websocket', (socket) => socket.on('framereceived', ({ payload }) => received.push(String(payload))));
    await page.goto(example.url);
    await page.getByRole('button', { name: 'Sign in' }).click();
    await page.locator(`button[value="${user}"]`).click();
    await page.locator('#online').waitFor();
    return Object.assign(page, { received });
  }

  test('two workspaces never see each other', async () => {
    const [alice, bob] = [await signIn('alice', 'acme'), await signIn('bob', 'acme')];
    const frank = await signIn('frank', 'globex');
    const erin = await signIn('erin', 'acme', 'globex');
    await until(() => sidebar(alice)).toEqual(['alice', 'bob', 'erin']);
    await until(() => sidebar(frank)).toEqual(['erin', 'frank']);

    // Names and pictures come from the tokens.
    const row = alice.locator('#online li[data-user="bob"]');
    await until(() => row.textContent()).toBe('Bob');
    await until(() => row.locator('img').evaluate((image: HTMLImageElement) => image.naturalWidth)).toBeGreaterThan(0);

    // Both workspaces have a channel with this name.
    await type(frank, 'for globex');
    await whileTyping(bob, 'for acme', alice).toBe('Bob is typing…');
    await bob.keyboard.press('Enter');
    await until(() => alice.locator('#messages p').allTextContents()).toEqual(['for acme']);
    await erin.getByRole('link', { name: 'globex' }).click();
    await until(() => sidebar(erin)).toEqual(['erin', 'frank']);
    await whileTyping(frank, 'for globex', erin).toBe('Frank is typing…');

    // The server enforces it, whatever the page asks for.
    await frank.goto(`${example.url}/#acme`);
    await frank.getByText('You are not a member of acme').waitFor();
    const token = await accessToken(frank);
    const client = connect({ url: example.server.url, getToken: () => token, WebSocket });
    try {
      client.on('error', () => {});
      client.watch('alice');
      const room = client.room('acme:general');
      await until(() => room.status).toBe('rejected');
      await until(() => client.presence('alice')).toMatchObject({ status: 'offline', version: 0 });
      expect(await client.fetchProfiles(['alice', 'erin'])).toMatchObject([{ name: null }, { name: 'Erin' }]);
      await expect(client.setProfile({ name: 'Alice' })).rejects.toMatchObject({ code: 'forbidden' });
      await expect(client.groupMembers('acme')).rejects.toMatchObject({ code: 'forbidden' });
    } finally {
      client.close();
    }
    const headers = { authorization: `Bearer ${token}` };
    const contact = await fetch(`${example.server.url}/v1/users/me/contacts/alice`, { method: 'PUT', headers });
    expect(contact.status).toBe(403);
    expect((await fetch(`${example.url}/messages/acme/general`, { headers })).status).toBe(403);

    expect(frank.received.join()).toContain('"erin"');
    expect(frank.received.join()).not.toMatch(/"(alice|bob)"/);
    expect([...alice.received, ...bob.received].join()).not.toContain('"frank"');
  });

  test("quiet hours default to the browser's zone, and leave the status text alone", async () => {
    const page = await signIn('quinn', 'wayne');
    const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
    const shows = (status: string) =>
      page.locator(`#online li[data-status=${status}]`, { hasText: 'On leave' }).waitFor();
    await page.locator('#me select:enabled').waitFor();
    const path = '/v1/users/quinn/status';
    await example.server.call('PUT', path, { status: 'online', text: 'Out', expires_in_s: 3_600 });
    await until(() => page.getByLabel('Status text').inputValue()).toBe('Out');
    await page.getByLabel('Status text').fill('On leave');
    await page.getByLabel('Show while I am offline').check();
    await shows('online');
    expect(await example.server.call('GET', path)).toHaveProperty('setting.expires_at', expect.any(Number));
    await click('Quiet hours: off');
    await page.getByLabel('To', { exact: true }).fill('22:00');
    expect(await accessibilityViolations(page)).toEqual([]);
    await click('Save');
    await shows('dnd');
    await until(() => page.received.join()).toMatch(/"show_offline":true.*"time_zone":"Asia\/Tokyo"/);
    await click('Quiet hours: on');
    await click('Turn off');
    await shows('online');
  });

  test('the page is accessible, and a phone shows the channel', async () => {
    const kim = await signIn('kim', 'tyrell');
    await kim.getByText('1 here').waitFor();
    expect(await accessibilityViolations(kim)).toEqual([]);
    await kim.setViewportSize({ width: 390, height: 844 });
    await kim.emulateMedia({ colorScheme: 'dark' });
    expect(await kim.locator('#channel').boundingBox()).toEqual({ x: 0, y: 48, width: 390, height: 796 });
    await kim.getByRole('button', { name: 'Menu' }).click();
    await kim.getByRole('link', { name: 'design' }).click();
    await kim.locator('#channels').waitFor({ state: 'hidden' });
    await kim.getByRole('button', { name: 'Members', exact: true }).click();
    await kim.locator('#online').waitFor();
    expect(await accessibilityViolations(kim)).toEqual([]);
  });

  test('a removed member loses sight', async () => {
    const [carol, dave] = [await signIn('carol', 'initech'), await signIn('dave', 'initech')];
    await until(() => sidebar(dave)).toEqual(['carol', 'dave']);
    await until(() => carol.locator('#here').textContent()).toBe('2 here');
    const oldToken = await accessToken(dave);
    await dave.evaluate(() => {
      new MutationObserver(() => {
        if (!document.querySelector('#members')) document.body.dataset.goneAt ??= String(Date.now());
      }).observe(document.body, { childList: true });
    });

    example.provider.users.get('dave')?.delete('initech');
    const started = Date.now();
    await example.server.call('DELETE', '/v1/groups/initech/members/dave');
    await dave.getByText('You were removed from initech').waitFor();
    const goneAt = Number(await dave.locator('body').getAttribute('data-gone-at'));
    console.log(`the removed member's sidebar was gone ${String(goneAt - started)} ms after the call began`);
    await until(() => sidebar(carol)).toEqual(['carol']);
    await until(() => carol.locator('#here').textContent()).toBe('1 here');

    // The old token still lists the workspace, but does not undo the removal.
    const headers = { authorization: `Bearer ${oldToken}` };
    expect((await fetch(`${example.server.url}/v1/groups/initech/members`, { headers })).status).toBe(403);
    const presence = await fetch(`${example.server.url}/v1/users/carol/presence`, { headers });
    expect(await presence.json()).toMatchObject({ status: 'offline', version: 0 });
  });

  test('a change at the provider takes effect with the next token', async () => {
    const judy = await signIn('judy', 'wayne', 'stark');
    example.provider.users.get('judy')?.delete('wayne');
    await judy.reload();
    await judy.getByRole('heading', { name: 'stark' }).waitFor();
    await until(() => sidebar(judy)).toEqual(['judy']);
    expect(await example.server.call('GET', '/v1/users/judy/groups')).toMatchObject({ groups: [{ group: 'stark' }] });
  });

  test("signing out ends the user's other tab, and nobody else's", async () => {
    // A user of an earlier test may still have a session in its grace period.
    const [first, second] = [await signIn('judith', 'sign-out'), await signIn('judith', 'sign-out')];
    const ken = await signIn('ken', 'sign-out');
    await until(() => sidebar(ken)).toEqual(['judith', 'ken']);
    await first.getByRole('button', { name: 'Sign out' }).click();
    for (const tab of [first, second]) await tab.getByRole('button', { name: 'Sign in' }).waitFor();
    await until(() => sidebar(ken)).toEqual(['ken']);
  });

  test('a large workspace is paged, and the rows on screen stay up to date', async () => {
    const { server } = example;
    const others = Array.from({ length: ROSTER_LIMIT }, (_, n) => `member${String(n)}`);
    await server.call('POST', '/v1/groups/umbrella/members', { add: others });
    await Promise.all(others.map((user) => server.call('POST', `/v1/users/${user}/sessions`)));
    const grace = await signIn('grace', 'umbrella');
    await grace.getByText('Online · 101').waitFor();
    await until(async () => (await sidebar(grace)).length).toBe(50);
    const first = await sidebar(grace);
    await grace.getByRole('button', { name: 'Next' }).click();
    await grace.getByRole('button', { name: 'Previous' }).waitFor();
    await until(async () => (await sidebar(grace)).filter((user) => !first.includes(user)).length).toBe(50);
    const [user = ''] = await sidebar(grace);
    await server.call('PUT', `/v1/users/${user}/status`, { status: 'dnd' });
    await grace.locator(`li[data-user="${user}"][data-status="dnd"]`).waitFor();
  });

  // This test is the last one, because the provider stays down.
  test('nobody is signed out when the provider rotates its key, and then is down during a restart', async () => {
    const heidi = await signIn('heidi', 'hooli');
    const newKey = example.provider.rotateKey();
    const ivan = await signIn('ivan', 'hooli');
    expect(await keyId(ivan)).toBe(newKey);
    expect(await keyId(heidi)).not.toBe(newKey);
    const tabs = [heidi, ivan];
    for (const tab of tabs) await until(() => sidebar(tab)).toEqual(['heidi', 'ivan']);

    example.stopProvider();
    await expect(fetch(`${example.issuer}/jwks`)).rejects.toThrow();
    await example.server.kill();
    for (const tab of tabs) {
      await tab.getByText('Reconnecting…').waitFor();
      tab.received.length = 0;
    }
    await example.server.run();

    // Tokens of both keys work, for the roster, for rooms and after a reload.
    await whileTyping(heidi, 'still here', ivan).toBe('Heidi is typing…');
    await ivan.reload();
    await ivan.locator('#online').waitFor();
    await ivan.getByLabel('Your status').selectOption('dnd');
    await heidi.locator('li[data-user="ivan"][data-status="dnd"][data-stale="false"]').waitFor();
    for (const tab of tabs) {
      await until(() => sidebar(tab)).toEqual(['heidi', 'ivan']);
      expect(tab.received.join()).toContain('"welcome"');
      expect(tab.received.join()).not.toMatch(/"unauthenticated"|"goodbye"|"gone":\["/);
    }
  });
});
