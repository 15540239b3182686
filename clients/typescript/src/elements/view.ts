// The base of the visible elements. A render subscribes to what it reads, and ends the subscriptions that it no longer needs.
import type { Events } from '../events.js';
import type { Presence } from '../presence.js';
import type { Room } from '../room.js';
import type { UserDetails } from '../ui/directory.js';
import { toId } from '../ui/input.js';
import { stackKey } from '../ui/stack.js';
import type { Store } from '../ui/store.js';
import { loadedUser, needsLookup, shownUser, watchUser, type UserSource } from '../ui/users.js';
import { BaseElement } from './base.js';
import { setChildren, type Children } from './dom.js';
import { findProvider, NO_CONTEXT, type Context } from './provider.js';
import { Resources } from './resources.js';
import { roomsOf } from './rooms.js';

export abstract class ViewElement extends BaseElement {
  /** The element needs one of these inputs. */
  static required: string[] | undefined;

  protected context = NO_CONTEXT;
  readonly #resources = new Resources();
  /** Counts the changes of the client's user, each of which ends all watches and rooms. */
  #resets = 0;
  /** The client's watches and listeners end when another provider adopts it. */
  #provider: Element | null = null;

  protected abstract render(context: Context): Children;

  protected update(): void {
    const provider = (this.#provider = findProvider(this));
    const { presence, name, users } = this.inputs;
    if (!provider && presence === undefined && !name && !users) this.report('must be inside a <rollcall-provider>.');
    this.context = provider?.context ?? NO_CONTEXT;
    const { required } = this.constructor as typeof ViewElement;
    this.subscribe('required', () => required && this.expectInput(required));
    this.subscribe('provider', () => provider?.subscribe(this.invalidate), [provider]);
    this.subscribe('reset', () => this.context.client?.on('reset', this.#onReset, 'lasting'));
    setChildren(this.root, this.render(this.context));
    this.#resources.sweep();
  }

  protected release(): void {
    this.#resources.sweep();
  }

  readonly #onReset = () => {
    this.#resets++;
    this.invalidate();
  };

  /** Keeps a value while each render asks for it, and the viewer and the dependencies are the same. */
  protected keep<T>(key: string, create: () => T, dependencies: unknown[] = [], dispose?: (value: T) => void): T {
    return this.#resources.use(
      key,
      [this.context.client, this.#provider, this.#resets, ...dependencies],
      create,
      dispose,
    );
  }

  protected subscribe(key: string, start: () => (() => void) | undefined, dependencies?: unknown[]): void {
    this.keep(key, start, dependencies, (stop) => stop?.());
  }

  /** Keeps a store and renders its changes. Another viewer gets a new one. */
  protected useStore<S extends Store<unknown>>(start: () => S, dependencies?: unknown[]): S {
    const store = this.keep('store', start, dependencies);
    this.subscribe('changes', () => store.subscribe(this.invalidate), [store]);
    return store;
  }

  protected renderOn(event: keyof Events): void {
    this.subscribe(event, () => this.context.client?.on(event, this.invalidate));
  }

  protected watchPresence(user: string): Presence | undefined {
    const { client } = this.context;
    this.subscribe('watch', () => client?.watch(user, this.invalidate), [user]);
    return client?.presence(user);
  }

  protected watchUsers(users: readonly string[]): UserSource {
    const { client, directories } = this.context;
    const source = { client, directories, room: toId(this.inputs.room) || undefined };
    for (const user of users) {
      this.subscribe(`user ${user}`, () => watchUser(source, user, this.invalidate), [directories, source.room]);
    }
    return source;
  }

  protected lookUp(user: string, given: UserDetails): { name: string; picture: string } {
    // The ID must not flash in place of a name.
    if (this.context.isVerifying) user = '';
    const loaded = needsLookup(user, given) ? loadedUser(this.watchUsers([user]), user) : undefined;
    return shownUser(user, given, loaded, this.context.pictureUrl);
  }

  /** Joins the element's `room`. Changes of its members' state, such as cursors, cause no render. */
  protected joinRoom(): Room | undefined {
    const { client, token } = this.context;
    const id = toId(this.inputs.room);
    if (!client || !id) return undefined;
    const rooms = roomsOf(client);
    // A new token may permit a room that was rejected.
    this.subscribe('room', () => rooms.request(this, id, this.invalidate), [id, token]);
    const room = rooms.get(id);
    const observe = () => {
      let shown: string | undefined;
      return room?.on('change', () => {
        if (room.status === 'rejected') this.report(`cannot join "${id}". ${String(room.error)}`);
        const next = stackKey(room);
        if (next !== shown) this.invalidate();
        shown = next;
      });
    };
    this.subscribe('members', observe, [room]);
    return room;
  }
}
