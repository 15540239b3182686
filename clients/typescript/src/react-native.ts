// Follows the state and the network of a React Native app. The app passes in both modules, so this package depends on neither.

/** The part of React Native's `AppState` that this client uses. */
export interface AppStateLike {
  readonly currentState?: string | null | undefined;
  addEventListener(type: 'change', listener: (state: string) => void): { remove(): void };
}

/** The part of `@react-native-community/netinfo` that this client uses. */
export interface NetInfoLike {
  addEventListener(listener: (network: Network) => void): () => void;
}

interface Network {
  type: string;
  isConnected: boolean | null;
  isInternetReachable?: boolean | null;
  details?: object | null;
}

export interface AppOptions {
  /** `AppState` from `react-native`. The client is suspended while the app is in the background. */
  AppState?: AppStateLike;
  /** The default export of `@react-native-community/netinfo`. The client checks its connection when the network changes. */
  NetInfo?: NetInfoLike;
}

interface Lifecycle {
  suspend(): Promise<void>;
  resume(): void;
  networkChanged(): void;
}

/** Listens to the app until `signal` is aborted. */
export function observeApp({ AppState, NetInfo }: AppOptions, client: Lifecycle, signal: AbortSignal): void {
  if (signal.aborted) return;
  const subscription = AppState?.addEventListener('change', (state) => {
    // iOS also reports `inactive`, for brief interruptions such as the app switcher.
    if (state === 'background') void client.suspend();
    else if (state === 'active') client.resume();
  });
  let known: string | undefined;
  const unsubscribe = NetInfo?.addEventListener(({ type, isConnected, isInternetReachable, details }) => {
    // Other details, such as the signal strength, are not worth a ping.
    const { ipAddress }: { ipAddress?: string } = details ?? {};
    const network = [type, isConnected, isInternetReachable, ipAddress].join();
    if (network !== known && isConnected !== false) client.networkChanged();
    known = network;
  });
  signal.addEventListener('abort', () => {
    subscription?.remove();
    unsubscribe?.();
  });
  // A push notification can start the app in the background.
  if (AppState?.currentState === 'background') void client.suspend();
}
