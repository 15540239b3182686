// One tab with the real client and the menu's logic. Each page runs in a new realm, and only the browser's storage outlasts it.
import { build } from 'esbuild';
import { Script } from 'node:vm';
import type { Options, Rollcall } from '../../src/index.js';
import type { MenuStore } from '../../src/ui/menu/store.js';
import { Network } from './network.js';

const APP = `
  import { connect } from './index.ts';
  import { MenuStore } from './ui/menu/store.ts';
  globalThis.start = (options) => {
    const client = connect(options);
    const menu = new MenuStore(client);
    client.on('error', () => {});
    menu.subscribe(() => {});
    return { client, menu };
  };
`;

interface Page {
  client: Rollcall;
  menu: MenuStore;
  window: EventTarget;
  unload(): void;
}

/** `sources` is the client's `src` directory. */
export async function buildApp(sources: string): Promise<Script> {
  const { outputFiles } = await build({ stdin: { contents: APP, resolveDir: sources }, bundle: true, write: false });
  return new Script(outputFiles[0]?.text ?? '');
}

function newStorage() {
  const items = new Map<string, string>();
  return {
    getItem: (key: string) => items.get(key) ?? null,
    setItem: (key: string, value: string) => items.set(key, value),
    removeItem: (key: string) => items.delete(key),
  };
}

export class Device {
  readonly network = new Network();
  isSuspended = false;
  page: Page;
  readonly #storages = { sessionStorage: newStorage(), localStorage: newStorage() };

  constructor(
    readonly name: string,
    private readonly app: Script,
    private readonly options: Options,
  ) {
    this.page = this.#load();
  }

  get isReachable(): boolean {
    return this.network.state === 'up' && !this.isSuspended;
  }

  restore(): void {
    this.network.restore();
    if (this.isSuspended) this.page.client.resume();
    this.isSuspended = false;
    this.page.window.dispatchEvent(new Event('online'));
  }

  /** The next page loads over a working network. */
  reload(): void {
    this.close();
    this.isSuspended = false;
    this.network.restore();
    this.page = this.#load();
  }

  close(): void {
    this.page.window.dispatchEvent(Object.assign(new Event('pagehide'), { persisted: false }));
    this.page.unload();
    this.network.cut();
  }

  #load(): Page {
    let isLoaded = true;
    const deliver = (event: () => void) => isLoaded && event();
    const window = new EventTarget();
    const globals = {
      ...{ AbortController, URL, atob, clearTimeout, console, performance, queueMicrotask, window },
      document: Object.assign(new EventTarget(), { visibilityState: 'visible' }),
      ...this.#storages,
      setTimeout: (task: () => void, ms?: number) => setTimeout(deliver, ms, task).unref(),
      fetch: this.network.fetch,
      WebSocket: this.network.socketClass(deliver),
    };
    this.app.runInNewContext(globals);
    const { start } = globals as unknown as { start: (options: Options) => Pick<Page, 'client' | 'menu'> };
    return { ...start(this.options), window, unload: () => (isLoaded = false) };
  }
}
