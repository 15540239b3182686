// The base of the elements whose markup and state are shared with React.
import { Markup, type Content } from '../ui/markup.js';
import { create, createSvg, patch, setChildren, setText } from './dom.js';
import { ViewElement } from './view.js';

/** An empty `user` attribute would be removed, and the nested element would report it as missing. */
const PROPERTIES = ['value', 'disabled', 'presence', 'user'];
const SVG_TAGS = ['svg', 'path'];
/** The parts of nested elements. */
const EXPORTED: Partial<Record<string, string>> = { 'rollcall-avatar': 'avatar, badge', 'rollcall-status': 'dot' };

export abstract class MarkupElement extends ViewElement {
  /** Updates the nodes of the last render that have the same key or position. */
  protected toNode(content: Content, path = ''): Node | undefined {
    if (!content) return undefined;
    if (!(content instanceof Markup))
      return setText(
        this.keep(`text ${path}`, () => new Text()),
        content,
      );
    const { key = '', ref, style, ...props } = content.props;
    const { tag } = content;
    path += `${key} ${tag}`;
    const element = this.keep(path, () =>
      SVG_TAGS.includes(tag) ? createSvg(tag, {}) : create(tag as 'span', { exportparts: EXPORTED[tag] }),
    );
    const children = content.children.map((child, at) =>
      this.toNode(child, `${path}/${child instanceof Markup && child.props.key ? '' : String(at)}`),
    );
    // The value of a `<select>` needs its options.
    setChildren(patch(element, {}, style as object | undefined), children);
    for (const [name, value] of Object.entries(props)) setProp(element, name, value);
    if (ref) this.subscribe(`ref ${path}`, () => attach(element, ref as Ref), [element]);
    return element;
  }
}

function setProp(element: HTMLElement | SVGElement, name: string, value: unknown): void {
  if (name.startsWith('on')) Reflect.set(element, name.toLowerCase(), value);
  else if (!PROPERTIES.includes(name)) patch(element, { [name]: (value as string | boolean | undefined)?.toString() });
  // Setting an equal value would end a composition, or render a nested element again.
  else if (Reflect.get(element, name) !== value || element.localName === 'option') Reflect.set(element, name, value);
}

type Ref = (element: Element | null) => void;

/** Calls `ref` as React does: once the element is in the page, and when it is removed. */
function attach(element: Element, ref: Ref): () => void {
  queueMicrotask(() => element.isConnected && ref(element));
  return () => ref(null);
}
