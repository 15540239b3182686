// The user's own status, which is the same in every tab and on every device.
import { useEffect, useRef, type SubmitEvent } from 'react';
import { useDnd, useMyStatus, useRollcall } from 'rollcall-client/react';
import { Avatar, StatusDot, StatusPicker, UserName } from 'rollcall-client/react/ui';
import { signOut } from './session.js';

export function Me({ user }: { user: string }) {
  const [mine, setStatus] = useMyStatus();
  const isPaused = useDnd()?.active && mine?.status === 'online';
  const rollcall = useRollcall();
  // Each tab has its own login, and ends it when the user signs out in any of them.
  useEffect(() => rollcall.on('reset', () => void signOut()), [rollcall]);
  const stays = useRef<HTMLInputElement>(null);
  useEffect(() => {
    if (stays.current) stays.current.checked = !!mine?.showOffline;
  }, [mine?.showOffline]);

  function saveText(event: SubmitEvent<HTMLFormElement>) {
    event.preventDefault();
    if (!mine || mine.status === 'other') return;
    const fields = new FormData(event.currentTarget);
    setStatus(mine.status, {
      text: fields.get('text') as string,
      meta: mine.meta,
      showOffline: fields.has('stays'),
      // A text must not end a meeting.
      dismiss: [],
      ...(mine.expiresAt !== null && { expiresIn: Math.max(1, (mine.expiresAt - rollcall.now()) / 1_000) }),
    }).catch(console.error);
  }

  return (
    <form id="me" onSubmit={saveText}>
      <span className="portrait">
        <Avatar user={user} />
        <StatusDot className="dot" presence={isPaused ? { status: 'dnd' } : mine} />
      </span>
      <strong>
        <UserName user={user} />
      </strong>
      <button type="button" onClick={() => rollcall.signOut({ user })}>
        Sign out
      </button>
      <StatusPicker />
      <input
        key={mine?.text}
        name="text"
        aria-label="Status text"
        placeholder="What are you up to?"
        autoComplete="off"
        maxLength={60}
        defaultValue={mine?.text ?? ''}
      />
      <label>
        <input ref={stays} type="checkbox" name="stays" onChange={({ target }) => target.form?.requestSubmit()} />
        Show while I am offline
      </label>
    </form>
  );
}
