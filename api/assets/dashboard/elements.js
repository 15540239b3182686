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
  const made = document.createElement(name);
  made.append(...(typeof content === 'string' ? [content] : content));
  if (classes) made.className = classes;
  return made;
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
  const made = cells.map((value) => (value instanceof Node ? element('td', [value]) : cell(value)));
  return element('tr', made);
}

/**
 * A button that runs `work`. `what` distinguishes it from others with the same text.
 * @param {string} text
 * @param {() => void} work
 * @param {string} [what]
 */
export function button(text, work, what = '') {
  const made = element('button', text, 'quiet');
  made.setAttribute('type', 'button');
  if (what) made.setAttribute('aria-label', `${text} ${what}`);
  made.addEventListener('click', work);
  return made;
}

/**
 * Replaces the children of an element. A focused button keeps the focus. Does nothing while a button is being pressed.
 * @param {string} id
 * @param {HTMLElement[]} content
 */
export function refill(id, content) {
  const place = byId(id);
  if (place.querySelector('button:active')) return;
  const buttons = () => [...place.querySelectorAll('button')];
  const label = (/** @type {HTMLElement} */ made) => made.getAttribute('aria-label') ?? made.textContent;
  const focused = buttons().find((made) => made === document.activeElement);
  place.replaceChildren(...content);
  if (!focused) return;
  const same = buttons().find((made) => label(made) === label(focused));
  same?.focus({ preventScroll: true });
}

/**
 * Shows a confirmation dialog for an irreversible action.
 * @param {string} question
 * @param {string} yes
 * @returns {Promise<boolean>}
 */
export async function confirmed(question, yes) {
  const dialog = /** @type {HTMLDialogElement} */ (byId('ask'));
  byId('question').textContent = question;
  byId('yes').textContent = yes;
  dialog.returnValue = '';
  dialog.showModal();
  await new Promise((resolve) => dialog.addEventListener('close', resolve, { once: true }));
  return dialog.returnValue === 'yes';
}
