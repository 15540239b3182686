// Tests the chat example in a real browser. CHROMIUM is its path. Without it, these tests are skipped.
import { chromium, type Browser, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { accessibilityViolations } from '../support/accessibility.js';
import { startChat, type Example } from '../support/example.js';
import { Server, someone } from '../support/server.js';

const executablePath = process.env.CHROMIUM;
const until = (condition: () => unknown) => expect.poll(condition, { timeout: 40_000, interval: 50 });

describe.runIf(executablePath)('in a browser', () => {
  let server: Server;
  let chat: Example;
  let browser: Browser;

  beforeAll(async () => {
    server = await Server.start({ ROLLCALL_PRESENCE__GRACE_MS: '10000' });
    chat = await startChat(server);
    browser = await chromium.launch({ ...(executablePath && { executablePath }), args: ['--no-sandbox'] });
  });
  afterAll(async () => {
    await browser.close();
    chat.stop();
    await server.remove();
  });

  async function enter(user: string): Promise<Page> {
    const context = await browser.newContext();
    // Shortens the random waits.
    await context.addInitScript('Math.random = () => 0.05');
    const page = await context.newPage();
    await page.goto(`${chat.url}?${user}`);
    await connected(page);
    return page;
  }

  /** The user's name is shown once the page runs. Before that, the notice about the connection is hidden, too. */
  async function connected(page: Page): Promise<void> {
    await until(() => page.locator('#me h1').textContent()).not.toBe('');
    await until(() => page.locator('#connection').isHidden()).toBe(true);
  }

  /** Returns the CSS class of a friend, which contains the status. */
  const dot = (page: Page, user: string) => page.locator('#friends li', { hasText: user }).getAttribute('class');

  const shows = (page: Page, user: string, name: string) =>
    page.locator(`#friends li[class="${name}"]`, { hasText: user }).waitFor({ timeout: 40_000 });

  /** Records every status that the page shows for a friend. */
  async function note(page: Page, user: string): Promise<() => Promise<string[]>> {
    await page.evaluate((user) => {
      const list = document.querySelector('#friends');
      const seen = new Set<string>();
      const look = () => {
        for (const item of list?.children ?? []) if (item.textContent.startsWith(user)) seen.add(item.className);
      };
      look();
      if (list) new MutationObserver(look).observe(list, { childList: true });
      Object.assign(window, { seen });
    }, user);
    return () => page.evaluate(() => [...(window as unknown as { seen: Set<string> }).seen]);
  }

  async function sessions(user: string): Promise<number> {
    const response = (await server.call('GET', `/v1/users/${user}/sessions`)) as { sessions: unknown[] };
    return response.sessions.length;
  }

  test('a reloaded page keeps its session, and a duplicated one gets its own', async () => {
    const [alice, bob] = [someone('alice'), someone('bob')];
    const one = await enter(alice);
    const two = await enter(bob);
    await until(() => dot(one, bob)).toBe('dot online');
    const seen = await note(one, bob);
    await two.reload();
    await connected(two);
    expect(await sessions(bob)).toBe(1);

    // A page opened by another page gets a copy of its session storage, like a duplicated tab.
    const [twin] = await Promise.all([two.waitForEvent('popup'), two.evaluate('void open(location.href)')]);
    await connected(twin);
    await until(() => sessions(bob)).toBe(2);
    expect(await two.locator('#connection').isHidden()).toBe(true);
    expect(await seen()).toEqual(['dot online']);
  });

  test('no dot flickers when the server is killed, or the network is away', async () => {
    const [alice, bob] = [someone('alice'), someone('bob')];
    const one = await enter(alice);
    const two = await enter(bob);
    await until(() => dot(one, bob)).toBe('dot online');
    const seen = await note(one, bob);
    await server.kill();
    await until(() => two.locator('#connection').isVisible()).toBe(true);
    await server.run();
    await until(() => two.locator('#connection').isHidden()).toBe(true);

    await two.context().setOffline(true);
    await until(() => two.locator('#connection').isVisible()).toBe(true);
    await two.context().setOffline(false);
    await until(() => two.locator('#connection').isHidden()).toBe(true);
    await two.selectOption('select', 'away');
    await until(() => dot(one, bob)).toBe('dot away');
    expect(await seen()).toEqual(['dot online', 'dot away']);
  });

  // These two mostly wait.
  test.concurrent('friends see each other come, change and go', async ({ expect }) => {
    const [alice, bob] = [someone('alice'), someone('bob')];
    const one = await enter(alice);
    const two = await enter(bob);
    await shows(one, bob, 'dot online');
    expect(await accessibilityViolations(one)).toEqual([]);
    await two.selectOption('select', 'dnd');
    await shows(one, bob, 'dot dnd');
    await two.close();
    await shows(one, bob, 'dot offline');
  });

  test.concurrent('after 20 seconds without a network everybody is shown as they are', async ({ expect }) => {
    const [alice, bob] = [someone('alice'), someone('bob')];
    const one = await enter(alice);
    const two = await enter(bob);
    await shows(one, bob, 'dot online');
    const seen = await note(one, bob);
    await two.context().setOffline(true);
    await one.selectOption('select', 'dnd');
    await two.waitForTimeout(20_000);
    await two.context().setOffline(false);
    await shows(two, alice, 'dot dnd');
    await shows(one, bob, 'dot online');
    // The server waits for longer than this before it considers a silent client disconnected.
    expect(await seen()).toEqual(['dot online']);
  });
});
