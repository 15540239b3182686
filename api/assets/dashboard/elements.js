// Builds the elements of the page. Text from the server is always set as text, never as HTML.

/**
 * The element with this id.
 * @param {string} id
 * @returns {HTMLElement}
 */
export function byId(id) {
  const found = document.getElementById(id);
  if (!found) throw new Error(`no element ${id}`);
  return found;
}

/**
 * An element with text or children.
 * @param {string} name
 * @param {string | (Node | string)[]} [content]
 * @param {string} [classes]
 */
export function element(name, content = [], classes = '') {
  const node = document.createElement(name);
  node.append(...(typeof content === 'string' ? [content] : content));
  if (classes) node.className = classes;
  return node;
}

/**
 * A cell of a table. `null` is unknown.
 * @param {string | number | null} value
 */
export function cell(value) {
  if (value === null) {
    const cell = element('td', '?', 'unknown');
    cell.title = 'unknown';
    return cell;
  }
  return typeof value === 'number' ? element('td', value.toLocaleString('en'), 'n') : element('td', value);
}

/**
 * A row of a table.
 * @param {(Node | string | number | null)[]} cells
 */
export function row(cells) {
  const items = cells.map((value) => (value instanceof Node ? element('td', [value]) : cell(value)));
  return element('tr', items);
}

/**
 * A button that runs `onClick`. `target` distinguishes it from others with the same text.
 * @param {string} text
 * @param {() => void} onClick
 * @param {string} [target]
 */
export function button(text, onClick, target = '') {
  const node = element('button', text, 'quiet');
  node.setAttribute('type', 'button');
  if (target) node.setAttribute('aria-label', `${text} ${target}`);
  node.addEventListener('click', onClick);
  return node;
}

/**
 * Replaces the children of an element. A focused button keeps the focus. Does nothing while a button is being pressed.
 * @param {string} id
 * @param {HTMLElement[]} content
 */
export function replaceContent(id, content) {
  const container = byId(id);
  if (container.querySelector('button:active')) return;
  const buttons = () => [...container.querySelectorAll('button')];
  const label = (/** @type {HTMLElement} */ node) => node.getAttribute('aria-label') ?? node.textContent;
  const focused = buttons().find((node) => node === document.activeElement);
  container.replaceChildren(...content);
  if (!focused) return;
  const same = buttons().find((node) => label(node) === label(focused));
  same?.focus({ preventScroll: true });
}

/**
 * Shows a confirmation dialog for an irreversible action.
 * @param {string} prompt
 * @param {string} confirmLabel
 * @returns {Promise<boolean>}
 */
export async function confirmAction(prompt, confirmLabel) {
  const dialog = /** @type {HTMLDialogElement} */ (byId('confirmation'));
  byId('confirmation-text').textContent = prompt;
  byId('yes').textContent = confirmLabel;
  dialog.returnValue = '';
  dialog.showModal();
  await new Promise((resolve) => dialog.addEventListener('close', resolve, { once: true }));
  return dialog.returnValue === 'yes';
}
