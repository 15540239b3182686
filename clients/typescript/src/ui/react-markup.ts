// Renders shared markup with React.
import { createElement, type ElementType, type ReactNode } from 'react';
import { Avatar } from './avatars.js';
import { Markup, type Content } from './markup.js';
import { StatusDot } from './status-dot.js';
import { UserName } from './user-name.js';

const COMPONENTS: Partial<Record<string, ElementType>> = {
  'rollcall-avatar': Avatar,
  'rollcall-name': UserName,
  'rollcall-status': StatusDot,
};

export function toReact(content: Content): ReactNode {
  if (!(content instanceof Markup)) return content;
  const { tag, props, children } = content;
  return createElement(COMPONENTS[tag] ?? tag, props, ...children.map(toReact));
}
