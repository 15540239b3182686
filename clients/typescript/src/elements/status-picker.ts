import type { SettableStatus } from '../presence.js';
import { pickerError, pickerOptions, PickerStore, type PickerOption } from '../ui/picker.js';
import { toList, type Optional } from './base.js';
import { create, patch, setChildren, setText, type Children } from './dom.js';
import type { Context } from './provider.js';
import { ViewElement } from './view.js';

/** `<rollcall-status-picker>`: a native `<select>` for the user's manual status and snooze. */
export class StatusPickerElement extends ViewElement {
  static override observedAttributes = ['statuses', 'pauses'];

  declare statuses: Optional<string | readonly SettableStatus[]>;
  declare pauses: Optional<string | readonly number[]>;

  readonly #select = create('select', { part: 'select' }, { font: 'inherit' });
  readonly #group = create('optgroup');
  readonly #alert = create('span', { role: 'alert', part: 'error' });

  protected render({ client, labels }: Context): Children {
    const picker = this.useStore(() => new PickerStore(client));
    const { state } = picker;
    const inputs = { statuses: toList(this.statuses), pauses: this.pauses === '' ? [] : toList(this.pauses) };
    const [selected, options, lengths] = pickerOptions(inputs, this.context, state);
    const toOption = ([value, label, disabled]: PickerOption) => {
      const option = this.keep(`option ${value}`, () => create('option', { value }));
      option.disabled = !!disabled;
      return setText(option, label);
    };
    const group = setChildren(patch(this.#group, { label: labels.pauseFor }), lengths.map(toOption));
    const select = setChildren(this.#select, [...options.map(toOption), lengths.length > 0 && group]);
    patch(select, { 'aria-label': labels.yourStatus, 'aria-busy': String(!!state.write) });
    select.disabled = !state.mine;
    select.value = selected;
    select.onchange = () => picker.choose(select.value);
    const error = pickerError(state, labels);
    return [select, !!error && setText(this.#alert, error)];
  }
}
