import type { ReactNode } from 'react';
import { usePresence } from '../react.js';
import { styled, type ElementProps, type OptionalUser, type UserProps } from './config.js';
import { useClient } from './hooks.js';
import { toId } from './input.js';
import { statusTextOf } from './names.js';
import { MUTED } from './styles.js';

interface Given extends ElementProps {
  /** A presence or the manual status. */
  presence: { text: string | null } | null | undefined;
}

export type StatusTextProps = Given | UserProps;

/** A user's status text. Renders nothing if they have none. With `user`, it watches that user. */
export function StatusText(props: Given | OptionalUser<UserProps>): ReactNode {
  const { user, presence, ...element } = props as Partial<Given & UserProps>;
  const id = toId(user);
  if (useClient(!!id) && id) return <Watched user={id} {...element} />;
  const text = statusTextOf(presence);
  return text ? <bdi {...styled(element, MUTED)}>{text}</bdi> : null;
}

function Watched({ user, ...element }: UserProps) {
  return <StatusText presence={usePresence(user)} {...element} />;
}
