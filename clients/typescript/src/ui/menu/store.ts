// What the controls of a status menu do. It needs no DOM.
import type { SettableStatus } from '../../presence.js';
import { emojiOf, toEmoji } from '../emoji.js';
import { StatusStore, type StatusState } from '../status-store.js';
import { hasInvalidTime, toLocalTime, toStatusOptions, type Draft } from './draft.js';
import { Popover } from './popover.js';
import type { StatusPreset } from './presets.js';

const HOUR_MS = 3_600_000;

export type MenuState = StatusState<Draft>;

export class MenuStore extends StatusStore<Draft> {
  /** A user who closes the menu has seen its alert. */
  readonly popover = new Popover(() => this.state.draft && this.set({ draft: undefined, failure: undefined }));

  /** A draft that is not saved yet, or was rejected, is shown again. */
  open(): void {
    this.set({ draft: { ...(this.choice ?? this.state.failure)?.input } });
    this.refreshSchedule();
  }

  close(): void {
    this.popover.close();
  }

  edit(changes: Draft): void {
    if (this.state.draft) this.set({ draft: { ...this.state.draft, ...changes } });
  }

  /** Sets the emoji, or removes it if it is empty, and closes the grid. */
  pickEmoji(emoji: string): void {
    this.popover.focus('[part=emoji-button]');
    this.edit({ emoji, typedEmoji: undefined });
  }

  typeEmoji(typedEmoji: string): void {
    const emoji = toEmoji(typedEmoji.trim());
    this.edit({ typedEmoji, ...(emoji && { emoji }) });
  }

  chooseExpiry(clearAfter: string): void {
    const clearAt = this.state.draft?.clearAt ?? toLocalTime(this.state.mine?.expiresAt ?? this.now() + HOUR_MS);
    this.edit({ clearAfter, clearAt, isSuggested: false });
  }

  applyPreset({ text, emoji, clearAfter }: StatusPreset): void {
    this.edit({ text, emoji: toEmoji(emoji), clearAfter: String(clearAfter ?? 'never'), isSuggested: true });
  }

  /** Empties the text and the emoji, and takes back the expiry of a preset. */
  clearText(): void {
    this.edit({ text: '', emoji: '', ...(this.state.draft?.isSuggested && { clearAfter: 'kept' }) });
  }

  /** Saves the draft with a status that the user has picked, or else with the present one. The menu closes once that is confirmed. */
  save(picked?: SettableStatus): void {
    const [{ draft }, mine] = [this.state, this.latest()];
    if (!draft || !mine) return;
    if (hasInvalidTime(draft, this.now())) {
      this.popover.focus('[part=time]');
      // The time may have passed since the last render.
      return this.edit({});
    }
    const status = picked ?? (mine.status as SettableStatus);
    const options = toStatusOptions(draft, mine, status, this.now());
    const saved = picked
      ? this.pick(status, options, draft)
      : this.setStatus(status, { ...options, dismiss: [] }, draft);
    // Turning invisible keeps such a text public, and the open menu says so.
    const isEdited =
      (!!mine.text && options.text !== mine.text) || (!!emojiOf(mine) && emojiOf(options) !== emojiOf(mine));
    const keepsOldText = status === 'invisible' && mine.status !== status && mine.showOffline && isEdited;
    void saved.then((isSaved) => {
      if (isSaved && !keepsOldText && !this.choice && !this.state.failure && this.state.draft === draft) this.close();
    });
  }

  /** Ends a running scheduled status. The menu stays open, and shows the result. */
  end(id: string): void {
    if (!this.state.schedule?.canEnd) return;
    this.popover.focus('[part~=item]');
    this.dismiss([id]);
  }

  /** Removes the text that others still see of an invisible user. The menu stays open, and shows the result. */
  removeText(): void {
    this.popover.focus('input');
    this.repeat({ clearOfflineText: true });
  }

  /** Pauses notifications, or resumes them without `minutes`. The menu stays open, and shows the result. */
  pause(minutes?: number): void {
    this.popover.focus('[part~=pause]');
    this.edit({ showsPauses: false });
    this.snooze(minutes);
  }

  protected override read(): void {
    super.read();
    if (!this.state.mine) this.close();
  }
}
