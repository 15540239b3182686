// The markup of a status menu.
import type { MyStatus } from '../../presence.js';
import { toFlag } from '../input.js';
import { failureText, type Labels } from '../labels.js';
import { h, type Content, type Markup } from '../markup.js';
import { isolate, statusTextOf } from '../names.js';
import { durationText, toChoices, toPauses } from '../picker.js';
import { dotOf } from '../statuses.js';
import { COLUMN, ROW, SECONDARY, TRUNCATED } from '../styles.js';
import { clearAfterOf, type Draft } from './draft.js';
import { isComposing } from './popover.js';
import type { MenuState, MenuStore } from './store.js';

const CLEAR_MINUTES = [30, 60, 240];
/** So many UTF-16 code units always fit in the server's 512 bytes. */
const TEXT_MAX_LENGTH = 170;
const ICONS = {
  check: 'M3 8.5l3.5 3.5L13 4.5',
  cross: 'M4 4l8 8M12 4l-8 8',
  down: 'M4 6l4 4 4-4',
  up: 'M4 10l4-4 4 4',
  bell: 'M2.5 11.5h11L12 9V6a4 4 0 0 0-8 0v3zM6.5 14h3',
};

/** The closed menu has inline styles, so that it looks right before hydration. */
const MENU = { ...COLUMN, display: 'inline-grid', maxWidth: '100%', verticalAlign: 'middle' };
const TRIGGER = {
  ...ROW,
  margin: '-0.25em',
  padding: '0.25em',
  border: 0,
  background: 'var(--rollcall-trigger, none)',
  color: 'inherit',
  font: 'inherit',
  lineHeight: 1.3,
  textAlign: 'start',
};

interface Config {
  labels: Labels;
  locale: string;
}

/** What the parts of an open menu are rendered from. */
interface Open extends Config {
  menu: MenuStore;
  mine: MyStatus;
  draft: Draft;
}

export function menuMarkup(
  menu: MenuStore,
  state: MenuState,
  inputs: { statuses: unknown; pauses: unknown; details: unknown },
  config: Config,
): Markup {
  const { mine, draft, write, failure } = state;
  const { labels } = config;
  const hasDetails = toFlag(inputs.details);
  const open = mine && draft && { ...config, menu, mine, draft };
  const error = failure && h('span', { role: 'alert', part: 'error' }, failureText(failure.error, labels));
  const choices = toChoices(inputs.statuses);
  const pauses = toPauses(inputs.pauses, choices);
  const status = dotOf(state.presence, labels).attributes.title;
  return h(
    'span',
    { 'data-rollcall': 'menu', style: MENU },
    button(
      'trigger',
      () => menu.open(),
      {
        'aria-haspopup': 'dialog',
        'aria-expanded': !!open,
        'aria-label': hasDetails ? undefined : `${labels.yourStatus}: ${status}`,
        title: labels.yourStatus,
        disabled: !mine,
        style: TRIGGER,
      },
      avatar(state),
      hasDetails && details(state, status),
      hasDetails && icon('down'),
    ),
    open &&
      h(
        'dialog',
        { ...menu.popover.props, part: 'popover', 'aria-label': labels.yourStatus, 'aria-busy': !!write },
        h(
          'div',
          {},
          !hasDetails && h('div', { part: 'header', style: ROW }, avatar(state), details(state, status)),
          stillShown(state, labels),
          editor(open),
          state.schedule && schedule(open, state.schedule),
          choices.length > 0 && h('div', { part: 'section' }, ...choices.map((each) => choice(open, each))),
          state.dnd && pauses.length > 0 && snooze(open, state.dnd, pauses),
          error,
        ),
      ),
    !open && error,
  );
}

const button = (part: string, onClick: () => void, props: Markup['props'], ...children: Content[]) =>
  h('button', { type: 'button', part, onClick, ...props }, ...children);

const icon = (name: keyof typeof ICONS) =>
  h(
    'svg',
    { 'aria-hidden': true, viewBox: '0 0 16 16', width: '1em', height: '1em', fill: 'none' },
    h('path', { d: ICONS[name] }),
  );

const avatar = ({ user, presence }: MenuState) =>
  h('rollcall-avatar', { user, badge: true, presence: presence ?? null, 'aria-hidden': true, style: ROW });

function details({ user, presence }: MenuState, status: string): Markup {
  const text = statusTextOf(presence);
  return h(
    'span',
    { style: { ...COLUMN, flex: 'auto' } },
    h('span', { part: 'name', style: { ...TRUNCATED, fontWeight: 600 } }, h('rollcall-name', { user })),
    h(
      'span',
      { part: 'text', title: text || undefined, style: { ...SECONDARY, ...TRUNCATED } },
      status,
      text && ' · ',
      text && h('bdi', {}, text),
    ),
  );
}

/** An invisible user cannot change the text that stays while they are offline, but must know of it. */
function stillShown({ presence }: MenuState, labels: Labels): Content {
  const text = presence?.status === 'invisible' && statusTextOf(presence);
  return text && h('div', { part: 'notice' }, labels.stillShown(isolate(text)));
}

/** The running scheduled statuses. */
function schedule(open: Open, { running, isStale, canEnd }: NonNullable<MenuState['schedule']>): Content {
  const { menu, labels } = open;
  const rows = running.map((entry) => {
    const name = statusTextOf(entry) || labels[entry.status];
    const until = labels.until(timeText(open, entry.endsAt));
    return h(
      'div',
      { key: entry.id, part: 'entry' },
      h('i', {}, h('rollcall-status', { presence: { status: entry.status, stale: isStale } })),
      h(
        'span',
        { style: COLUMN },
        h('bdi', {}, name),
        h('span', { style: SECONDARY }, isStale ? labels.stale(until) : until),
      ),
      canEnd && button('end', () => menu.end(entry.id), { 'aria-label': `${labels.end}: ${name}` }, labels.end),
    );
  });
  return rows.length > 0 && h('div', { part: 'section', role: 'group', 'aria-label': labels.scheduled }, ...rows);
}

/** The text, and when the manual status is cleared. */
function editor(open: Open): Markup {
  const { menu, mine, draft, labels, locale } = open;
  const text = draft.text ?? mine.text ?? '';
  const clearAfter = clearAfterOf(draft, mine);
  const isChanged = text !== (mine.text ?? '') || clearAfter !== clearAfterOf({}, mine);
  const option = (value: string, label: string) => h('option', { key: value, value }, label);
  const valueOf = ({ target }: Event) => (target as HTMLInputElement).value;
  const clear = () => {
    menu.popover.focus('input');
    menu.edit({ text: '' });
    if (mine.text) menu.save();
  };
  return h(
    'div',
    { part: 'editor' },
    h('input', {
      part: 'input',
      value: text,
      placeholder: labels.statusText,
      'aria-label': labels.statusText,
      maxLength: TEXT_MAX_LENGTH,
      autoComplete: 'off',
      enterKeyHint: 'done',
      dir: text ? 'auto' : undefined,
      onInput: (event: Event) => menu.edit({ text: valueOf(event) }),
      onKeyDown: (event: KeyboardEvent) => {
        if (event.key !== 'Enter' || isComposing(event)) return;
        // Otherwise it would submit a form around the menu.
        event.preventDefault();
        menu.save();
      },
    }),
    text && button('clear', clear, { 'aria-label': labels.clearText, title: labels.clearText }, icon('cross')),
    h(
      'label',
      {},
      h('span', { style: SECONDARY }, labels.clearAfter),
      h(
        'select',
        { part: 'select', value: clearAfter, onChange: (event: Event) => menu.edit({ clearAfter: valueOf(event) }) },
        !!mine.expiresAt && option('kept', timeText(open, mine.expiresAt)),
        option('never', labels.never),
        ...CLEAR_MINUTES.map((minutes) => option(String(minutes), durationText(minutes, locale))),
        option('today', labels.today),
      ),
    ),
    button('save', () => menu.save(), { disabled: !isChanged }, labels.save),
    clearAfter !== 'never' &&
      mine.status !== 'online' &&
      h('span', { part: 'hint', style: SECONDARY }, labels.thenOnline),
  );
}

function choice({ menu, mine, labels }: Open, status: Exclude<MyStatus['status'], 'other'>): Markup {
  const isChosen = status === mine.status && !menu.state.isOverridden;
  return button(
    'item',
    () => menu.save(status),
    { key: status, 'aria-pressed': isChosen },
    h('i', { 'aria-hidden': true }, h('rollcall-status', { presence: { status } })),
    h('span', {}, labels[status]),
    isChosen && icon('check'),
  );
}

function snooze(open: Open, { active, until }: { active: boolean; until: number | null }, pauses: number[]): Markup {
  const { menu, labels, locale } = open;
  const isExpanded = !active && !!open.draft.showsPauses;
  const pause = (minutes: number) =>
    button('item duration', () => menu.pause(minutes), {}, durationText(minutes, locale));
  return h(
    'div',
    { part: 'section' },
    button(
      'item pause',
      () => (active ? menu.pause() : menu.edit({ showsPauses: !isExpanded })),
      { 'aria-expanded': active ? undefined : isExpanded },
      h('i', {}, icon('bell')),
      h(
        'span',
        { style: COLUMN },
        active ? labels.resume : labels.pause,
        active && !!until && h('span', { style: SECONDARY }, labels.pausedUntil(timeText(open, until))),
      ),
      !active && icon(isExpanded ? 'up' : 'down'),
    ),
    ...(isExpanded ? pauses.map(pause) : []),
  );
}

function timeText({ menu, locale }: Open, at: number): string {
  const isToday = new Date(at).toDateString() === new Date(menu.now()).toDateString();
  const day = isToday ? {} : ({ month: 'short', day: 'numeric' } as const);
  return new Date(at).toLocaleString(locale, { ...day, hour: 'numeric', minute: '2-digit' });
}
