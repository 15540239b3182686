import type { Id } from '../ids.js';
import { trackTyping, type Typing } from '../typing.js';
import { TYPING_LINE, TYPING_TEXT } from '../ui/styles.js';
import { confirmedTypists, namedTypists, typingText, typistNames } from '../ui/typists.js';
import type { Optional } from './base.js';
import { create, setChildren, setText, type Children } from './dom.js';
import type { Context } from './provider.js';
import { ViewElement } from './view.js';

const FIELD_EVENTS = ['input', 'focusout', 'submit', 'reset'];
/** No event reports that a script has emptied a field, so it is polled for as long as a keystroke counts. */
const POLL_MS = 200;
const POLLS = 25;

type Field = HTMLElement & { value?: string };

/** An empty rich-text editor can keep white space or a zero-width space. */
const hasText = (field: Field) => field.isConnected && !!(field.value ?? /[^\s\u200b]/.test(field.textContent));

/** `<rollcall-typing>`: a live region that says which other users are typing. It also reports typing in the field `for`. */
export class TypingElement extends ViewElement {
  static override observedAttributes = ['room', 'for', 'max'];
  static override required = ['room'];
  static override display = 'block';

  declare room: Optional<Id>;
  declare for: Optional<string>;
  declare max: Optional<number | string>;

  readonly #text: HTMLElement = create('span', {}, TYPING_TEXT);
  readonly #line: HTMLElement = setChildren(create('span', { role: 'status' }, TYPING_LINE), [this.#text]);

  protected render({ locale, labels }: Context): Children {
    const room = this.joinRoom();
    const typing = room && trackTyping(room);
    this.subscribe('typing', () => typing?.on('change', this.invalidate), [typing]);
    const id = this.for;
    if (typing && id) {
      const root = this.getRootNode() as Document | ShadowRoot;
      this.subscribe('field', () => observeField(root, id, typing), [root, id, typing]);
      if (room.status === 'joined' && !root.getElementById(id)) this.report(`for="${id}" is not the ID of an element.`);
    }
    const users = confirmedTypists(room, typing?.users ?? []);
    const named = namedTypists(users, this.max);
    const names = typistNames(this.watchUsers(named ?? []), named, locale);
    setText(this.#text, users.length ? typingText(names, users.length, labels) : '');
    return [this.#line];
  }
}

/** Listens on the root, because the page may replace the field. Returns a function that stops it. */
function observeField(root: Document | ShadowRoot, id: string, typing: Typing): () => void {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const poll = (field: Field, left: number) => {
    if (!hasText(field)) typing.stop();
    else timer = left ? setTimeout(() => poll(field, left - 1), POLL_MS) : undefined;
  };
  const listener = (event: Event) => {
    const field = root.getElementById(id) as HTMLInputElement | null;
    const target = event.target as Field;
    if (!field?.contains(target) && target !== (field?.form ?? field?.closest('form'))) return;
    clearTimeout(timer);
    if (event.type === 'input' && hasText(target)) {
      typing.keystroke();
      poll(target, POLLS);
    } else typing.stop();
  };
  for (const type of FIELD_EVENTS) root.addEventListener(type, listener, true);
  return () => {
    if (timer) typing.stop();
    clearTimeout(timer);
    for (const type of FIELD_EVENTS) root.removeEventListener(type, listener, true);
  };
}
