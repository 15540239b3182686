// Offers actions in menus, asks for confirmation, and reports the result.
import { button, byId, element, render } from './elements.js';
import { RequestError, describe, isAborted, request } from './server.js';

/**
 * @typedef {object} Action
 * @property {string} label The text of the menu item and of the confirming button.
 * @property {string} title
 * @property {string} consequence
 * @property {string[]} [risks]
 * @property {boolean} [isDestructive]
 * @property {string} method
 * @property {string} path
 * @property {string} done The message after it succeeds.
 * @property {() => Promise<void>} [refresh]
 */

/** How long a success is shown. A failure stays until it is dismissed. */
const RESULT_MS = 8000;

const dialog = /** @type {HTMLDialogElement} */ (byId('confirmation'));
let resultTimer = 0;

/**
 * A button that opens a menu.
 * @param {string} key Unique on the page.
 * @param {string} target The name of what the actions apply to.
 * @param {Action[]} actions
 */
export function menu(key, target, actions) {
  const id = `menu-${encodeURIComponent(key)}`;
  const name = { 'aria-label': `Actions for ${target}` };
  const items = actions.map((action) =>
    button(`${action.label}…`, () => void run(action), action.isDestructive ? 'destructive' : '', {
      role: 'menuitem',
      tabindex: '-1',
      'data-key': action.label,
    }),
  );
  const opener = button([], place, 'more', { ...name, 'aria-haspopup': 'menu', popovertarget: id });
  const list = element('div', items, 'menu', { ...name, id, role: 'menu', popover: 'auto' });
  return element('span', [opener, list], 'actions', { 'data-key': key });
}

/** Positions the menu that is about to open. @param {HTMLElement} opener */
function place(opener) {
  const { bottom, right } = opener.getBoundingClientRect();
  const { style } = document.documentElement;
  style.setProperty('--menu-top', `${String(bottom + scrollY)}px`);
  style.setProperty('--menu-right', `${String(right + scrollX)}px`);
}

const openMenu = () => /** @type {HTMLElement | null} */ (document.querySelector('.menu:popover-open'));

// `toggle` does not bubble, so it is captured.
document.addEventListener('toggle', () => openMenu()?.querySelector('button')?.focus(), true);

document.addEventListener('keydown', (event) => {
  const open = openMenu();
  if (!open) return;
  if (event.key === 'Tab') open.hidePopover();
  const items = [...open.querySelectorAll('button')];
  const current = items.findIndex((item) => item === document.activeElement);
  const next = new Map(Object.entries({ ArrowDown: current + 1, ArrowUp: current - 1, Home: 0, End: -1 }));
  const index = next.get(event.key);
  if (index === undefined) return;
  event.preventDefault();
  items.at(index % items.length)?.focus();
});

/** @param {Action} action */
async function run(action) {
  openMenu()?.hidePopover();
  if (!(await confirm(action))) return;
  try {
    await request(action.path, action.method);
    showResult(action.done, true);
  } catch (error) {
    if (isAborted(error)) return;
    const isRejected = error instanceof RequestError && error.status !== undefined && error.status < 500;
    const outcome = isRejected ? 'failed' : 'was not confirmed, but may still take effect';
    showResult(`${action.label} ${outcome}: ${describe(error)}`, false);
  }
  await action.refresh?.();
}

/** @param {Action} action */
async function confirm({ label, title, consequence, risks = [], isDestructive }) {
  render('confirmation-title', title);
  render('confirmation-text', [element('p', consequence), ...risks.map((risk) => element('p', risk, 'note icon bad'))]);
  render('yes', label);
  byId('yes').className = isDestructive ? 'primary destructive' : 'primary';
  dialog.returnValue = '';
  dialog.showModal();
  await new Promise((resolve) => dialog.addEventListener('close', resolve, { once: true }));
  return dialog.returnValue === 'yes';
}

/** @param {string} text @param {boolean} isSuccess */
function showResult(text, isSuccess) {
  clearTimeout(resultTimer);
  const dismiss = () => render('result', []);
  const content = [element('span', text), button('Dismiss', dismiss)];
  render('result', element('div', content, `note icon ${isSuccess ? 'good' : 'bad'}`));
  if (isSuccess) resultTimer = setTimeout(dismiss, RESULT_MS);
}

/** Cancels a pending confirmation, and removes the last result. */
export function clear() {
  dialog.close();
  for (const id of ['result', 'confirmation-title', 'confirmation-text']) render(id, []);
}
