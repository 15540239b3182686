// What the status pickers offer, and what a choice does.
import type { SettableStatus } from '../presence.js';
import { toArray, toCount, warn } from './input.js';
import { failureText, type Labels } from './labels.js';
import { StatusStore, type StatusState } from './status-store.js';
import { shownStatus } from './statuses.js';

const SETTABLE: readonly SettableStatus[] = ['online', 'away', 'dnd', 'invisible'];
const PAUSE_MINUTES = [30, 60, 120, 480, 1_440];

/** The value is a status, `automatic`, `resume`, or the minutes of a pause. */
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

/**
 * The selected value, the options at the top level, and those in the group of pauses. An overridden status gets an option
 * of its own, because a `<select>` does not report a choice of the selected one.
 */
export function pickerOptions(
  { statuses, pauses }: { statuses?: unknown; pauses?: unknown },
  { labels, locale }: { labels: Labels; locale: string },
  { mine, dnd, connection: state, presence, isOverridden, write }: StatusState<string>,
): [string, PickerOption[], PickerOption[]] {
  const current = shownStatus(mine?.status);
  const override = isOverridden && presence;
  const choices = toChoices(statuses);
  const lengths = state !== 'disconnected' && dnd ? toPauses(pauses, choices) : [];
  const isPaused = dnd?.active && lengths.length > 0;
  const value = override && current !== 'unknown' ? 'automatic' : current;
  const name = override && value !== current ? labels.automatic(labels[shownStatus(override.status)]) : labels[current];
  const label = isPaused ? labels.paused(name) : name;
  const selected = state === 'reconnecting' && current !== 'unknown' ? labels.stale(label) : label;
  const options = choices.map((each): PickerOption => [each, each === value ? selected : labels[each]]);
  if (!choices.some((each) => each === value)) options.unshift([value, selected, true]);
  if (isPaused) options.push(['resume', labels.resume]);
  // Without the pending choice, the selection would jump back, and arrow keys could not pass an option.
  return [write?.input ?? value, options, lengths.map((minutes) => [String(minutes), durationText(minutes, locale)])];
}

export const durationText = (minutes: number, locale: string) =>
  (minutes % 60 ? minutes : minutes / 60).toLocaleString(locale, {
    style: 'unit',
    unit: minutes % 60 ? 'minute' : 'hour',
    unitDisplay: 'long',
  });

/** The input of a write is the value of the chosen option. */
export class PickerStore extends StatusStore<string> {
  choose(value: string): void {
    if (value === 'resume' || +value) return this.snooze(+value || undefined, value);
    const mine = this.latest();
    // The choice does not expire, so it must not make a temporary text permanent.
    void this.pick(
      value as SettableStatus,
      mine?.expiresAt === null ? mine : { showOffline: mine?.showOffline },
      value,
    );
  }
}

/** The alert. A picker has no input to correct, and shows a lost connection itself. */
export const pickerError = ({ failure }: StatusState<string>, labels: Labels) =>
  failure && (failure.error === 'conflict' ? failureText(failure.error, labels) : labels.statusFailed);
