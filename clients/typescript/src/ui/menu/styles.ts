// The style sheet of a status menu, whose states inline styles cannot express.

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
    `box-sizing:border-box;inline-size:21em;max-inline-size:calc(100% - 16px);max-block-size:none;margin:0;padding:0;overflow:hidden;` +
    `border:${LINE};border-radius:.75em;box-shadow:0 .6em 2em #0003,0 1px 3px #0001;` +
    `background:${BACKGROUND};color:var(--rollcall-menu-color,CanvasText);` +
    'font-size:.9375rem;font-weight:400;line-height:1.3;text-align:start;white-space:normal;--rollcall-muted:initial',
  'dialog::backdrop': 'background:none',
  'dialog>div': 'max-block-size:calc(100dvh - 18px);overflow:auto;overscroll-behavior:contain',
  ':where(dialog) :where(button,input,select,label)':
    'all:revert;box-sizing:border-box;min-inline-size:0;font:inherit;color:inherit',
  ':where(dialog) :where(button)':
    'display:flex;align-items:center;border:0;border-radius:.4em;background:none;cursor:pointer',
  ':is(button,input,select):focus-visible': `outline:2px solid ${ACCENT};outline-offset:-1px`,
  'button:disabled': 'cursor:default',
  '[aria-busy=true] button': 'opacity:.6;cursor:progress',
  '[part=header]': 'padding:1em 1em 0;--rollcall-avatar-size:2.5rem',
  '[part=editor]':
    'display:grid;grid-template-columns:minmax(0,1fr) auto;grid-auto-flow:dense;align-items:end;gap:.6em;padding:1em',
  // A fixed line height would cut off the descenders of Arabic. iOS zooms in on a field with a smaller font.
  ':is([part$=input],[part=select],[part=time])':
    'block-size:2.4em;padding:0 .5em;border:1px solid #888a;border-radius:.4em;background:inherit;font-size:1rem;line-height:normal',
  'input::placeholder': 'color:inherit;opacity:.65',
  // The text can have another direction than the menu, so it leaves room for a button on both sides.
  '[part=input]': 'grid-area:1/1/2/3;padding-inline:2.4em;text-overflow:ellipsis',
  ':is([part=emoji-button],[part=clear])':
    'grid-area:1/1/2/3;place-self:center end;justify-content:center;z-index:1;inline-size:2em;block-size:2em;margin:.25em;padding:0',
  '[part=emoji-button]': 'justify-self:start',
  '[part=emojis]': 'display:grid;grid-template-columns:repeat(8,1fr);gap:.3em 0',
  '[part=emoji-choice]': 'justify-content:center;block-size:1.8em;padding:0;font-size:1.2em',
  ':is([part=emojis],[part=emoji-input],[part=invalid],[part=hint],[part=presets],[part=time])': 'grid-column:1/-1',
  label: 'display:grid;grid-template-columns:minmax(0,1fr);gap:.25em',
  '[part=invalid]': 'padding:.4em .7em;border-radius:.4em;background:#e5484d29;font-size:.85em',
  '[part=presets]': 'display:flex;flex-wrap:wrap;gap:.4em',
  '[part=preset]': 'padding:.35em .7em;border:1px solid #8886;border-radius:1em;font-size:.85em;overflow-wrap:anywhere',
  option: `background:${BACKGROUND}`,
  '[part=save]': `block-size:2.4rem;padding:0 .9em;background:${ACCENT};color:#fff;font-size:.9em;font-weight:600`,
  '[part=save]:focus-visible': 'outline-offset:2px',
  '[part=save]:disabled': `background:${HOVER};color:GrayText`,
  '[part=section]': `padding:.4em;border-block-start:${LINE}`,
  ':is([part~=item],[part=entry])': 'inline-size:100%;gap:.6em;padding:.5em .6em;text-align:start',
  ':is([part~=item],[part=entry])>span': 'flex:1',
  ':is([part~=item],[part=entry])>i': 'display:flex;justify-content:center;inline-size:1.2em',
  '[part=entry]': 'display:flex;align-items:center;box-sizing:border-box;overflow-wrap:anywhere',
  ':is([part=end],[part=remove])': 'padding:.35em .7em;border:1px solid #888a;font-size:.9em',
  '[part=notice]':
    'display:grid;gap:.6em;margin:1em 1em 0;padding:.6em .7em;border-radius:.4em;background:#bf7d0a29;font-size:.9em;overflow-wrap:anywhere',
  '[part~=duration]': 'padding-inline-start:2.4em',
  ':is([part~=item],[part=clear],[part=end],[part=remove],[part=preset],[part=emoji-button],[part=emoji-choice]):is(:hover,:focus-visible)': `background:${HOVER}`,
  '>[part=error]': 'max-inline-size:21em;margin-block-start:.6em;font-size:.85em',
  // It stays in view in a menu that scrolls.
  'dialog [part=error]': `display:block;position:sticky;inset-block-end:0;padding:.7em 1em;background:color-mix(in srgb,#e5484d 16%,${BACKGROUND})`,
};

export const menuCss = () =>
  Object.entries(RULES)
    .map(([selector, rule]) => `[data-rollcall=menu] ${selector}{${rule}}`)
    .join('');
