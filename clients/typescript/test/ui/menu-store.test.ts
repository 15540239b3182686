// Tests what the controls of the status menu and the picker write, without a DOM.
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import type { WebSocketLike } from '../../src/connection.js';
import { RollcallError, type Rollcall } from '../../src/index.js';
import { TestServer } from '../../src/testing/index.js';
import { LABELS } from '../../src/ui/labels.js';
import { toLocalTime } from '../../src/ui/menu/draft.js';
import { MenuStore } from '../../src/ui/menu/store.js';
import { pickerError, PickerStore } from '../../src/ui/picker.js';
import type { Store } from '../../src/ui/store.js';
import { pass, soon } from '../support/client.js';

const HOUR = 3_600_000;
let server: TestServer;
let client: Rollcall;

beforeEach(async () => {
  vi.useFakeTimers();
  server = new TestServer({ user: 'ann' });
  const connecting = server.connect();
  await soon();
  client = await connecting;
});
afterEach(() => {
  client.close();
  vi.useRealTimers();
  vi.restoreAllMocks();
});

async function mount<S extends Store<unknown>>(store: S): Promise<S> {
  onTestFinished(store.subscribe(() => {}));
  await soon();
  return store;
}

async function openMenu(): Promise<MenuStore> {
  const menu = await mount(new MenuStore(client));
  menu.open();
  await soon();
  return menu;
}

const addMeeting = (text: string | null = 'In a meeting') =>
  client.setScheduledStatus('meeting', { status: 'dnd', text, endsAt: Date.now() + HOUR });
const addLeave = () =>
  client.setScheduledStatus('leave', {
    status: 'away',
    text: 'On leave',
    endsAt: Date.now() + 300 * HOUR,
    showOffline: true,
  });
const dismissed = async () =>
  (await client.fetchScheduledStatuses()).filter((each) => each.dismissed).map(({ id }) => id);
const listed = ({ state }: MenuStore) => state.schedule?.running.map(({ id }) => id);

async function reconnect(): Promise<void> {
  server.restoreConnection();
  await pass(10_000);
}

test('saving a text dismisses nothing', async () => {
  await addMeeting();
  const menu = await openMenu();
  menu.edit({ text: 'Back at 3' });
  menu.save();
  await soon();
  expect(server.presence('ann')).toMatchObject({ status: 'dnd', text: 'Back at 3' });
  expect([await dismissed(), menu.state.draft]).toEqual([[], undefined]);
});

test("the menu does not copy an entry's meta into the manual status", async () => {
  await client.setStatus('online', { meta: { desk: 7 } });
  const meta = { emoji: '📅', kind: 'meeting' };
  await client.setScheduledStatus('meeting', { status: 'dnd', text: 'Busy', meta, endsAt: Date.now() + HOUR });
  const menu = await openMenu();
  expect(menu.state.presence?.meta).toEqual({ desk: 7, ...meta });
  menu.save('away');
  await soon();
  expect(server.myStatus().meta).toEqual({ desk: 7 });
});

test('a preset does not end invisibility', async () => {
  await client.setStatus('invisible');
  const menu = await openMenu();
  menu.applyPreset({ text: 'Lunch', emoji: '🥪', clearAfter: 30 });
  menu.save();
  await soon();
  expect(server.myStatus()).toMatchObject({ text: 'Lunch', meta: { emoji: '🥪' }, expiresAt: null });
});

test.each([
  ['online', 'invisible', undefined, false],
  ['invisible', 'invisible', 'online', true],
] as const)("a preset's expiry depends on the saved status, not on %s", async (atPreset, atSave, picked, expires) => {
  await client.setStatus(atPreset);
  const menu = await openMenu();
  menu.applyPreset({ text: 'Lunch', clearAfter: 30 });
  server.setMyStatus(atSave);
  menu.save(picked);
  await soon();
  expect([server.myStatus().text, !!server.myStatus().expiresAt]).toEqual(['Lunch', expires]);
});

test("clearing the text takes back a preset's expiry", async () => {
  await client.setStatus('dnd', { text: 'Focus' });
  const menu = await openMenu();
  menu.applyPreset({ text: 'Lunch', clearAfter: 30 });
  menu.clearText();
  menu.save();
  await soon();
  expect(server.myStatus()).toMatchObject({ status: 'dnd', text: null, expiresAt: null });
});

test.each([
  ['is incomplete', () => ''],
  ['has passed since it was chosen', () => toLocalTime(Date.now() + 60_000)],
  ['is over a year ahead', () => toLocalTime(Date.now() + 366 * 24 * HOUR)],
])('a custom time that %s is not saved', async (_, clearAt) => {
  const menu = await openMenu();
  const writes = vi.spyOn(client, 'setStatus');
  menu.chooseExpiry('custom');
  menu.edit({ clearAt: clearAt() });
  await pass(61_000);
  menu.save('dnd');
  expect(writes).not.toHaveBeenCalled();
});

test.each(['menu', 'picker'])(
  'picking a status in the %s ends a meeting with one write, but not a leave',
  async (kind) => {
    await Promise.all([addMeeting(), addLeave()]);
    const writes = vi.spyOn(client, 'setStatus');
    if (kind === 'menu') (await openMenu()).save('away');
    else (await mount(new PickerStore(client))).choose('away');
    await soon();
    expect([await dismissed(), writes.mock.calls.length]).toEqual([['meeting'], 1]);
    expect(server.presence('ann')).toMatchObject({ status: 'away', text: 'On leave' });
  },
);

test("a meeting that has just begun is dismissed although the client's clock lags", async () => {
  const picker = await mount(new PickerStore(client));
  vi.spyOn(client, 'now').mockImplementation(() => Date.now() - 500);
  await addMeeting();
  await soon();
  picker.choose('online');
  await soon();
  expect(await dismissed()).toEqual(['meeting']);
});

test('a choice that cannot end a meeting without the list of entries fails', async () => {
  await addMeeting();
  vi.spyOn(client, 'fetchScheduledStatuses').mockRejectedValue(new RollcallError('unreachable', 'Blocked.'));
  const menu = await openMenu();
  menu.save('online');
  await soon();
  expect(menu.state).toMatchObject({ draft: {}, failure: { error: 'unreachable' } });
});

test('the picker keeps showing a leave that its choice does not end', async () => {
  await addLeave();
  const picker = await mount(new PickerStore(client));
  for (const [value, isOverridden] of [
    ['online', true],
    ['away', false],
  ] as const) {
    picker.choose(value);
    await soon();
    expect(picker.state.isOverridden).toBe(isOverridden);
  }
});

/** A meeting that does not change the presence, so that the picker knows nothing of it. */
async function pickerWithUnknownMeeting(): Promise<PickerStore> {
  await client.setStatus('dnd');
  const picker = await mount(new PickerStore(client));
  await addMeeting(null);
  await soon();
  return picker;
}

test('an entry that was unknown at the time of a choice is dismissed afterwards', async () => {
  (await pickerWithUnknownMeeting()).choose('online');
  await soon();
  expect([await dismissed(), server.presence('ann').status]).toEqual([['meeting'], 'online']);
});

test('that dismissal does not replace a later choice', async () => {
  const picker = await pickerWithUnknownMeeting();
  const entries = await client.fetchScheduledStatuses();
  vi.spyOn(client, 'fetchScheduledStatuses').mockImplementation(async () => {
    await new Promise((resolve) => setTimeout(resolve, 100));
    void client.setStatus('invisible').catch(() => {});
    return entries;
  });
  picker.choose('online');
  await soon();
  // The later choice stays unconfirmed.
  const send = vi.spyOn(server.options.WebSocket?.prototype as WebSocketLike, 'send').mockReturnValue();
  await pass(100);
  expect(send.mock.lastCall?.[0]).toContain('invisible');
});

test('the menu ends one entry, and keeps the manual status and its expiry', async () => {
  await client.setStatus('away', { text: 'Lunch', meta: { a: 1 }, expiresIn: 600, showOffline: true });
  const before = server.myStatus();
  await Promise.all([addMeeting(), addLeave()]);
  const menu = await openMenu();
  expect(listed(menu)).toEqual(['leave', 'meeting']);
  menu.edit({ text: 'Draft' });
  await pass(5_000);
  menu.end('leave');
  await soon();
  expect([await dismissed(), listed(menu), server.myStatus()]).toEqual([['leave'], ['meeting'], before]);
  expect(menu.state.draft).toEqual({ text: 'Draft' });
});

test('the list follows starts and ends that the presence does not show', async () => {
  await client.setStatus('invisible');
  await client.setScheduledStatus('call', { status: 'dnd', startsAt: Date.now() + 1_000, endsAt: Date.now() + 2_000 });
  const menu = await openMenu();
  const lists = [];
  for (let second = 0; second < 3; second++) {
    lists.push(listed(menu));
    await pass(1_000);
  }
  expect(lists).toEqual([[], ['call'], []]);
});

test('an invisible user sees the text that others can read, and can end nothing', async () => {
  await client.setStatus('away', { text: 'Sick leave', showOffline: true });
  await addMeeting();
  const menu = await openMenu();
  menu.edit({ text: '' });
  menu.save('invisible');
  await soon();
  expect(server.presence('ann')).toMatchObject({ status: 'offline', text: 'Sick leave' });
  expect(menu.state).toMatchObject({
    presence: { status: 'invisible', text: 'Sick leave' },
    schedule: { canEnd: false },
    draft: { text: '' },
  });
  expect(await dismissed()).toEqual([]);
});

test('an invisible user removes the text that others can read, and keeps their status and its expiry', async () => {
  await client.setStatus('away', { text: 'At the clinic', showOffline: true });
  await client.setStatus('invisible', { text: 'Private', expiresIn: 600 });
  const [before, menu] = [server.myStatus(), await openMenu()];
  await pass(5_000);
  menu.removeText();
  await soon();
  expect([server.presence('ann').text, server.myStatus()]).toEqual([null, before]);
  expect(menu.state).toMatchObject({ presence: { status: 'invisible', text: null }, draft: {} });
});

test('a write that replaces an unconfirmed removal of that text removes it too', async () => {
  await client.setStatus('away', { text: 'At the clinic', showOffline: true });
  await client.setStatus('invisible');
  const menu = await openMenu();
  server.dropConnection();
  await soon();
  menu.removeText();
  menu.edit({ text: 'Private' });
  menu.save();
  await reconnect();
  expect([server.presence('ann').text, server.myStatus().text]).toEqual([null, 'Private']);
});

test('a text that is saved without a connection keeps an unconfirmed invisibility', async () => {
  const [picker, menu] = [await mount(new PickerStore(client)), await openMenu()];
  server.dropConnection();
  await soon();
  picker.choose('invisible');
  menu.edit({ text: 'Lunch' });
  menu.save();
  await reconnect();
  expect(server.myStatus()).toMatchObject({ status: 'invisible', text: 'Lunch' });
});

test('writes without a connection build on each other', async () => {
  await addLeave();
  const menu = await openMenu();
  server.dropConnection();
  await soon();
  expect(menu.state.schedule?.isStale).toBe(true);
  menu.edit({ text: 'Lunch' });
  menu.save();
  menu.close();
  menu.open();
  expect(menu.state.draft).toEqual({ text: 'Lunch' });
  menu.end('leave');
  menu.save('dnd');
  await reconnect();
  expect([server.myStatus(), await dismissed()]).toMatchObject([{ status: 'dnd', text: 'Lunch' }, ['leave']]);
});

const rejectWrites = () =>
  vi.spyOn(client, 'setStatus').mockRejectedValue(new RollcallError('conflict', 'The status was changed elsewhere.'));

test('a draft that is rejected after the menu was closed is shown again, until the user discards it', async () => {
  const menu = await openMenu();
  rejectWrites();
  menu.edit({ text: 'Lunch' });
  menu.save();
  menu.close();
  await soon();
  menu.open();
  expect(menu.state).toMatchObject({ draft: { text: 'Lunch' }, failure: { error: 'conflict' }, write: undefined });
  menu.close();
  menu.open();
  expect([menu.state.draft, menu.state.failure]).toEqual([{}, undefined]);
});

test('the picker names a conflict', async () => {
  const picker = await mount(new PickerStore(client));
  rejectWrites();
  picker.choose('away');
  await soon();
  expect(pickerError(picker.state, LABELS)).toBe('Your status was not saved. It was changed on another device.');
});
