// The style sheet of a status menu, whose states inline styles cannot express. It is constructed, which a strict CSP allows.

const ACCENT = 'var(--rollcall-accent,#2563c9)';
/** On a dark page, a shadow alone would not set the menu off. */
const BACKGROUND = 'var(--rollcall-menu-background,color-mix(in srgb,Canvas 94%,#fff))';
const LINE = '1px solid #8884';
const HOVER = '#8882';

/** In React, the page's rules for buttons and fields reach the menu, so it resets them. */
const RULES = {
  'svg[fill]': 'flex:none;stroke:currentColor;stroke-width:1.5;stroke-linecap:round;stroke-linejoin:round',
  '[part=trigger]': 'border-radius:.6em;cursor:pointer',
  '[part=trigger]:is(:hover:enabled,[aria-expanded=true])': `--rollcall-trigger:${HOVER}`,
  dialog:
    `box-sizing:border-box;width:21em;max-width:calc(100% - 16px);max-height:none;margin:0;padding:0;overflow:hidden;` +
    `border:${LINE};border-radius:.75em;box-shadow:0 .6em 2em #0003,0 1px 3px #0001;` +
    `background:${BACKGROUND};color:var(--rollcall-menu-color,CanvasText);` +
    'font-size:.9375rem;font-weight:400;line-height:1.3;text-align:start;white-space:normal;--rollcall-muted:initial',
  'dialog::backdrop': 'background:none',
  'dialog>div': 'max-height:calc(100dvh - 18px);overflow:auto;overscroll-behavior:contain',
  ':where(dialog) :where(button,input,select,label)':
    'all:revert;box-sizing:border-box;min-width:0;font:inherit;color:inherit',
  ':where(dialog) :where(button)':
    'display:flex;align-items:center;border:0;border-radius:.4em;background:none;cursor:pointer',
  ':is(button,input,select):focus-visible': `outline:2px solid ${ACCENT};outline-offset:-1px`,
  'button:disabled': 'cursor:default',
  '[aria-busy=true] button': 'opacity:.6;cursor:progress',
  '[part=header]': 'padding:1em 1em 0;--rollcall-avatar-size:2.5rem',
  '[part=editor]': 'display:grid;grid-template-columns:minmax(0,1fr) auto;gap:.6em;padding:1em',
  ':is([part=input],[part=select])': 'border:1px solid #888a;border-radius:.4em;background:inherit',
  // iOS zooms in on a field with a smaller font.
  '[part=input]': 'grid-area:1/1/2/3;height:2.4em;font-size:1rem;padding:0 2.25em 0 .7em;text-overflow:ellipsis',
  '[part=input]::placeholder': 'color:inherit;opacity:.65',
  '[part=clear]': 'grid-area:1/2;place-self:center end;margin:.35em;padding:.4em',
  label: 'display:flex;align-items:center;gap:.5em',
  '[part=select]': 'flex:1;height:2.25em;padding:0 .3em;font-size:.9em',
  option: `background:${BACKGROUND}`,
  '[part=save]': `padding:0 .9em;background:${ACCENT};color:#fff;font-size:.9em;font-weight:600`,
  '[part=save]:focus-visible': 'outline-offset:2px',
  '[part=save]:disabled': `background:${HOVER};color:GrayText`,
  '[part=hint]': 'grid-column:1/3',
  '[part=section]': `padding:.4em;border-top:${LINE}`,
  ':is([part~=item],[part=entry])': 'width:100%;gap:.6em;padding:.5em .6em;text-align:start',
  ':is([part~=item],[part=entry])>span': 'flex:1',
  ':is([part~=item],[part=entry])>i': 'display:flex;justify-content:center;width:1.2em',
  '[part=entry]': 'display:flex;align-items:center;box-sizing:border-box;overflow-wrap:anywhere',
  '[part=end]': 'padding:.35em .7em;border:1px solid #888a;font-size:.9em',
  '[part=notice]':
    'margin:1em 1em 0;padding:.6em .7em;border-radius:.4em;background:#bf7d0a29;font-size:.9em;overflow-wrap:anywhere',
  '[part~=duration]': 'padding-inline-start:2.4em',
  ':is([part~=item],[part=clear],[part=end]):is(:hover,:focus-visible)': `background:${HOVER}`,
  '>[part=error]': 'max-width:21em;margin-top:.6em;font-size:.85em',
  // It stays in view in a menu that scrolls.
  'dialog [part=error]': `display:block;position:sticky;bottom:0;padding:.7em 1em;background:color-mix(in srgb,#e5484d 16%,${BACKGROUND})`,
};

let sheet: CSSStyleSheet | undefined;

export function adoptMenuStyles(root: Document | ShadowRoot): void {
  // Missing in jsdom, and in Safari before 16.4.
  if (!(root as Partial<Document>).adoptedStyleSheets) return;
  if (!sheet) {
    sheet = new CSSStyleSheet();
    const rules = Object.entries(RULES).map(([selector, rule]) => `[data-rollcall=menu] ${selector}{${rule}}`);
    sheet.replaceSync(rules.join(''));
  }
  if (!root.adoptedStyleSheets.includes(sheet)) root.adoptedStyleSheets = [...root.adoptedStyleSheets, sheet];
}
