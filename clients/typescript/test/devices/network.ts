// One device's network: real connections to a node, which a test can cut or silence.
import WebSocket from 'ws';

/** `half-open` loses everything without an error, and `deaf` only what the server sends. New connections need `up`. */
export type NetworkState = 'up' | 'cut' | 'half-open' | 'deaf';

interface Frame {
  type: string;
  id?: number;
  session?: string | null;
}

interface Link {
  upstream: WebSocket;
  /** Reports the loss to the client. */
  fail(): void;
}

export class Network {
  state: NetworkState = 'up';
  /** The number of `status` frames that the server has accepted. It rejects some from a deaf device. */
  writes = 0;
  readonly #links = new Set<Link>();
  readonly #unanswered = new Set<object>();
  #session: string | undefined;

  /** The device's last session, unless it has lapsed. */
  get session(): string | undefined {
    return this.#session;
  }

  /** Whether the server has responded to every write and HTTP request. */
  get isQuiet(): boolean {
    return !this.#unanswered.size;
  }

  /** The server keeps the session for its grace period. If it `lapses`, it ends at once, as after a long outage. */
  cut(lapses = false): void {
    this.state = 'cut';
    if (lapses) this.#session = undefined;
    for (const link of this.#links) {
      link.upstream.close(lapses ? 1000 : 1001);
      link.fail();
    }
  }

  /** The old connections stay lost. */
  restore(): void {
    this.cut();
    this.state = 'up';
  }

  readonly fetch = async (url: string, init: RequestInit): Promise<Response> => {
    if (this.state !== 'up') throw new TypeError('The network is down.');
    this.#unanswered.add(init);
    try {
      const response = await fetch(url, init);
      return new Response((await response.text()) || null, response);
    } finally {
      this.#unanswered.delete(init);
    }
  };

  /** The class for a page, whose events pass through `deliver`. */
  socketClass(deliver: (event: () => void) => void): unknown {
    const open = this.#open.bind(this);
    return class {
      onmessage: ((event: { data: string }) => void) | undefined;
      onclose: (() => void) | undefined;

      constructor(url: string, protocols: string[]) {
        const onFrame = (data: string) => deliver(() => this.onmessage?.({ data }));
        Object.assign(
          this,
          open(url, protocols, onFrame, () => deliver(() => this.onclose?.())),
        );
      }
    };
  }

  #open(url: string, protocols: string[], onFrame: (data: string) => void, onClose: () => void) {
    if (this.state !== 'up') {
      queueMicrotask(onClose);
      return { send: () => {}, close: () => {} };
    }
    const upstream = new WebSocket(url, protocols).on('error', () => {});
    const writes = new Map<number | undefined, object>();
    const link: Link = { upstream, fail: () => this.#links.delete(link) && onClose() };
    const isIn = (...states: NetworkState[]) => this.#links.has(link) && states.includes(this.state);
    this.#links.add(link);
    upstream.on('message', (data: Buffer) => {
      const frame = JSON.parse(String(data)) as Frame;
      if (frame.type === 'welcome') this.#session = frame.session ?? this.#session;
      if (frame.type === 'ok' && writes.has(frame.id)) this.writes++;
      this.#unanswered.delete(writes.get(frame.id) ?? {});
      if (isIn('up')) onFrame(String(data));
    });
    upstream.on('close', () => {
      for (const write of writes.values()) this.#unanswered.delete(write);
      if (isIn('up')) link.fail();
    });
    return {
      send: (text: string) => {
        if (!isIn('up', 'deaf')) return;
        const frame = JSON.parse(text) as Frame;
        if (frame.type === 'status') {
          writes.set(frame.id, frame);
          this.#unanswered.add(frame);
        }
        upstream.send(text);
      },
      close: (code: number) => {
        this.#links.delete(link);
        upstream.close(code);
      },
    };
  }
}
