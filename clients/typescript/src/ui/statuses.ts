// The statuses that the components show.
import type { SettableStatus, Status } from '../presence.js';
import type { Labels } from './labels.js';
import { dotStyle } from './styles.js';

const DISC = 'M6 0a6 6 0 1 0 0 12A6 6 0 1 0 6 0z';
const RING = 'M6 0a6 6 0 1 0 0 12A6 6 0 1 0 6 0zM6 2.5a3.5 3.5 0 1 0 0 7 3.5 3.5 0 1 0 0-7z';
const GRAY = 'var(--rollcall-offline, #7d8597)';

/** The shapes tell the statuses apart without color. The colors suit both light and dark pages. */
const ICONS = {
  online: { d: DISC, color: 'var(--rollcall-online, #1f9d55)' },
  away: { d: 'M5 .1A6 6 0 1 0 11.9 7 4.9 4.9 0 0 1 5 .1z', color: 'var(--rollcall-away, #bf7d0a)' },
  dnd: { d: DISC + 'M2.5 4.8h7v2.4h-7z', color: 'var(--rollcall-dnd, #e5484d)' },
  offline: { d: RING, color: GRAY },
  invisible: { d: RING, color: GRAY },
  unknown: { d: 'M2 5h8v2H2z', color: GRAY },
};

/** A presence or the manual status. */
export interface ShownPresence {
  status: Status | SettableStatus;
  stale?: boolean;
}

/** The key of a status's icon and label. */
export const shownStatus = (status: unknown) =>
  (Object.keys(ICONS).find((known) => known === status) ?? 'unknown') as keyof typeof ICONS;

/** The attributes, style and SVG path of a status dot. */
export function dotOf(presence: { status: unknown; stale?: boolean } | null | undefined, labels: Labels) {
  const status = shownStatus(presence?.status);
  const label = presence?.stale ? labels.stale(labels[status]) : labels[status];
  const { d, color } = ICONS[status];
  const attributes = { role: 'img', 'aria-label': label, title: label, 'data-status': status };
  return { attributes, style: dotStyle(color, presence?.stale), d };
}
