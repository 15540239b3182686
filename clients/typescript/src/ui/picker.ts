// What the status pickers offer, and what a choice does.
import type { Rollcall } from '../client.js';
import type { ConnectionState } from '../connection.js';
import type { Dnd } from '../dnd.js';
import type { SettableStatus } from '../presence.js';
import { toArray, toCount, warn } from './input.js';
import type { Labels } from './labels.js';
import type { shownStatus } from './statuses.js';

const SETTABLE: readonly SettableStatus[] = ['online', 'away', 'dnd', 'invisible'];
const PAUSE_MINUTES = [30, 60, 120, 480, 1_440];

/** The value is a status, `resume`, or the minutes of a pause. */
export type PickerOption = [value: string, label: string, disabled?: boolean];

/** The choices of a status picker, without those that the server would reject. */
export function toChoices(statuses: unknown): SettableStatus[] {
  const given = [...new Set(toArray(statuses ?? SETTABLE))];
  const valid = given.flatMap((each) => SETTABLE.filter((status) => status === each));
  if (valid.length < given.length) warn(`statuses may contain only ${SETTABLE.join(', ')}.`, statuses);
  return valid;
}

/** The minutes for which notifications can be paused. */
export function toPauses(pauses: unknown, choices: readonly string[]): number[] {
  const lengths = toArray(pauses ?? (choices.includes('dnd') && PAUSE_MINUTES)).map((each) => toCount(each, 0));
  return [...new Set(lengths)].filter((minutes) => minutes > 0);
}

/** The options at the top level, and those in the group of pauses. */
export function pickerOptions(
  { statuses, pauses }: { statuses?: unknown; pauses?: unknown },
  { labels, locale }: { labels: Labels; locale: string },
  current: ReturnType<typeof shownStatus>,
  dnd: Dnd | null | undefined,
  state: ConnectionState | undefined,
): [PickerOption[], PickerOption[]] {
  const choices: (typeof current)[] = toChoices(statuses);
  const lengths = state !== 'disconnected' && dnd ? toPauses(pauses, choices) : [];
  const isPaused = dnd?.active && lengths.length > 0;
  const label = isPaused ? labels.paused(labels[current]) : labels[current];
  const selected = state === 'reconnecting' && current !== 'unknown' ? labels.stale(label) : label;
  const options = (choices.includes(current) ? choices : [current, ...choices]).map((value): PickerOption => [
    value,
    value === current ? selected : labels[value],
    !choices.includes(value),
  ]);
  if (isPaused) options.push(['resume', labels.resume]);
  return [options, lengths.map((minutes) => [String(minutes), durationText(minutes, locale)])];
}

export const durationText = (minutes: number, locale: string) =>
  (minutes % 60 ? minutes : minutes / 60).toLocaleString(locale, {
    style: 'unit',
    unit: minutes % 60 ? 'minute' : 'hour',
    unitDisplay: 'long',
  });

export function applyChoice(client: Rollcall, value: string): Promise<unknown> {
  if (value === 'resume') return client.endDnd();
  if (+value) return client.snooze(+value * 60);
  const mine = client.myStatus();
  // The choice does not expire, so it must not make a temporary text permanent.
  return client.setStatus(
    value as SettableStatus,
    mine?.expiresAt === null ? mine : { showOffline: mine?.showOffline },
  );
}
