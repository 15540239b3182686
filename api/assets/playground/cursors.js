// Live cursors. A position is room state, in percent of the board, so boards of any size agree.
import { create, find } from './dom.js';
import { ALICE, ROOM } from './link.js';

/** @import { Rollcall } from '/rollcall.js' */
/** @import { User } from './link.js' */

/** @type {Partial<Record<string, [number, number]>>} */
const ARROWS = { ArrowLeft: [-5, 0], ArrowRight: [5, 0], ArrowUp: [0, -10], ArrowDown: [0, 10] };

/** @param {number} value */
const toPercent = (value) => Math.round(Math.min(100, Math.max(0, value)) * 10) / 10;

/**
 * Sends the user's position on `board`, and draws that of each of the friend's tabs.
 * @param {HTMLElement} board
 * @param {Rollcall} client
 * @param {User} user
 * @param {User} friend
 */
export function shareCursor(board, client, user, friend) {
  let position = user === ALICE ? { x: 24, y: 22 } : { x: 66, y: 34 };
  const room = client.room(ROOM, position);

  /** @type {(x: number, y: number) => void} */
  const moveTo = (x, y) => room.set((position = { x: toPercent(x), y: toPercent(y) }));
  /** @param {PointerEvent} event */
  const onPointer = ({ clientX, clientY }) => {
    const { left, top, width, height } = board.getBoundingClientRect();
    moveTo((100 * (clientX - left)) / width, (100 * (clientY - top)) / height);
  };
  board.addEventListener('pointerdown', onPointer);
  board.addEventListener('pointermove', onPointer);
  board.addEventListener('keydown', (event) => {
    const step = ARROWS[event.key];
    if (!step || event.altKey || event.metaKey) return;
    event.preventDefault();
    moveTo(position.x + step[0], position.y + step[1]);
  });

  const layer = find(board, '.cursors');
  const createCursor = () =>
    create('span', 'cursor', friend.name, Object.assign(create('rollcall-status-text', ''), { user: friend.id }));
  room.on('change', () => {
    const cursors = room.members
      .filter(({ user, stale, state }) => user === friend.id && !stale && [state.x, state.y].every(Number.isFinite))
      .map(({ state }, at) => {
        const cursor = /** @type {HTMLElement | null} */ (layer.children.item(at)) ?? createCursor();
        cursor.style.left = `${String(toPercent(state.x))}%`;
        cursor.style.top = `${String(toPercent(state.y))}%`;
        return cursor;
      });
    layer.replaceChildren(...cursors);
  });
}
