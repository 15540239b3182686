// Tests the lobby example in a real browser. CHROMIUM is the browser's path. Without it, the test is skipped.
import { chromium, type Page } from 'playwright-core';
import { expect, onTestFinished, test } from 'vitest';
import { accessibilityViolations } from '../support/accessibility.js';
import { startExample } from '../support/example.js';
import { until } from '../support/scripted.js';
import { Server } from '../support/server.js';

const executablePath = process.env.CHROMIUM ?? '';
const shown = (page: Page, user: string) => until(() => page.locator(`[data-user="${user}"] span`).textContent());

test.runIf(executablePath)('players on two lobby servers see only what they may', async () => {
  const server = await Server.start({ ROLLCALL_CLUSTER__PARTITIONS: '4', ROLLCALL_PRESENCE__GRACE_MS: '60000' });
  onTestFinished(() => server.remove());
  const browser = await chromium.launch({ executablePath, args: ['--no-sandbox'] });
  onTestFinished(() => browser.close());
  const received: string[] = [];
  async function enter(name: string): Promise<Page> {
    const lobby = await startExample(server, 'lobby', 'server/main.js');
    onTestFinished(lobby.stop);
    const page = await browser.newPage();
    page.on('websocket', (socket) => socket.on('framereceived', ({ payload }) => received.push(String(payload))));
    await page.goto(lobby.url);
    await page.getByRole('link', { name }).click();
    await shown(page, 'dave').toBe('offline');
    return page;
  }
  const [alice, bob] = [await enter('Alice'), await enter('Bob')];
  async function play(game: string): Promise<void> {
    await bob.getByLabel('Game').selectOption(game);
    await until(() => server.call('GET', '/v1/users/bob/sessions')).toMatchObject({ sessions: [{ meta: { game } }] });
  }
  await play('chess');
  await shown(alice, 'bob').toBe('playing chess');

  const invisible = bob.getByLabel('Invisible');
  const button = (name: string) => bob.locator('[data-user="alice"]').getByRole('button', { name, exact: true });
  for (const [hide, show] of [
    [invisible, invisible],
    [button('Block'), button('Unblock')],
  ] as const) {
    await hide.click();
    await shown(alice, 'bob').toBe('offline');
    await play('poker');
    await play('go');
    await show.click();
    await shown(alice, 'bob').toBe('playing go');
  }
  expect(received.join()).toContain('chess');
  expect(received.join()).not.toContain('poker');

  const buttons = () => bob.locator('li button').allTextContents();
  await bob.locator('[data-user="dave"] button').first().click();
  await until(buttons).toEqual(['Block', 'Block', 'Unblock']);
  await bob.reload();
  await until(buttons).toEqual(['Block', 'Block', 'Unblock']);

  const dot = () => bob.locator('[data-user="alice"]').evaluate((row) => getComputedStyle(row, '::before').color);
  const online = await dot();
  await server.call('PUT', '/v1/users/alice/status', { status: 'dnd' });
  await shown(bob, 'alice').toBe('do not disturb');
  expect(await dot()).not.toBe(online);
  for (const colorScheme of ['light', 'dark'] as const) {
    await alice.emulateMedia({ colorScheme });
    expect(await accessibilityViolations(alice)).toEqual([]);
  }

  await server.kill();
  await alice.getByText('Reconnecting…').waitFor();
  await server.run();
  await play('chess');
  await shown(alice, 'bob').toBe('playing chess');
  await bob.getByRole('button', { name: 'Sign out' }).click();
  await shown(alice, 'bob').toBe('offline');
});
