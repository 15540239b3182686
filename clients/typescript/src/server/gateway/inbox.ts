// One stream's unread events. Changes are merged, so that a slow app gets fewer, newer events.
import type {
  DndFrame,
  GroupFrame,
  Member,
  MemberState,
  Presence,
  PresenceFrame,
  RoomFrame,
  SettingFrame,
} from '../schemas.js';
import type { StreamEvent } from './frames.js';

type Change = PresenceFrame | GroupFrame | RoomFrame | SettingFrame | DndFrame;

/** The sum of consecutive changes. Streams share the events, so it never modifies one. */
class Sum {
  readonly #presences = new Map<string, Presence>();
  readonly #joined = new Map<string, Member>();
  readonly #changed = new Map<string, MemberState>();
  readonly #gone = new Set<string>();

  constructor(private last: Change) {
    this.add(last);
  }

  /** Returns `false` for a member who has left and returns, which one event cannot express. */
  add(change: Change): boolean {
    if (change.type === 'room') {
      if (change.joined.some(({ member }) => this.#gone.has(member))) return false;
      this.#addToRoom(change);
    } else if (change.type !== 'setting' && change.type !== 'dnd') {
      for (const user of change.type === 'group' ? change.gone : []) {
        this.#presences.delete(user);
        this.#gone.add(user);
      }
      for (const presence of change.presences) {
        this.#presences.set(presence.user, presence);
        this.#gone.delete(presence.user);
      }
    }
    this.last = change;
    return true;
  }

  toEvent(): Change {
    const [last, presences, gone] = [this.last, [...this.#presences.values()], [...this.#gone]];
    if (last.type === 'setting' || last.type === 'dnd') return last;
    if (last.type === 'presence') return { ...last, presences };
    if (last.type === 'group') return { ...last, presences, gone };
    return { ...last, joined: [...this.#joined.values()], changed: [...this.#changed.values()], left: gone };
  }

  #addToRoom({ joined, changed, left }: RoomFrame): void {
    for (const member of left) {
      this.#changed.delete(member);
      if (!this.#joined.delete(member)) this.#gone.add(member);
    }
    for (const each of joined) this.#joined.set(each.member, each);
    for (const each of changed) {
      const member = this.#joined.get(each.member);
      if (member) this.#joined.set(each.member, { ...member, state: each.state });
      else this.#changed.set(each.member, each);
    }
  }
}

export class Inbox {
  readonly #entries: { event: StreamEvent; sum?: Sum }[] = [];
  /** The position of the entry that takes further changes of each subject. */
  readonly #positions = new Map<string, number>();

  get size(): number {
    return this.#entries.length;
  }

  add(event: StreamEvent): void {
    const subject = subjectOf(event);
    if (subject) {
      const entry = this.#entries[this.#positions.get(subject) ?? this.size];
      if (entry && (entry.sum ??= new Sum(entry.event as Change)).add(event as Change)) return;
      this.#positions.set(subject, this.size);
    } else {
      // A later change must not move before a snapshot.
      this.#positions.clear();
    }
    this.#entries.push({ event });
  }

  events(): StreamEvent[] {
    return this.#entries.map(({ event, sum }) => sum?.toEvent() ?? event);
  }
}

function subjectOf(event: StreamEvent): string | undefined {
  if (event.type === 'room') return `room ${event.room}`;
  if (event.type === 'group') return `group ${event.group}`;
  if (event.type === 'presence' || event.type === 'setting' || event.type === 'dnd') return event.type;
}
