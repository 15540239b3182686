// Describes markup once for both React and the custom elements. Strings are always text.

/**
 * The props have React's names. An element's `ref` must be stable. The tags `rollcall-avatar`, `rollcall-name` and
 * `rollcall-status` stand for their components in React.
 */
export class Markup {
  constructor(
    readonly tag: string,
    readonly props: { key?: string } & Record<string, unknown>,
    readonly children: Content[],
  ) {}
}

export type Content = Markup | string | false | null | undefined;

export const h = (tag: string, props: Markup['props'], ...children: Content[]) => new Markup(tag, props, children);
