// What all components share: the locale, the labels and the policy for pictures.
import { createContext, useContext, useMemo, type CSSProperties, type ReactNode } from 'react';

const LABELS = {
  online: 'Online',
  away: 'Away',
  dnd: 'Do not disturb',
  offline: 'Offline',
  invisible: 'Invisible',
  unknown: 'Status unknown',
  stale: (status: string) => `${status} (may be outdated)`,
  /** `time` is relative, such as "5 minutes ago". */
  lastSeen: (time: string) => `Last seen ${time}`,
  lastSeenJustNow: 'Last seen just now',
  people: 'People here',
  more: (count: number) => `${String(count)} more`,
  /** `names` is a list of `count` names, such as "Ann and Ben". */
  typing: (names: string, count: number) => `${names} ${count === 1 ? 'is' : 'are'} typing…`,
  someoneTyping: 'Someone is typing…',
  severalTyping: 'Several people are typing…',
  yourStatus: 'Your status',
  statusFailed: 'Your status was not saved.',
};

/** Every text that the components show. */
export type Labels = typeof LABELS;

interface Config {
  /** The locale for `Intl`. Default: `en`, like the labels. */
  locale: string;
  labels: Labels;
  /** Returns the URL to load for a user's `meta.picture`, or `null` for none. Default: only `https:` and `data:image/` URLs. */
  pictureUrl: (picture: string, user: string) => string | null;
}

const Context = createContext<Config>({
  // The runtime's locale could differ between the server and the browser.
  locale: 'en',
  labels: LABELS,
  pictureUrl: (picture) => (/^(https:\/\/|data:image\/)/i.test(picture) ? picture : null),
});

export const useConfig = () => useContext(Context);

export interface RollcallUiProviderProps extends Partial<Omit<Config, 'labels'>> {
  labels?: Partial<Labels>;
  children?: ReactNode;
}

/** Configures the components inside it. It is optional, and can be nested. */
export function RollcallUiProvider({ locale, labels, pictureUrl, children }: RollcallUiProviderProps): ReactNode {
  const outer = useConfig();
  const config = useMemo(
    () => ({
      locale: locale ?? outer.locale,
      labels: { ...outer.labels, ...withoutUndefined(labels) },
      pictureUrl: pictureUrl ?? outer.pictureUrl,
    }),
    [outer, locale, labels, pictureUrl],
  );
  return <Context.Provider value={config}>{children}</Context.Provider>;
}

const withoutUndefined = (labels: Partial<Labels> | undefined): Partial<Labels> =>
  Object.fromEntries(Object.entries<unknown>(labels ?? {}).filter(([, label]) => label !== undefined));

/** The props that every component passes to its element. */
export interface ElementProps {
  id?: string | undefined;
  className?: string | undefined;
  style?: CSSProperties | undefined;
}
