// Builds and updates the elements of the page. Text from the server is always set as text, never as HTML.

/** @typedef {string | Node | (Node | string)[]} Content */
/** @typedef {'good' | 'warn' | 'busy' | 'bad' | 'neutral'} Tone Selects both a color and an icon. */

/** @param {string} id */
export function byId(id) {
  const found = document.getElementById(id);
  if (!found) throw new Error(`no element ${id}`);
  return found;
}

/**
 * @param {string} name
 * @param {Content} [content]
 * @param {string} [classes]
 * @param {Record<string, string>} [attributes]
 */
export function element(name, content = [], classes = '', attributes = {}) {
  const node = document.createElement(name);
  node.append(...[content].flat());
  if (classes) node.className = classes;
  for (const [key, value] of Object.entries(attributes)) node.setAttribute(key, value);
  return node;
}

/** @param {string} name @param {Record<string, string | number>} attributes @param {Content} [content] */
export function svg(name, attributes, content = []) {
  const node = document.createElementNS('http://www.w3.org/2000/svg', name);
  node.append(...[content].flat());
  for (const [key, value] of Object.entries(attributes)) node.setAttribute(key, String(value));
  return node;
}

/** @param {string} text @param {Tone} tone */
export const badge = (text, tone) => element('span', text, `badge icon ${tone}`);

/**
 * @param {Content} content
 * @param {(button: HTMLElement) => void} onClick
 * @param {string} [classes]
 * @param {Record<string, string>} [attributes]
 */
export function button(content, onClick, classes = '', attributes = {}) {
  const node = element('button', content, classes, { type: 'button', ...attributes });
  // A property rather than a listener, so that `render` can move it to the element that is on the page.
  node.onclick = ({ currentTarget }) => onClick(/** @type {HTMLElement} */ (currentTarget));
  return node;
}

/**
 * A table that scrolls if it does not fit.
 * @param {string} name
 * @param {string[]} titles
 * @param {Content[][]} rows
 */
export function table(name, titles, rows) {
  const head = titles.map((title) => element('th', title, '', { scope: 'col' }));
  const cells = (/** @type {Content[]} */ row) => row.map((cell) => element('td', cell));
  const body = rows.map((row) => element('tr', cells(row)));
  const content = element('table', [element('thead', element('tr', head)), element('tbody', body)]);
  return element('div', content, 'scroll', { tabindex: '0', role: 'region', 'aria-label': name });
}

/**
 * Updates an element in place to have this content. What is unchanged is not touched, so a refresh keeps the focus,
 * selected text, scroll positions and open menus, and screen readers do not announce it again.
 * @param {string | Node} target An element or its id.
 * @param {Content} content
 */
export function render(target, content) {
  const parent = typeof target === 'string' ? byId(target) : target;
  const wanted = [content].flat().map((node) => (typeof node === 'string' ? new Text(node) : node));
  const present = [...parent.childNodes];
  for (const extra of present.slice(wanted.length)) extra.remove();
  wanted.forEach((next, index) => {
    const old = present.at(index);
    if (!old) parent.appendChild(next);
    else if (old instanceof Text && next instanceof Text) {
      if (old.data !== next.data) old.data = next.data;
    } else if (old instanceof HTMLElement && next instanceof HTMLElement && isSame(old, next)) update(old, next);
    else old.replaceWith(next);
  });
}

/** `data-key` keeps a focused button or an open menu from being reused for another action or target. */
const isSame = (/** @type {HTMLElement} */ old, /** @type {HTMLElement} */ next) =>
  old.tagName === next.tagName && old.dataset.key === next.dataset.key;

/** @param {HTMLElement} old @param {HTMLElement} next */
function update(old, next) {
  for (const name of old.getAttributeNames()) if (!next.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of next.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  old.onclick = next.onclick;
  render(old, [...next.childNodes]);
}

/** Renders content, and hides the element if there is none. @param {string} id @param {string | Node[]} content */
export function renderOptional(id, content) {
  byId(id).hidden = !content.length;
  render(id, content);
}

/** Shows the parts of a message that are in backticks as code. @param {string} text */
export const withCode = (text) => text.split('`').map((part, index) => (index % 2 ? element('code', part) : part));
