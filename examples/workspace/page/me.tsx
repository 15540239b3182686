// The user's own status, which is the same in every tab and on every device.
import type { SettableStatus } from 'rollcall-client';
import { useMyStatus } from 'rollcall-client/react';
import { Avatar, Name } from './avatar.js';
import { signOut } from './session.js';

export function Me({ user }: { user: string }) {
  const [mine, setStatus] = useMyStatus();

  function save(form: HTMLFormElement | null) {
    if (!form) return;
    const fields = new FormData(form);
    setStatus(fields.get('status') as SettableStatus, { text: fields.get('text') as string }).catch(console.error);
  }

  return (
    <form
      id="me"
      onSubmit={(event) => {
        event.preventDefault();
        save(event.currentTarget);
      }}
    >
      <Avatar user={user} status={mine?.status} />
      <strong>
        <Name user={user} />
      </strong>
      <button type="button" onClick={() => void signOut()}>
        Sign out
      </button>
      <select
        name="status"
        aria-label="Your status"
        value={mine?.status ?? 'online'}
        onChange={({ target }) => save(target.form)}
      >
        <option value="online">Online</option>
        <option value="away">Away</option>
        <option value="dnd">Do not disturb</option>
        <option value="invisible">Invisible</option>
      </select>
      <input
        key={mine?.text}
        name="text"
        aria-label="Status text"
        placeholder="What are you up to?"
        autoComplete="off"
        maxLength={60}
        defaultValue={mine?.text ?? ''}
      />
    </form>
  );
}
