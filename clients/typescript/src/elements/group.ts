import type { Id } from '../ids.js';
import { groupMarkup } from '../ui/group/markup.js';
import { GroupStore, toLimit } from '../ui/group/store.js';
import { toId } from '../ui/input.js';
import type { Optional } from './base.js';
import type { Children } from './dom.js';
import { MarkupElement } from './markup-view.js';
import type { Context } from './provider.js';

/** `<rollcall-group>`: the members of a group who are online, and their number. */
export class GroupElement extends MarkupElement {
  static override observedAttributes = ['group', 'label', 'max'];
  static override required = ['group'];
  static override display = 'block';

  declare group: Optional<Id>;
  declare label: Optional<string>;
  declare max: Optional<number | string>;

  protected render(context: Context): Children {
    const id = toId(this.group);
    const max = toLimit(this.max);
    const { state } = this.useStore(() => new GroupStore(context.client, id, max), [id, max]);
    const names = state.members.map(({ user }) => this.lookUp(user, { picture: null }).name);
    return [this.toNode(groupMarkup(state, names, this.label, context))];
  }
}
