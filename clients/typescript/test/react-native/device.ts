// Runs a React Native bundle in a context without DOM or Node.js globals. React Native's JavaScript is real, and its native side simulated.
import { createContext, runInContext } from 'node:vm';
import { WebSocket } from 'ws';

interface ViewNode {
  text?: string | undefined;
  children: ViewNode[];
}

interface Runtime {
  fetch: unknown;
  __rctDeviceEventEmitter: { emit(event: string, value: object): void };
  RN$AppRegistry: { runApplication(name: string, parameters: object): void };
}

/** Makes every other method do nothing. */
const lenient = (methods: Record<string, unknown>) =>
  new Proxy(methods, { get: (_, name: string) => methods[name] ?? (() => {}) });
const textOf = ({ text, children }: ViewNode): string => text ?? children.map(textOf).join('');

export class Device {
  /** The rendered text. */
  screen = '';
  readonly sockets: WebSocket[] = [];
  readonly #runtime: Runtime;

  /** Every socket connects to `serverUrl`, and every `fetch` returns `token`. */
  constructor(bundle: string, serverUrl: string, token: string) {
    const modules = Object.entries(this.#nativeModules(serverUrl));
    const context = createContext({
      ...{ atob, setTimeout, clearTimeout, console: { ...console } },
      RN$Bridgeless: true,
      RN$registerCallableModule: () => {},
      nativeFabricUIManager: this.#renderer(),
      nativeModuleProxy: Object.fromEntries(
        modules.map(([name, methods]) => [name, lenient({ getConstants: () => ({}), ...methods })]),
      ),
    });
    runInContext(bundle, context);
    this.#runtime = context as Runtime;
    this.#runtime.fetch = () => Promise.resolve(new Response(token));
    this.#runtime.RN$AppRegistry.runApplication('App', { rootTag: 1, initialProps: {}, fabric: true });
  }

  emit(event: string, value: object): void {
    this.#runtime.__rctDeviceEventEmitter.emit(event, value);
  }

  #nativeModules(serverUrl: string): Record<string, object> {
    const size = { width: 400, height: 800, scale: 1, fontScale: 1 };
    return {
      AppState: { getConstants: () => ({ initialAppState: 'active' }) },
      DeviceInfo: { getConstants: () => ({ Dimensions: { window: size, screen: size } }) },
      ExceptionsManager: {},
      NativeDOMCxx: {},
      NativeMicrotasksCxx: { queueMicrotask },
      NativeReactNativeFeatureFlagsCxx: {},
      PlatformConstants: {},
      SourceCode: {},
      RNCNetInfo: {
        getCurrentState: () => Promise.resolve({ type: 'wifi', isConnected: true, isInternetReachable: true }),
      },
      WebSocketModule: {
        connect: (url: string, protocols: string[], _: object, id: number) => {
          const { pathname, search } = new URL(url);
          this.sockets[id] = new WebSocket(serverUrl + pathname + search, protocols, { origin: serverUrl })
            .on('open', () => this.emit('websocketOpen', { id }))
            .on('message', (data: Buffer) => this.emit('websocketMessage', { id, type: 'text', data: String(data) }))
            .on('close', (code) => this.emit('websocketClosed', { id, code }))
            .on('error', ({ message }) => this.emit('websocketFailed', { id, message }));
        },
        send: (text: string, id: number) => this.sockets[id]?.send(text),
        close: (code: number, reason: string, id: number) => this.sockets[id]?.close(code, reason),
      },
    };
  }

  #renderer(): object {
    const withChildren = (_: ViewNode, children: unknown) => ({ children: Array.isArray(children) ? children : [] });
    return lenient({
      createNode: (_tag: number, _name: string, _root: number, props: { text?: string } | null) => ({
        text: props?.text,
        children: [],
      }),
      cloneNodeWithNewChildren: withChildren,
      cloneNodeWithNewChildrenAndProps: withChildren,
      cloneNodeWithNewProps: (node: ViewNode) => node,
      appendChild: (parent: ViewNode, child: ViewNode) => parent.children.push(child),
      createChildSet: () => [],
      appendChildToSet: (children: ViewNode[], child: ViewNode) => children.push(child),
      completeRoot: (_root: number, children: ViewNode[]) => (this.screen = textOf({ children })),
    });
  }
}
