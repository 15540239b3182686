import { useCallback, useSyncExternalStore, type CSSProperties, type ReactNode } from 'react';
import { useRollcall, useTyping, type AnyRoom } from '../react.js';
import { useConfig, type ElementProps } from './config.js';
import { displayName, isolate } from './names.js';

/** Always one line high, so that the page does not move. */
const LINE: CSSProperties = {
  display: 'grid',
  // With a block, a long name would widen an ancestor that is a flex or grid item.
  gridTemplateColumns: 'minmax(0, 1fr)',
  minHeight: '1.5em',
  lineHeight: 1.5,
  overflow: 'hidden',
  textOverflow: 'ellipsis',
  whiteSpace: 'nowrap',
  color: 'var(--rollcall-muted)',
};
const TEXT: CSSProperties = { overflow: 'inherit', textOverflow: 'inherit' };

export interface TypingIndicatorProps extends ElementProps {
  /** A room from `useRoom`. */
  room: AnyRoom;
  /** The most users to name. Default: 3. */
  max?: number;
}

/** A live region that says which other users are typing. */
export function TypingIndicator({ room, max = 3, style, ...element }: TypingIndicatorProps): ReactNode {
  const { labels } = useConfig();
  const { users } = useTyping(room);
  const names = useNameList(users.length > max ? null : users, room.id);
  const unnamed = users.length > 1 ? labels.severalTyping : labels.someoneTyping;
  return (
    <span role="status" style={{ ...LINE, ...style }} {...element}>
      {users.length > 0 && <span style={TEXT}>{names ? labels.typing(names, users.length) : unnamed}</span>}
    </span>
  );
}

/** Returns a list such as "Ann and Ben". It is empty until all profiles are loaded, so that no ID flashes up. */
function useNameList(users: readonly string[] | null, room: string): string {
  const rollcall = useRollcall();
  const { locale } = useConfig();
  const subscribe = useCallback(
    (changed: () => void) => {
      const stops = users?.map((user) => rollcall.watchProfile(user, changed, { room }));
      return () => stops?.forEach((stop) => stop());
    },
    [rollcall, users, room],
  );
  const read = () => {
    const profiles = users?.map((user) => rollcall.profile(user, { room }));
    if (!profiles?.length || !profiles.every((profile) => !!profile)) return '';
    return new Intl.ListFormat(locale).format(profiles.map((profile) => isolate(displayName(profile.user, profile))));
  };
  return useSyncExternalStore(subscribe, read, () => '');
}
