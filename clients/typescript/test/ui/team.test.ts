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
import { OWN_LABELS } from '../support/own-labels.js';
import { Server, someone } from '../support/server.js';

const executablePath = process.env.CHROMIUM ?? '';
const WAIT_MS = 40_000;
const ROSTER_LIMIT = 4;
const HOSTILE = '<img src=x onerror=alert(1)>"' + 'W'.repeat(60);
const LANGUAGES = ['de', 'fr', 'es', 'pt', 'ja', 'zh', 'ar'];
const asset = (name: string) => readFileSync(`../../api/assets/client/${name}.js`, 'utf8');
const until = (condition: () => unknown) => expect.poll(condition, { timeout: WAIT_MS, interval: 50 });

interface PageOptions {
  lang?: string;
  locale?: string;
  translate?: boolean;
  offline?: boolean;
  presets?: object[];
}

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
    ['/rollcall.js', asset('rollcall')],
    ...LANGUAGES.map((language): [string, string] => [`/rollcall/${language}.js`, asset(language)]),
    [
      '/elements.js',
      `import '/rollcall.js';
      const provider = document.querySelector('rollcall-provider');
      provider.resolveUsers = async (ids) => (await fetch('/users?ids=' + ids)).json();
      if (provider.hasAttribute('translate-labels'))
        provider.labels = { team: '${OWN_LABELS.team}', presenceText: ${String(OWN_LABELS.presenceText)} };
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
    const { outputFiles } = await build({
      entryPoints: { react: 'test/support/team-page.tsx' },
      bundle: true,
      splitting: true,
      format: 'esm',
      outdir: '/',
      write: false,
    });
    for (const { path, text } of outputFiles) files.set(path, text);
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
    ((await server.call('GET', `/v1/users/${user}/status`)) as { setting: { expires_at: number; meta: object } })
      .setting;

  function bringOnline(user: string) {
    const client = connect({ url: server.url, WebSocket, getToken: () => token(user) });
    onTestFinished(() => client.close());
    return client;
  }

  describe.each(['elements', 'react'])('as %s', (kind) => {
    /** Opens the page as alice, who is in a group with bob. */
    async function open({ lang = 'en', locale = '', translate, offline, presets }: PageOptions = {}) {
      const [alice, bob, group] = [someone('alice'), someone('bob'), someone('team')];
      directory.set(alice, 'Alice');
      await server.call('PUT', `/v1/users/${bob}/profile`, { name: 'Bob' });
      await server.call('POST', `/v1/groups/${group}/members`, { add: [alice, bob] });
      const json = presets ? `presets='${JSON.stringify(presets)}'` : '';
      const elements = `
        <rollcall-provider url="${server.url}" token="${token(alice)}" locale="${locale}" ${translate ? 'translate-labels' : ''}>
          <form id="menu"><rollcall-status-menu ${json}></rollcall-status-menu></form>
          <div id="friend">
            <rollcall-avatar user="${bob}" badge></rollcall-avatar> <rollcall-status-text user="${bob}"></rollcall-status-text>
          </div>
          <div id="room"><rollcall-avatar-stack room="${group}" others></rollcall-avatar-stack></div>
          <div id="team"><rollcall-group group="${group}" max="3" ${offline ? 'offline' : ''}></rollcall-group></div>
        </rollcall-provider>`;
      files.set(
        '/',
        `<!doctype html><html lang="${lang}" dir="${lang === 'ar' ? 'rtl' : 'ltr'}"><meta name="color-scheme" content="light dark"><title>Team</title>
        <script type="module" src="/${kind}.js"></script>
        <header><h1>Team</h1></header>
        <main data-url="${server.url}" data-token="${token(alice)}" data-group="${group}" data-friend="${bob}"
          data-locale="${locale}" ${translate ? 'data-translate' : ''} ${offline ? 'data-offline' : ''} ${json && `data-${json}`}>${kind === 'react' ? '' : elements}</main>`,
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
      const translations: string[] = [];
      page.on('request', (request) =>
        translations.push(...(/(?<=\/)\w\w(?=(-\w+)?\.js$)/.exec(request.url())?.slice(0, 1) ?? [])),
      );
      await page.goto(origin);
      await (translate ? page.locator('#menu [data-status=online]') : button(page, 'Your status: Online')).waitFor();
      return { page, logged, translations, frames, alice, bob, group };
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

    test("the menu sets an emoji from the grid or the keyboard, and keeps the app's keys", async () => {
      const { page, logged, translations, alice } = await open({ lang: 'de' });
      await server.call('PUT', `/v1/users/${alice}/status`, { status: 'away', text: 'Out', meta: { desk: 7 } });
      await button(page, 'Your status: Away').click();
      await button(page, 'Emoji').click();
      expect(await accessibilityViolations(page)).toEqual([]);
      await page.locator('[part=emojis]').getByText('🌴').click();
      expect(await focused(page)).toBe('Emoji: 🌴');
      await button(page, 'Save').click();
      await closed(page);
      expect((await setting(alice)).meta).toEqual({ desk: 7, emoji: '🌴' });
      await until(() => page.locator('#team [part=text]').allTextContents()).toEqual(['🌴 Out']);

      await trigger(page).click();
      await page.locator('[part=header]').getByText('🌴 Out').waitFor();
      await button(page, 'Emoji: 🌴').click();
      const field = page.getByLabel('Type another emoji');
      await field.fill('🦉🦉');
      await page.getByRole('alert').getByText('Enter exactly one emoji.').waitFor();
      expect(await button(page, 'Save').isDisabled()).toBe(true);
      await field.fill('👩🏽‍🚀');
      await field.press('Enter');
      await closed(page);
      expect((await setting(alice)).meta).toEqual({ desk: 7, emoji: '👩🏽‍🚀' });

      await trigger(page).click();
      await button(page, 'Clear text').click();
      await closed(page);
      expect((await setting(alice)).meta).toEqual({ desk: 7 });
      expect([page.url(), logged, translations]).toEqual([`${origin}/`, [], []]);
    });

    test('only one emoji is shown', async () => {
      const { page, logged, bob } = await open();
      const client = bringOnline(bob);
      for (const [at, emoji] of ['🇯🇵', HOSTILE, '🌴🌴', '🌴\u202e', ['🌴'], { toString: 1 }].entries()) {
        const text = `Text ${String(at)}`;
        await client.setStatus('away', { text, meta: { emoji } });
        const shown = page.locator('#friend bdi, #team [part=text]');
        await until(() => shown.allTextContents()).toEqual(Array(2).fill(at ? text : `🇯🇵 ${text}`));
      }
      expect([await page.locator('img').count(), logged]).toEqual([0, []]);
    });

    test("the app's preset fills in the draft, and a custom time must be in the future", async () => {
      const { page, logged, alice } = await open({ presets: [{ emoji: '🎧', text: HOSTILE, clearAfter: 45 }] });
      await trigger(page).click();
      await page.getByRole('group', { name: 'Suggestions' }).getByRole('button').click();
      expect(await page.locator('option:checked').textContent()).toBe('45 minutes');
      await page.getByRole('combobox').selectOption({ label: 'Date and time' });
      const time = page.locator('[part=time]');
      await time.fill('2020-01-01T09:00');
      await time.press('Enter');
      await button(page, 'Away').click();
      await page.getByRole('alert').getByText('Choose a time in the next 365 days.').waitFor();
      expect(await accessibilityViolations(page)).toEqual([]);
      const local = `${new Date(Date.now() + 10 * 86_400_000).toJSON().slice(0, 10)}T09:30`;
      await time.fill(local);
      await button(page, 'Save').click();
      await closed(page);
      const saved = await setting(alice);
      expect(saved).toMatchObject({ status: 'online', text: HOSTILE, meta: { emoji: '🎧' } });
      // The request names a duration, so its delay is added.
      expect(Math.abs(saved.expires_at - Date.parse(local))).toBeLessThan(WAIT_MS);
      expect(logged).toEqual([]);
    });

    test('with offline, the group list keeps members who are offline, with their texts', async () => {
      const { page, logged, bob, group } = await open({ offline: true });
      const [aaron, rows] = [someone('aaron'), () => page.locator('#team li bdi').allTextContents()];
      const leave = { status: 'away', text: 'On leave', meta: { emoji: '🌴' }, show_offline: true };
      await until(rows).toEqual(['Alice', 'Bob']);
      await server.call('PUT', `/v1/users/${bob}/status`, leave);
      await until(rows).toEqual(['Alice', 'Bob', '🌴 On leave']);
      await page.locator('[part~=offline]').getByRole('img', { name: 'Offline' }).waitFor();
      expect(await accessibilityViolations(page)).toEqual([]);

      await server.call('PUT', `/v1/users/${aaron}/profile`, { name: 'Aaron' });
      await server.call('POST', `/v1/groups/${group}/members`, { add: [aaron] });
      const client = bringOnline(aaron);
      await until(rows).toEqual(['Aaron', 'Alice', 'Bob', '🌴 On leave']);
      client.close();
      await until(rows).toEqual(['Alice', 'Aaron', 'Bob', '🌴 On leave']);
      await page.getByText('1 online').waitFor();
      await server.call('DELETE', `/v1/groups/${group}/members/${bob}`);
      await until(rows).toEqual(['Alice', 'Aaron']);
      expect(logged).toEqual([]);

      await page.evaluate(`app.signIn('${token(someone('carol'))}')`);
      await page.getByText('The members cannot be shown.').waitFor();
      expect(await rows()).toEqual([]);
    });

    test("the labels follow the page's language, and the app's own win", async () => {
      const { page, logged, translations, alice } = await open({ lang: 'de-AT', translate: true });
      const meeting = { status: 'dnd', text: 'In a meeting', meta: { emoji: '📅', kind: 'meeting' } };
      await server.call('PUT', `/v1/users/${alice}/scheduled-statuses/a`, {
        ...meeting,
        ends_at: Date.now() + 600_000,
      });
      await button(page, 'Ihr Status: Nicht stören').click();
      await until(() => page.getByText('📅 Im Termin').count()).toBe(3);
      await page.getByRole('option', { name: '30 Minuten' }).waitFor({ state: 'attached' });
      await page.getByRole('group', { name: OWN_LABELS.team }).waitFor();
      await page.getByRole('textbox').fill('Gleich zurück');
      await press(page, 'Enter');
      await closed(page);
      expect((await setting(alice)).meta).toEqual({});

      await page.evaluate('document.documentElement.lang = "it"');
      await button(page, 'Your status').waitFor();
      await page.evaluate('document.documentElement.lang = "ja"');
      await button(page, 'あなたのステータス').waitFor();
      expect([translations, logged]).toEqual([['de', 'ja'], []]);
    });

    test('locale wins over the language of the page', async () => {
      const { page, translations } = await open({ lang: 'de', locale: 'fr_CA', translate: true });
      await button(page, 'Votre statut').waitFor();
      expect(translations).toEqual(['fr']);
    });

    test('a translation that fails to load leaves English, and warns once', async () => {
      const { page, logged } = await open({ translate: true });
      await page.route(/\/es(-\w+)?\.js$/, (route) => route.abort());
      const warnings = () => logged.filter((line) => line.startsWith('Rollcall'));
      await page.evaluate('document.documentElement.lang = "es"');
      await until(warnings).toHaveLength(1);
      await page.evaluate('document.documentElement.lang = "es-MX"');
      await button(page, 'Your status: Online').click();
      await page.getByRole('option', { name: '30 minutes' }).waitFor({ state: 'attached' });
      expect(warnings()).toEqual([expect.stringContaining('Cannot load the translation "es"')]);
    });

    test('in Arabic the menu is mirrored, and no text runs under a button', async () => {
      const { page, logged } = await open({ lang: 'ar', translate: true });
      const box = (selector: string) =>
        page
          .locator(selector)
          .first()
          .evaluate((each) => each.getBoundingClientRect().toJSON() as DOMRect);
      const [avatar, badge] = [await box('#menu [role=img]'), await box('#menu [data-status]')];
      expect(badge.right).toBeLessThan(avatar.left + avatar.width / 2);
      await button(page, 'حالتك').click();
      for (const text of ['في اجتماع '.repeat(9), 'In a meeting '.repeat(9)]) {
        await page.getByRole('textbox').fill(text);
        const [input, clear, emoji] = await Promise.all([
          box('[part=input]'),
          box('[part=clear]'),
          box('[part=emoji-button]'),
        ]);
        const [left = 0, right = 0] = await page
          .getByRole('textbox')
          .evaluate((each) =>
            [getComputedStyle(each).paddingLeft, getComputedStyle(each).paddingRight].map(parseFloat),
          );
        expect(clear.right).toBeLessThanOrEqual(input.left + left);
        expect(emoji.left).toBeGreaterThanOrEqual(input.right - right);
      }
      expect([await accessibilityViolations(page), logged]).toEqual([[], []]);
    });

    test('the German select has room for its options', async () => {
      const { page } = await open({ lang: 'de', translate: true });
      await button(page, 'Ihr Status').click();
      const [actual, needed] = await page.getByRole('combobox').evaluate((select) => {
        const before = select.clientWidth;
        select.style.inlineSize = 'max-content';
        return [before, select.clientWidth] as const;
      });
      expect(actual).toBeGreaterThanOrEqual(needed);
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
      expect([await rows(), await page.locator('[part=end], [part=remove]').count()]).toEqual([
        ['Sick leave', HOSTILE],
        0,
      ]);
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

    test('the menu lets an invisible user remove the text that others still see', async () => {
      const { page, logged, alice } = await open();
      const write = (body: object) => server.call('PUT', `/v1/users/${alice}/status`, body);
      await write({ status: 'away', text: 'At the clinic', show_offline: true });
      await write({ status: 'invisible' });
      await button(page, 'Your status: Invisible').click();
      await page.getByText('Others still see “At the clinic”').waitFor();
      expect(await accessibilityViolations(page)).toEqual([]);
      await button(page, 'Remove it (others can notice)').click();
      await page.locator('[part=notice]').waitFor({ state: 'detached' });
      expect(await server.call('GET', `/v1/users/${alice}/status`)).toMatchObject({ setting: { status: 'invisible' } });
      expect(await server.call('GET', `/v1/users/${alice}/presence`)).toMatchObject({ status: 'offline', text: null });
      expect(logged).toEqual([]);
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
