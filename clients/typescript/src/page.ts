/** The callbacks for events of the page. */
export interface PageEvents {
  /** The user has become active or idle. */
  activity(state: 'active' | 'idle'): void;
  /** The network has changed, or the page has become visible. The connection may be lost without an event. */
  wake(): void;
  /** The browser has frozen or resumed the page. A frozen page runs no timers, but its socket stays open. */
  freeze(isFrozen: boolean): void;
  /** The page is closed, reloaded or left. `isCached`: it enters the back/forward cache, where its socket would stay open. */
  hide(isCached: boolean): void;
  /** The page has loaded, or is restored from the back/forward cache. */
  show(): void;
}

const INPUT = ['pointerdown', 'pointermove', 'keydown', 'wheel', 'touchstart'];

/**
 * Listens to the page until `signal` is aborted. Does nothing outside of a page. Returns a function that moves the `pagehide`
 * listener behind all others, so that those of the app can still use the connection.
 */
export function observePage(idleAfter: number, events: PageEvents, signal: AbortSignal): (() => void) | undefined {
  if (typeof document === 'undefined') return;
  const on = (target: EventTarget, types: string[], listener: () => void) => {
    // Uses the capture phase, because apps can stop the propagation of events.
    for (const type of types) target.addEventListener(type, listener, { signal, passive: true, capture: true });
  };

  let lastInput = 0;
  let timer: ReturnType<typeof setTimeout> | undefined;
  // There can be a thousand input events per second, so each only stores the time. The timer compares it when it fires.
  const checkIdle = () => {
    clearTimeout(timer);
    const left = lastInput + idleAfter - Date.now();
    timer = left > 0 ? setTimeout(checkIdle, Math.min(left, 2 ** 31 - 1)) : undefined;
    if (!timer) events.activity('idle');
  };
  const input = () => {
    lastInput = Date.now();
    if (timer) return;
    events.activity('active');
    checkIdle();
  };
  if (idleAfter > 0) {
    on(window, INPUT, input);
    signal.addEventListener('abort', () => clearTimeout(timer));
    input();
  }

  on(document, ['visibilitychange'], () => {
    // A hidden page gets no input, so it becomes idle after `idleAfter`. Becoming visible counts as input.
    if (document.visibilityState === 'hidden') return;
    if (idleAfter > 0) input();
    events.wake();
  });
  on(window, ['online', 'offline'], () => events.wake());
  on(document, ['freeze'], () => events.freeze(idleAfter > 0));
  on(document, ['resume'], () => {
    // The idle timer did not run while the page was frozen.
    if (timer) checkIdle();
    events.freeze(false);
    events.wake();
  });
  on(window, ['pageshow'], () => {
    if (idleAfter > 0) input();
    events.freeze(false);
    events.show();
  });

  const hide = ({ persisted = true }: Partial<PageTransitionEvent>) => events.hide(persisted);
  const listenLast = () => {
    window.removeEventListener('pagehide', hide);
    window.addEventListener('pagehide', hide, { signal });
  };
  listenLast();
  return listenLast;
}
