import { useCallback, type ReactNode } from 'react';
import { useTyping, type AnyRoom } from '../react.js';
import { useUserData } from '../react-store.js';
import { styled, useConfig, type ElementProps } from './config.js';
import { useUserSource } from './hooks.js';
import { TYPING_LINE, TYPING_TEXT } from './styles.js';
import { confirmedTypists, namedTypists, typingText, typistNames } from './typists.js';
import { watchUser } from './users.js';

const NO_ROOM: AnyRoom = { id: '', users: [], set: () => {} };

export interface TypingIndicatorProps extends ElementProps {
  /** A room from `useRoom`. */
  room: AnyRoom;
  /** The most users to name. Default: 3. */
  max?: number;
}

/** A live region that says which other users are typing. */
export function TypingIndicator({ room, max, ...element }: TypingIndicatorProps): ReactNode {
  const { labels } = useConfig();
  const joined = (room as AnyRoom | null | undefined) ?? NO_ROOM;
  const users = confirmedTypists(joined, useTyping(joined).users);
  const names = useNameList(namedTypists(users, max), joined.id);
  return (
    <span role="status" {...styled(element, TYPING_LINE)}>
      {users.length > 0 && <span style={TYPING_TEXT}>{typingText(names, users.length, labels)}</span>}
    </span>
  );
}

function useNameList(users: readonly string[] | null, room: string): string {
  const source = useUserSource(room);
  const { locale } = useConfig();
  const subscribe = useCallback(
    (changed: () => void) => {
      const stops = users?.map((user) => watchUser(source, user, changed));
      return () => stops?.forEach((stop) => stop());
    },
    [source, users],
  );
  const read = () => typistNames(source, users, locale);
  return useUserData(subscribe, read, () => '');
}
