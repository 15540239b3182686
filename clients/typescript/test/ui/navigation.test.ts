// Tests sign-in and navigation with real frameworks in Chromium. CHROMIUM is its path. Without it, these tests are skipped.
// WALK_STEPS sets the total length of the random walks and adds more variants, and WALK_SEED selects other walks.
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { FRAMEWORKS, HelpDesk, type Variant } from '../help-desk/app.js';
import { DeskTab, eventually } from '../help-desk/tab.js';
import { Walk } from '../help-desk/walk.js';
import { startChromium, type Chromium } from '../support/chromium.js';
import { Server } from '../support/server.js';

const { CHROMIUM = '', WALK_STEPS, WALK_SEED = '1' } = process.env;
const VARIANTS = WALK_STEPS
  ? (Object.keys(FRAMEWORKS) as Variant['framework'][]).flatMap((framework) =>
      (framework === 'react' ? [false] : [false, true]).map((isNamed) => ({ framework, isNamed })),
    )
  : (['links', 'react', 'turbo', 'turbo morph', 'htmx 2 morph'] as const).map((framework) => ({
      framework,
      isNamed: framework === 'turbo',
    }));
const STEPS = WALK_STEPS ? Math.ceil(Number(WALK_STEPS) / VARIANTS.length) : 11;

describe.runIf(CHROMIUM)('a help desk', () => {
  let server: Server;
  let browser: Chromium;
  const apps: HelpDesk[] = [];

  beforeAll(async () => {
    server = await Server.start({
      ROLLCALL_CLUSTER__PARTITIONS: '4',
      ROLLCALL_HTTP__ALLOWED_ORIGINS: '*',
      ROLLCALL_PRESENCE__GRACE_MS: '120000',
    });
    browser = await startChromium(CHROMIUM);
  });
  afterAll(async () => {
    await browser.stop();
    for (const app of apps) app.stop();
    await server.remove();
  });

  async function start(variant: Variant): Promise<HelpDesk> {
    const app = new HelpDesk(server, variant);
    apps.push(app);
    await app.start();
    return app;
  }

  const hasMembers = (room: string, total: number) =>
    eventually(async () => expect(await server.call('GET', `/v1/rooms/${room}`)).toMatchObject({ total }));

  async function open(app: HelpDesk): Promise<DeskTab> {
    const tab = await DeskTab.open(browser, app);
    onTestFinished(() => tab.close());
    await tab.shows(app.user);
    return tab;
  }

  const openedOrLeft = async (tab: DeskTab) => (await tab.look()).sent.filter((type) => /open|leave/.test(type));

  test('with user, the next page shows names at once, and options are set once', async () => {
    const app = await start({ framework: 'turbo', isNamed: true });
    const tab = await open(app);
    const resolver = (name: string) => `(ids) => ids.map((id) => ({ id, name: '${name}' }))`;
    await tab.run(`customElements.get('rollcall-provider').configure({ resolveUsers: ${resolver('Default')} })`);
    const before = await tab.until({ friend: 'Default' });
    await tab.click('refresh');
    expect([(await tab.look()).shown, app.tokenRequests]).toEqual([before.shown, 1]);
    expect(await openedOrLeft(tab)).toEqual(['open']);
    await tab.signIn(app.id('ben'));
    await tab.until({ friend: 'Default' });
  });

  test.each(['turbo', 'turbo morph'] as const)(
    '%s: while the token route fails after a submission, the page is empty and keeps its session and room',
    async (framework) => {
      const app = await start({ framework, isNamed: false });
      const tab = await open(app);
      app.beforeToken = () => Promise.reject(new Error('down'));
      await tab.signIn(app.user);
      await eventually(() => expect(app.tokenRequests).toBeGreaterThan(2));
      expect(await tab.look()).toMatchObject({ friend: '', canPick: false });
      app.beforeToken = () => Promise.resolve();
      await tab.shows(app.user);
      expect(await openedOrLeft(tab)).toEqual(['open']);
    },
  );

  test('a token from before a change of user does not confirm the next page', async () => {
    const app = await start({ framework: 'turbo', isNamed: false });
    const tab = await open(app);
    const held: (() => void)[] = [];
    app.beforeToken = () => new Promise<void>((resolve) => held.push(resolve));
    await tab.click('refresh');
    await eventually(() => expect(held).toHaveLength(1));
    await tab.signIn(app.id('ben'));
    await tab.run('performance.clearResourceTimings()');
    held.shift()?.();
    const responses = "performance.getEntriesByName(origin + '/token').length";
    await eventually(async () => expect(await tab.run(responses)).toBe(1));
    expect(await tab.look()).toMatchObject({ friend: '', canPick: false });
    app.beforeToken = () => Promise.resolve();
    for (const release of held) release();
    await tab.shows(app.user);
  });

  test("a visitor's page makes another tab ask once, and Back shows nothing of the earlier user", async () => {
    const app = await start({ framework: 'links', isNamed: true });
    const [tab, other] = [await open(app), await open(app)];
    const { document } = await tab.look();
    await tab.click('ticket-2');
    await tab.shows(app.user);
    await tab.signIn('');
    await other.shows('');
    expect(app.tokenRequests).toBe(4);
    await tab.navigate('history.go(-navigation.currentEntry.index)');
    expect(await tab.look(), 'restored from the cache').toMatchObject({ document });
    await eventually(async () => expect(await tab.run('client().connectionState')).toBe('disconnected'));
    expect((await tab.look()).shown.filter(([login, friend]) => login > 1 && friend)).toEqual([]);
  });

  test("Turbo's preview from an earlier login does not end the session", async () => {
    const app = await start({ framework: 'turbo', isNamed: true });
    const tab = await open(app);
    app.logins.push(app.id('ben'));
    await tab.click('ticket-2');
    const { session } = await tab.shows(app.user);
    await tab.click('ticket-1');
    expect(await tab.shows(app.user)).toMatchObject({ session });
  });

  test('React shows nothing after Back until it has a new token, and leaves the room of the later page', async () => {
    const app = await start({ framework: 'react', isNamed: false });
    const tab = await open(app);
    const { document } = await tab.look();
    await tab.click('ticket-3');
    await hasMembers(app.id('3'), 1);
    let release = () => {};
    const released = new Promise<void>((resolve) => (release = resolve));
    app.beforeToken = () => released;
    await tab.navigate('history.back()');
    expect(await tab.look()).toMatchObject({ document, friend: '', canPick: false, session: '' });
    release();
    await tab.shows(app.user);
    await hasMembers(app.id('3'), 0);
  });

  test("a page's script gets the adopted client, and its room ends with that page", async () => {
    const app = await start({ framework: 'htmx 2', isNamed: false });
    const tab = await open(app);
    app.extra = `<script>client().room('${app.id('script')}')</script>`;
    await tab.click('refresh');
    await hasMembers(app.id('script'), 1);
    app.extra = '';
    await tab.click('refresh');
    await hasMembers(app.id('script'), 0);
    expect(await openedOrLeft(tab)).toEqual(['open', 'leave']);
  });

  test.concurrent.for(VARIANTS)(
    'a random walk with $framework (user attribute: $isNamed)',
    { timeout: 90_000 + STEPS * 10_000 },
    async (variant) => {
      const walk = new Walk(browser, await start(variant), JSON.stringify([WALK_SEED, variant]));
      await walk.run(STEPS).catch((cause: unknown) => {
        throw new Error(`Step ${String(walk.trace.length)} failed: ${walk.trace.slice(-12).join(', ')}`, { cause });
      });
    },
  );
});
