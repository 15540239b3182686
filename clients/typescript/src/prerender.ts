// Passes a session to a prerendered page. Chromium shows that page before it hides the previous one, and runs it in another
// process, which may never see what the previous page then writes to the session storage.
import { isPage } from './page.js';
import { announce, openChannel } from './tabs.js';

const CHANNEL = 'rollcall.handover';
/** The previous page may have no session to pass on. */
const HANDOVER_MAX_MS = 1_000;

/** Only browsers that prerender have these. The ID of a history entry identifies the tab. */
interface Prerendering {
  document: { prerendering?: boolean };
  navigation?: { currentEntry?: { id: string } | null; activation?: { from: { id: string } | null } | null };
}

const runtime = globalThis as unknown as Prerendering;

export const isPrerendering = () => isPage() && !!runtime.document.prerendering;

/** Called when the page is hidden. */
export function offerToNextPage(offer: object): void {
  const from = runtime.navigation?.currentEntry?.id;
  if (from && 'prerendering' in runtime.document) announce({ from, offer }, CHANNEL);
}

/** Resolves once the user sees the page, and `accept` has taken an offer of the previous page or none is to be expected. */
export function whenActivated(accept: (offer: unknown) => boolean, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const channel = openChannel(CHANNEL);
    const messages: { from?: string; offer?: unknown }[] = [];
    let timer: ReturnType<typeof setTimeout> | undefined;
    const finish = () => {
      clearTimeout(timer);
      channel?.close();
      document.removeEventListener('prerenderingchange', check);
      resolve();
    };
    const check = () => {
      if (isPrerendering()) return;
      const previous = runtime.navigation?.activation?.from?.id;
      if (messages.splice(0).some(({ from, offer }) => from === previous && accept(offer))) finish();
      else timer ??= setTimeout(finish, previous ? HANDOVER_MAX_MS : 0);
    };
    channel?.addEventListener('message', ({ data }: MessageEvent<object | null>) => {
      messages.push({ ...data });
      check();
    });
    document.addEventListener('prerenderingchange', check);
    signal.addEventListener('abort', finish);
  });
}
