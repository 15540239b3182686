// What the user has chosen, and what has to happen to a choice that waits on a device.

export interface Choice {
  status: string;
  /** `undefined` if the user has picked a status, and left the text to the menu. */
  text: string | null | undefined;
}

/** The last choice on a device that cannot hear the server. */
export interface Held {
  choice: Choice;
  /** Whether it is sent in any case. A text or an expiry that is saved while invisible is not. */
  turnsInvisible: boolean;
  /** An earlier `invisible` of the same outage. It is sent if `choice` fails. */
  invisible: Choice | undefined;
}

export const AUTOMATIC: Choice = { status: 'online', text: null };

export const matches = (actual: Choice, { status, text }: Choice) =>
  actual.status === status && (text === undefined || actual.text === text);

/** What a device knows of the manual status, from the start of an outage. */
export class Outage {
  held: Held | undefined;
  /** Whether the user has chosen a status on another device. */
  isOutdated = false;
  /** What the device has seen or written, and what that has expired into. */
  readonly known: Choice[];

  constructor(
    seen: Choice,
    private readonly expires: boolean,
  ) {
    this.known = [seen];
  }

  hold(choice: Choice): void {
    const earlier = this.held;
    const isEdit = earlier
      ? earlier.choice.status === 'invisible' && !earlier.turnsInvisible
      : this.known[0]?.status === 'invisible' && (!!choice.text || this.expires);
    const turnsInvisible = choice.status === 'invisible' && !isEdit;
    this.held = { choice, turnsInvisible, invisible: earlier?.turnsInvisible ? earlier.choice : earlier?.invisible };
  }

  /** A client cannot detect choices that have led back to a status that it knows, so then either outcome is right. */
  outcome(current: Choice): 'saved' | 'conflict' | 'either' {
    if (!this.isOutdated || this.held?.turnsInvisible) return 'saved';
    return this.known.some((known) => matches(current, known)) ? 'either' : 'conflict';
  }
}
