import type { Id } from '../ids.js';
import { toId } from '../ui/input.js';
import type { ShownPresence } from '../ui/statuses.js';
import type { Optional } from './base.js';
import type { Children } from './dom.js';
import { createDot } from './dot.js';
import type { Context } from './provider.js';
import { ViewElement } from './view.js';

/** `<rollcall-status>`: a status as a labeled icon. */
export class StatusElement extends ViewElement {
  static override observedAttributes = ['user'];
  static override properties = ['presence'];
  static override required = ['user', 'presence'];
  static override display = 'inline-flex';

  declare user: Optional<Id>;
  declare presence: Optional<ShownPresence>;

  readonly #renderDot = createDot('dot');

  protected render({ labels }: Context): Children {
    const user = toId(this.user);
    return [this.#renderDot(user ? this.watchPresence(user) : this.presence, labels)];
  }
}
