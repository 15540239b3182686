// Tests the status menu, the group list, the badge and observing stacks, as elements and in React, with a real node and a strict CSP.
// CHROMIUM is the browser's path. Without it, these tests are skipped.
import { build } from 'esbuild';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { chromium, type Browser, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import WebSocket from 'ws';
import { connect } from '../../src/index.js';
import { accessibilityViolations } from '../support/accessibility.js';
import { Server, someone } from '../support/server.js';

const executablePath = process.env.CHROMIUM ?? '';
const WAIT_MS = 40_000;
const ROSTER_LIMIT = 4;
const HOSTILE = '<img src=x onerror=alert(1)>"' + 'W'.repeat(60);
const until = (condition: () => unknown) => expect.poll(condition, { timeout: WAIT_MS, interval: 50 });

interface Frame {
  type: string;
  room?: string;
  observe?: boolean;
}

const button = (page: Page, name: string) => page.getByRole('button', { name });
const trigger = (page: Page) => page.locator('[part=trigger]');
const names = (page: Page) => page.locator('#team [part=name]').allTextContents();
const closed = (page: Page) => page.locator('dialog').waitFor({ state: 'detached' });
const focused = (page: Page) =>
  page.locator('#menu :is(button, input, select):focus').evaluate((each) => each.ariaLabel ?? each.textContent);

async function press(page: Page, ...keys: string[]): Promise<void> {
  for (const key of keys) await page.keyboard.press(key);
}

describe.runIf(executablePath)('the team components', () => {
  let server: Server;
  let browser: Browser;
  let origin: string;
  const files = new Map([
    ['/rollcall.js', readFileSync('../../api/assets/client/rollcall.js', 'utf8')],
    [
      '/elements.js',
      `import '/rollcall.js';
      const provider = document.querySelector('rollcall-provider');
      provider.resolveUsers = async (ids) => (await fetch('/users?ids=' + ids)).json();
      window.app = {
        client: () => provider.client,
        signIn: (token) => void (provider.token = token),
        setToken: (token) => void (provider.token = token),
        refreshUsers: (ids) => provider.refreshUsers(ids),
        showPicker: () => provider.append(document.createElement('rollcall-status-picker')),
        showList(observe) {
          const { group } = document.querySelector('main').dataset;
          const create = (tag, properties) => Object.assign(document.createElement(tag), properties);
          if (!document.querySelector('#list')) {
            const list = provider.appendChild(create('div', { id: 'list', style: 'height: 200px; overflow: auto' }));
            for (let row = 0; row < 300; row++) {
              const stack = create('rollcall-avatar-stack', { room: group + '-' + row, others: true });
              stack.toggleAttribute('observe');
              list.appendChild(create('div')).append(stack);
            }
          }
          document.querySelector('#list rollcall-avatar-stack').toggleAttribute('observe', observe);
        },
      };`,
    ],
  ]);
  /** The users whom the app knows. The others are shown with their profiles. */
  const directory = new Map<string, string>();
  const app = createServer(({ url = '' }, response) => {
    const { pathname } = new URL(url, origin);
    const sockets = server.url.replace('http', 'ws');
    response.writeHead(200, {
      'content-type': pathname.endsWith('.js') ? 'text/javascript' : 'text/html; charset=utf-8',
      'content-security-policy': `default-src 'none'; script-src 'self'; img-src 'self'; connect-src 'self' ${server.url} ${sockets}; require-trusted-types-for 'script'`,
    });
    response.end(files.get(pathname) ?? JSON.stringify([...directory].map(([id, name]) => ({ id, name }))));
  });

  beforeAll(async () => {
    const { outputFiles } = await build({ entryPoints: ['test/support/team-page.tsx'], bundle: true, write: false });
    files.set('/react.js', outputFiles[0]?.text ?? '');
    await once(app.listen(0, '127.0.0.1'), 'listening');
    origin = `http://127.0.0.1:${String((app.address() as AddressInfo).port)}`;
    server = await Server.start({
      ROLLCALL_CLUSTER__PARTITIONS: '4',
      ROLLCALL_HTTP__ALLOWED_ORIGINS: origin,
      ROLLCALL_PRESENCE__ROOM_PROFILES: 'true',
      ROLLCALL_LIMITS__ROSTER: String(ROSTER_LIMIT),
    });
    browser = await chromium.launch({ executablePath, args: ['--no-sandbox'] });
  });
  afterAll(async () => {
    await browser.close();
    app.close();
    await server.remove();
  });

  const token = (user: string) => server.token(user, { rooms: ['*'] });
  const setting = async (user: string) =>
    ((await server.call('GET', `/v1/users/${user}/status`)) as { setting: { expires_at: number } }).setting;

  function bringOnline(user: string) {
    const client = connect({ url: server.url, WebSocket, getToken: () => token(user) });
    onTestFinished(() => client.close());
    return client;
  }

  describe.each(['elements', 'react'])('as %s', (kind) => {
    /** Opens the page as alice, who is in a group with bob. */
    async function open() {
      const [alice, bob, group] = [someone('alice'), someone('bob'), someone('team')];
      directory.set(alice, 'Alice');
      await server.call('PUT', `/v1/users/${bob}/profile`, { name: 'Bob' });
      await server.call('POST', `/v1/groups/${group}/members`, { add: [alice, bob] });
      const elements = `
        <rollcall-provider url="${server.url}" token="${token(alice)}">
          <form id="menu"><rollcall-status-menu></rollcall-status-menu></form>
          <div id="friend">
            <rollcall-avatar user="${bob}" badge></rollcall-avatar> <rollcall-status-text user="${bob}"></rollcall-status-text>
          </div>
          <div id="room"><rollcall-avatar-stack room="${group}" others></rollcall-avatar-stack></div>
          <div id="team"><rollcall-group group="${group}" max="3"></rollcall-group></div>
        </rollcall-provider>`;
      files.set(
        '/',
        `<!doctype html><html lang="en"><meta name="color-scheme" content="light dark"><title>Team</title>
        <script type="module" src="/${kind}.js"></script>
        <header><h1>Team</h1></header>
        <main data-url="${server.url}" data-token="${token(alice)}" data-group="${group}" data-friend="${bob}">${kind === 'react' ? '' : elements}</main>`,
      );
      const page = await browser.newPage({ viewport: { width: 390, height: 600 } });
      page.setDefaultTimeout(WAIT_MS);
      onTestFinished(() => page.close());
      const logged: string[] = [];
      page.on('console', (message) => ['error', 'warning'].includes(message.type()) && logged.push(message.text()));
      page.on('pageerror', (error) => logged.push(String(error)));
      const frames: Frame[] = [];
      page.on('websocket', (socket) => {
        const record = ({ payload }: { payload: unknown }) => frames.push(JSON.parse(String(payload)) as Frame);
        socket.on('framesent', record).on('framereceived', record);
      });
      await page.goto(origin);
      await button(page, 'Your status: Online').waitFor();
      return { page, logged, frames, alice, bob, group };
    }

    test('the keyboard sets a text, its expiry, a status and a pause', async () => {
      const { page, logged, alice } = await open();
      await press(page, 'Tab', 'Enter');
      await until(() => focused(page)).toBe('Online');
      await press(page, 'ArrowUp');
      await page.keyboard.type('Lunch');
      await press(page, 'Tab', 'Tab', 'ArrowDown', 'ArrowDown', 'Tab');
      expect(await focused(page)).toBe('Save');
      const before = Date.now();
      await press(page, 'Enter');
      await closed(page);
      const saved = await setting(alice);
      expect(saved).toMatchObject({ status: 'online', text: 'Lunch' });
      expect(saved.expires_at - 3_600_000).toSatisfy((at: number) => at >= before && at <= Date.now());

      await press(page, 'Space', 'ArrowDown', 'Enter');
      await closed(page);
      await button(page, 'Your status: Away').waitFor();
      expect(await setting(alice)).toMatchObject({
        status: 'away',
        text: 'Lunch',
        expires_at: expect.any(Number) as number,
      });

      await press(page, 'Enter', 'End', 'Enter', 'ArrowDown', 'Enter');
      await page.getByText('Paused until').waitFor();
      expect(await server.call('GET', `/v1/users/${alice}/dnd`)).toMatchObject({ active: true });
      await press(page, 'Enter');
      await button(page, 'Pause notifications').waitFor();
      expect(await server.call('GET', `/v1/users/${alice}/dnd`)).toMatchObject({ active: false });

      await press(page, 'Home', 'End', '!', 'Enter');
      await closed(page);
      expect(await setting(alice)).toMatchObject({ status: 'away', text: 'Lunch!' });
      await press(page, 'Enter', 'Home', 'Tab', 'Enter');
      await closed(page);
      expect(await setting(alice)).toMatchObject({ status: 'away', text: null });
      expect([page.url(), logged]).toEqual([`${origin}/`, []]);
    });

    test('Escape and a click outside discard the draft, and a failed write keeps it', async () => {
      const { page, alice } = await open();
      const field = page.getByRole('textbox');
      for (const dismiss of [() => press(page, 'Escape'), () => page.mouse.click(385, 5)]) {
        await trigger(page).click();
        expect(await field.inputValue()).toBe('');
        await field.fill('Draft');
        await dismiss();
        await closed(page);
        expect(await focused(page)).toBe('Your status: Online');
      }
      expect(await setting(alice)).toMatchObject({ text: null });

      await trigger(page).click();
      await field.fill('Draft');
      await server.call('PUT', `/v1/users/${alice}/status`, { status: 'invisible', text: 'From my phone' });
      await page.getByRole('button', { name: 'Invisible', pressed: true }).waitFor();
      await field.evaluate((input) => input.removeAttribute('maxlength'));
      expect(await field.inputValue()).toBe('Draft');
      await field.fill('x'.repeat(513));
      await field.press('Enter');
      await page.getByRole('dialog').getByRole('alert').getByText('The text is too long').waitFor();
      expect(await field.inputValue()).toHaveLength(513);
    });

    test('hostile names and texts stay text, and the page is accessible and fits a phone', async () => {
      const { page, logged, alice, bob } = await open();
      directory.set(alice, HOSTILE).set(bob, `\u202e${HOSTILE}`);
      await page.evaluate('app.refreshUsers()');
      bringOnline(bob);
      for (const user of [alice, bob]) {
        await server.call('PUT', `/v1/users/${user}/status`, { status: 'dnd', text: HOSTILE, expires_in_s: 600 });
      }
      await until(() => page.locator('#team bdi').allTextContents()).toEqual(Array(4).fill(HOSTILE));
      await page.locator('#friend').getByRole('img', { name: 'Do not disturb' }).waitFor();
      expect(await page.locator('#friend bdi').textContent()).toBe(HOSTILE);
      // Wrapping a text is up to the page.
      await page.locator('#friend').evaluate(({ style }) => (style.overflowWrap = 'anywhere'));
      for (const colorScheme of ['light', 'dark'] as const) {
        await page.emulateMedia({ colorScheme });
        expect(await accessibilityViolations(page)).toEqual([]);
        await trigger(page).click();
        await page.getByRole('textbox').press('a');
        await button(page, 'Pause notifications').click();
        expect(await accessibilityViolations(page)).toEqual([]);
        await until(async () => {
          const box = await page.getByRole('dialog').boundingBox();
          return box && Math.min(box.x, box.y, 390 - box.x - box.width, 600 - box.y - box.height);
        }).toBeGreaterThan(0);
        await press(page, 'Escape');
      }
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390);
      expect([await page.locator('img').count(), logged]).toEqual([0, []]);
    });

    test('nothing of the previous user remains, not even an open menu', async () => {
      const { page, alice, bob } = await open();
      const carol = someone('carol');
      await bringOnline(bob).setStatus('away', { text: 'Secret of bob' });
      await server.call('PUT', `/v1/users/${alice}/status`, { status: 'dnd', text: 'Secret of alice' });
      await until(() => page.locator('#team').getByText('Secret').count()).toBe(2);
      await trigger(page).click();
      await page.getByRole('textbox').fill('Secret draft');
      await page.evaluate(`app.signIn('${token(carol)}')`);
      await button(page, 'Your status: Online').waitFor();
      await page.getByText('The members cannot be shown.').waitFor();
      expect(await page.locator('dialog, li, [part=count]').count()).toBe(0);
      await trigger(page).click();
      await page.getByRole('dialog').getByText(carol).waitFor();
      expect(await page.getByRole('textbox').inputValue()).toBe('');
      expect(await page.getByText(/Secret|Alice/).count()).toBe(0);

      await page.evaluate('app.client().signOut()');
      await closed(page);
      await until(() => trigger(page).isDisabled()).toBe(true);
      await until(() => page.locator('#menu').getByTitle(carol).count()).toBe(0);
    });

    test("the group list shows who is online, below and above the roster's limit", async () => {
      const { page, logged, bob, group } = await open();
      const count = (online: number) => page.getByText(`${String(online)} online`).waitFor();
      const others = ['e', 'd', 'c', 'f'].map(someone);
      await server.call('POST', `/v1/groups/${group}/members`, { add: others });
      await count(1);
      const clients = new Map([[bob, bringOnline(bob)]]);
      await until(() => names(page)).toEqual(['Alice', 'Bob']);

      const paged = page.waitForResponse(
        (response) => response.url().includes('/members') && response.status() === 200,
      );
      for (const user of others) clients.set(user, bringOnline(user));
      await count(ROSTER_LIMIT + 2);
      await paged;
      await page.getByText('3 more').waitFor();
      for (const client of clients.values()) await client.setStatus('away', { text: 'Busy' });
      await until(() => page.locator('li', { hasText: /Busy|\(you\)/ }).count()).toBe(3);

      const shown = (await names(page)).find((name) => name !== 'Alice') ?? '';
      clients.get(shown === 'Bob' ? bob : shown)?.close();
      await count(ROSTER_LIMIT + 1);
      await until(async () => (await names(page)).filter((name) => name !== shown)).toHaveLength(3);
      for (const client of clients.values()) client.close();
      await count(1);
      await until(() => names(page)).toEqual(['Alice']);
      expect(logged).toEqual([]);
    });

    test('choosing the manual status again ends a scheduled one, in the menu and in the picker', async () => {
      const { page, logged, alice } = await open();
      const meeting = { status: 'dnd', text: 'In a meeting', ends_at: Date.now() + 600_000 };
      await server.call('PUT', `/v1/users/${alice}/scheduled-statuses/first`, meeting);
      await button(page, 'Your status: Do not disturb').click();
      await page.locator('[part=header]').getByText('In a meeting').waitFor();
      expect(await page.getByRole('button', { pressed: true }).count()).toBe(0);
      await until(() => focused(page)).toBe('Online');
      await press(page, 'Enter');
      await button(page, 'Your status: Online').waitFor();

      await page.evaluate('app.showPicker()');
      await server.call('PUT', `/v1/users/${alice}/scheduled-statuses/second`, meeting);
      const selected = () => page.locator('option:checked').allTextContents();
      await until(selected).toEqual(['Do not disturb (automatic)']);
      await page.getByRole('combobox').press('ArrowDown');
      await button(page, 'Your status: Online').waitFor();
      await until(selected).toEqual(['Online']);
      expect(logged).toEqual([]);
    });

    test('the menu lists and ends scheduled statuses, and shows what others can read', async () => {
      const { page, logged, alice } = await open();
      const entries = `/v1/users/${alice}/scheduled-statuses`;
      const seen = () => server.call('GET', `/v1/users/${alice}/presence`);
      const rows = () => page.getByRole('group', { name: 'Scheduled' }).locator('bdi').allTextContents();
      const leave = { status: 'away', text: 'Sick leave', show_offline: true, ends_at: Date.now() + 1e9 };
      await server.call('PUT', `${entries}/leave`, leave);
      await server.call('PUT', `${entries}/meeting`, { status: 'dnd', text: HOSTILE, ends_at: Date.now() + 600_000 });
      await button(page, 'Your status: Do not disturb').click();
      await until(rows).toEqual(['Sick leave', HOSTILE]);
      expect(await accessibilityViolations(page)).toEqual([]);
      await page.getByRole('textbox').fill('Back at 3');
      await press(page, 'Enter');
      await closed(page);
      expect(await seen()).toMatchObject({ status: 'dnd', text: 'Back at 3' });

      await trigger(page).click();
      await button(page, 'Invisible').click();
      await button(page, 'Your status: Invisible').click();
      await page.getByText('Others still see “Sick leave”').waitFor();
      expect([await rows(), await page.locator('[part=end]').count()]).toEqual([['Sick leave', HOSTILE], 0]);
      await button(page, 'Online').click();
      await button(page, 'Your status: Do not disturb').click();
      await button(page, 'Online').click();
      await button(page, 'Your status: Away').click();
      await until(rows).toEqual(['Sick leave']);
      await button(page, 'End: Sick leave').click();
      await until(seen).toMatchObject({ status: 'online', text: 'Back at 3' });
      await until(rows).toEqual([]);
      expect([await focused(page), logged]).toEqual(['Online', []]);
    });

    test('without a connection the stack is marked, and a draft that loses to another device is kept', async () => {
      const { page, alice, bob, group } = await open();
      const room = bringOnline(bob).room(group);
      await page.locator('#room').getByTitle('Bob').waitFor();
      await page.evaluate('app.client().suspend()');
      room.leave();
      const stack = page.getByRole('group', { name: 'People here (may be outdated)' });
      await stack.getByTitle('Bob').waitFor();
      expect(await stack.evaluate((each) => getComputedStyle(each).outlineStyle)).toBe('dashed');
      expect(await accessibilityViolations(page)).toEqual([]);

      await trigger(page).click();
      await page.getByRole('textbox').fill('Lunch');
      await press(page, 'Enter', 'Escape');
      await server.call('PUT', `/v1/users/${alice}/status`, { status: 'invisible' });
      await page.evaluate('app.client().resume()');
      await stack.waitFor({ state: 'detached' });
      await page.getByRole('alert').getByText('It was changed on another device.').waitFor();
      await button(page, 'Your status: Invisible').click();
      expect(await page.getByRole('textbox').inputValue()).toBe('Lunch');
      expect(await setting(alice)).toMatchObject({ status: 'invisible', text: null });
    });

    test('a list observes the rows near the viewport, and joins only without observe', async () => {
      const { page, logged, frames, alice, group } = await open();
      const [first, last, stranger] = [`${group}-0`, `${group}-299`, someone('stranger')];
      const members = async () => ((await server.call('GET', `/v1/rooms/${first}`)) as { total: number }).total;
      const viewers = (row: number) => page.locator('#list > div').nth(row).getByTitle('Cy').count();
      const joins = () => frames.filter(({ type, room }) => type === 'join' && room !== group);
      await server.call('PUT', `/v1/users/${stranger}/profile`, { name: 'Cy' });
      const cy = bringOnline(stranger);
      for (const room of [first, last]) cy.room(room);
      await page.evaluate('app.showList(true)');
      await page.locator('#list').scrollIntoViewIfNeeded();
      await until(() => viewers(0)).toBe(1);
      expect([await members(), await viewers(299)]).toEqual([1, 0]);

      await page.locator('#list').evaluate(async (list) => {
        for (let top = 0; top < list.scrollHeight; top += 400) {
          list.scrollTop = top;
          await new Promise(requestAnimationFrame);
        }
        list.scrollTop = list.scrollHeight;
      });
      await until(async () => [await viewers(0), await viewers(299)]).toEqual([0, 1]);
      await server.call('DELETE', `/v1/rooms/${last}/users/${alice}`);
      await until(() => viewers(299)).toBe(0);
      await page.evaluate(`app.setToken('${server.token(alice, { rooms: ['*'], jti: 'after-removal' })}')`);
      await until(() => joins().filter(({ room }) => room === last)).toHaveLength(2);
      await until(() => viewers(299)).toBe(1);
      expect(joins().filter(({ observe }) => !observe)).toEqual([]);
      expect(frames.filter(({ type }) => type === 'error')).toEqual([]);

      await page.locator('#list').evaluate((list) => (list.scrollTop = 0));
      await page.evaluate('app.showList(false)');
      await until(members).toBe(2);
      await until(() => page.locator('#list').getByRole('img').count()).toBe(1);
      await page.evaluate('app.showList(true)');
      await until(members).toBe(1);
      await until(() => viewers(0)).toBe(1);
      expect(logged).toEqual([expect.stringContaining('removed from an observed room')]);
    });

    test('a list that the token does not permit warns once, and fills with a token that does', async () => {
      const { page, logged, frames, alice, bob, group } = await open();
      const setToken = (rooms: string[]) => page.evaluate(`app.setToken('${server.token(alice, { rooms })}')`);
      bringOnline(bob).room(`${group}-1`);
      await setToken([group]);
      await page.evaluate('app.showList(true)');
      await page.locator('#list').scrollIntoViewIfNeeded();
      await until(() => frames.filter(({ type }) => type === 'error').length).toBeGreaterThan(3);
      await setToken([group, `${group}-*`]);
      await page.locator('#list').getByTitle('Bob').waitFor();
      expect(logged).toEqual([expect.stringContaining('a pattern such as')]);
      expect(frames.filter(({ type }) => type === 'token')).toHaveLength(2);
    });

    test('refreshUsers updates names in place, and the stack leaves the viewer out', async () => {
      const { page, logged, alice, bob, group } = await open();
      const room = bringOnline(bob).room(group);
      await until(() => room.users.length).toBe(2);
      await page.locator('#room').getByTitle('Bob').waitFor();
      expect(await page.locator('#room').getByRole('img').count()).toBe(1);
      await until(() => names(page)).toEqual(['Alice', 'Bob']);
      const row = await page.locator('li').first().elementHandle();

      directory.set(alice, 'Zoe');
      await server.call('PUT', `/v1/users/${bob}/profile`, { name: 'Robert' });
      await page.evaluate(`app.refreshUsers(['${bob}'])`);
      await until(() => names(page)).toEqual(['Alice', 'Robert']);
      await page.locator('#room').getByTitle('Robert').waitFor();
      await page.evaluate(`app.refreshUsers(['${alice}'])`);
      await until(() => names(page)).toEqual(['Robert', 'Zoe']);
      expect([await row.evaluate((each) => each.isConnected), logged]).toEqual([true, []]);
    });
  });
});
