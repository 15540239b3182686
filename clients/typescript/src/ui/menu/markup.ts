// The markup of a status menu.
import type { MyStatus } from '../../presence.js';
import { emojiOf } from '../emoji.js';
import { toFlag } from '../input.js';
import { failureText, type Labels } from '../labels.js';
import { h, type Content, type Markup } from '../markup.js';
import { isolate } from '../names.js';
import { durationText, toChoices, toPauses } from '../picker.js';
import { statusLine, statusTextOf } from '../status-line.js';
import { dotOf } from '../statuses.js';
import { COLUMN, ROW, SECONDARY, TRUNCATED } from '../styles.js';
import { button, icon, timeText, type Config, type Open } from './controls.js';
import { editor } from './editor.js';
import { toPresets } from './presets.js';
import type { MenuState, MenuStore } from './store.js';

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

export function menuMarkup(
  menu: MenuStore,
  state: MenuState,
  inputs: { statuses: unknown; pauses: unknown; details: unknown; presets: unknown },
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
      hasDetails && details(state, status, labels),
      hasDetails && icon('down'),
    ),
    open &&
      h(
        'dialog',
        { ...menu.popover.props, part: 'popover', 'aria-label': labels.yourStatus, 'aria-busy': !!write },
        h(
          'div',
          {},
          !hasDetails && h('div', { part: 'header', style: ROW }, avatar(state), details(state, status, labels)),
          stillShown(menu, state, labels),
          editor(open, toPresets(inputs.presets, labels)),
          state.schedule && schedule(open, state.schedule),
          choices.length > 0 && h('div', { part: 'section' }, ...choices.map((each) => choice(open, each))),
          state.dnd && pauses.length > 0 && snooze(open, state.dnd, pauses),
          error,
        ),
      ),
    !open && error,
  );
}

const avatar = ({ user, presence }: MenuState) =>
  h('rollcall-avatar', { user, badge: true, presence: presence ?? null, 'aria-hidden': true, style: ROW });

function details({ user, presence }: MenuState, status: string, labels: Labels): Markup {
  const line = statusLine(presence, labels);
  return h(
    'span',
    { style: { ...COLUMN, flex: 'auto' } },
    h('span', { part: 'name', style: { ...TRUNCATED, fontWeight: 600 } }, h('rollcall-name', { user })),
    h(
      'span',
      { part: 'text', title: statusTextOf(presence, labels) || undefined, style: { ...SECONDARY, ...TRUNCATED } },
      status,
      line && ' · ',
      line && h('bdi', {}, ...line),
    ),
  );
}

/** An invisible user must know of the text that stays while they are offline. They can remove it, unless it is scheduled. */
function stillShown(menu: MenuStore, { presence, schedule }: MenuState, labels: Labels): Content {
  const text = presence?.status === 'invisible' && `${emojiOf(presence)} ${statusTextOf(presence, labels)}`.trim();
  const isScheduled = schedule?.running.some((entry) => entry.showOffline && entry.text);
  return (
    text &&
    h(
      'div',
      { part: 'notice' },
      labels.stillShown(isolate(text)),
      !isScheduled && button('remove', () => menu.removeText(), {}, labels.removeShown),
    )
  );
}

/** The running scheduled statuses. */
function schedule(open: Open, { running, isStale, canEnd }: NonNullable<MenuState['schedule']>): Content {
  const { menu, labels } = open;
  const rows = running.map((entry) => {
    const name = statusTextOf(entry, labels) || labels[entry.status];
    const until = labels.until(timeText(open, entry.endsAt));
    return h(
      'div',
      { key: entry.id, part: 'entry' },
      h('i', {}, h('rollcall-status', { presence: { status: entry.status, stale: isStale } })),
      h(
        'span',
        { style: COLUMN },
        h('bdi', {}, ...(statusLine(entry, labels) ?? [name])),
        h('span', { style: SECONDARY }, isStale ? labels.stale(until) : until),
      ),
      canEnd && button('end', () => menu.end(entry.id), { 'aria-label': `${labels.end}: ${name}` }, labels.end),
    );
  });
  return rows.length > 0 && h('div', { part: 'section', role: 'group', 'aria-label': labels.scheduled }, ...rows);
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
