// Observes a room while an element is near the viewport, so that a long list stays within the server's limit.
import type { Rollcall } from '../client.js';
import { JOINING, type Room } from '../room.js';
import { stackKey, type StackRoom } from './stack.js';

/** `scrollMargin` is for scrolling containers. A browser without it observes a row there once it is visible. */
const MARGINS = { rootMargin: '200px', scrollMargin: '200px' };
/** Rows that only pass by cause no request. */
const DWELL_MS = 100;

/** Calls `show` when the room's users change or become outdated, and with none while it is not observed. Returns a function that stops it. */
export function observeNearViewport(
  client: Rollcall,
  id: string,
  element: Element,
  show: (room: StackRoom) => void,
): () => void {
  const { tokenListeners, rooms } = client.internals();
  const { tokens } = rooms.connection;
  let room: Room | undefined;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let shown = stackKey(JOINING);
  let isWanted = false;
  /** A token from before the last removal. A removal is not a ban, but only a later token can show that. */
  let oldToken = '';
  let isRefreshing = false;
  const update = (changed: Room) => {
    const { users, status } = changed;
    const key = stackKey(changed);
    if (key !== shown) show({ users, status });
    shown = key;
    if (status === 'removed') void onRemoved();
  };
  const onRemoved = async () => {
    oldToken = tokens.current;
    isRefreshing = true;
    // A token that was accepted meanwhile may have been requested before the removal.
    await client.refreshToken().catch(() => (oldToken = tokens.current || oldToken));
    isRefreshing = false;
    start();
  };
  const start = () => {
    const hasOldToken = oldToken && [oldToken, ''].includes(tokens.current);
    if (!isWanted || isRefreshing || hasOldToken) return;
    const earlier = room;
    room = client.observeRoom(id);
    earlier?.leave();
    room.on('change', update);
    update(room);
  };
  const setNear = (isNear: boolean) => {
    clearTimeout(timer);
    if (isNear) {
      timer = setTimeout(() => {
        isWanted = true;
        start();
      }, DWELL_MS);
    } else {
      isWanted = false;
      room?.leave();
      room = undefined;
    }
  };
  const retry = () => (!room || ['rejected', 'removed'].includes(room.status)) && start();
  tokenListeners.add(retry);
  // It is missing in jsdom.
  const observer =
    typeof IntersectionObserver === 'undefined'
      ? undefined
      : new IntersectionObserver((entries) => setNear(!!entries.at(-1)?.isIntersecting), MARGINS);
  if (observer) observer.observe(element);
  else setNear(true);
  return () => {
    tokenListeners.delete(retry);
    observer?.disconnect();
    setNear(false);
  };
}
