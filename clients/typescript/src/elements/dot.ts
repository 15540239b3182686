import type { Labels } from '../ui/labels.js';
import { dotOf, type ShownPresence } from '../ui/statuses.js';
import { ICON } from '../ui/styles.js';
import type { Optional } from './base.js';
import { create, createSvg, patch, setChildren } from './dom.js';

/** Returns a function that updates and returns a status dot. */
export function createDot(part: string, ownStyle?: object) {
  const path = createSvg('path', { fill: 'currentColor', 'fill-rule': 'evenodd' });
  const icon = setChildren(createSvg('svg', { 'aria-hidden': 'true', viewBox: '0 0 12 12' }, ICON), [path]);
  const dot = setChildren(create('span', { part }), [icon]);
  return (presence: Optional<ShownPresence>, labels: Labels): HTMLElement => {
    const { attributes, style, d } = dotOf(presence, labels);
    patch(path, { d });
    return patch(dot, attributes, { ...style, ...ownStyle });
  };
}
