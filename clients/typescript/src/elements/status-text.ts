import type { Id } from '../ids.js';
import { toId } from '../ui/input.js';
import { statusTextOf } from '../ui/names.js';
import { MUTED } from '../ui/styles.js';
import type { Optional } from './base.js';
import { create, setText, type Children } from './dom.js';
import { ViewElement } from './view.js';

/** `<rollcall-status-text>`: a user's status text, if they have one. */
export class StatusTextElement extends ViewElement {
  static override observedAttributes = ['user'];
  static override properties = ['presence'];
  static override required = ['user', 'presence'];

  declare user: Optional<Id>;
  declare presence: Optional<{ text: string | null }>;

  readonly #text = create('bdi', { part: 'text' }, MUTED);

  protected render(): Children {
    const user = toId(this.user);
    const text = statusTextOf(user ? this.watchPresence(user) : this.presence);
    return [!!text && setText(this.#text, text)];
  }
}
