import { useMemo, type ReactNode } from 'react';
import type { SettableStatus } from '../presence.js';
import { useUserData } from '../react-store.js';
import { styled, useConfig, type ElementProps } from './config.js';
import { useClient } from './hooks.js';
import { pickerError, pickerOptions, PickerStore, type PickerOption } from './picker.js';
import { NO_STATUS } from './status-store.js';

export interface StatusPickerProps extends ElementProps {
  /** The choices. Default: all four. */
  statuses?: readonly SettableStatus[];
  /** The minutes for which notifications can be paused. Default: 30 minutes to a day, if `dnd` is a choice. */
  pauses?: readonly number[];
}

const toOption = ([value, label, disabled]: PickerOption) => (
  <option key={value} value={value} disabled={disabled}>
    {label}
  </option>
);

/** A native `<select>` for the user's manual status and snooze. It is disabled until they are known, and while the client is disconnected. */
export function StatusPicker({ statuses, pauses, ...element }: StatusPickerProps): ReactNode {
  const config = useConfig();
  const { labels } = config;
  const client = useClient();
  const picker = useMemo(() => new PickerStore(client), [client]);
  const state = useUserData(
    picker.subscribe,
    () => picker.state,
    () => NO_STATUS,
  );
  const [selected, options, lengths] = pickerOptions({ statuses, pauses }, config, state);
  const error = pickerError(state, labels);
  return (
    <>
      <select
        aria-label={labels.yourStatus}
        aria-busy={!!state.write}
        disabled={!state.mine}
        value={selected}
        onChange={({ target }) => picker.choose(target.value)}
        {...styled(element)}
      >
        {options.map(toOption)}
        {lengths.length > 0 && <optgroup label={labels.pauseFor}>{lengths.map(toOption)}</optgroup>}
      </select>
      {error && <span role="alert">{error}</span>}
    </>
  );
}
