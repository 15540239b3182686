// A channel. Its room tells who is here and who is typing. The messages are stored by the app's backend.
import { useEffect, useState, type SubmitEvent } from 'react';
import { useRoom } from 'rollcall-client/react';
import { Avatar, Name } from './avatar.js';
import { MESSAGE_MAX_LENGTH, type Message } from './config.js';
import { currentToken } from './session.js';

const AVATARS_SHOWN = 8;

/** What each member shares with the room. */
interface State {
  typing?: boolean;
  /** The ID of the member's latest message. */
  lastSent?: number;
}

export function Channel({ workspace, name, me }: { workspace: string; name: string; me: string }) {
  const [draft, setDraft] = useState('');
  const [lastSent, setLastSent] = useState(0);
  const [messages, setMessages] = useState<Message[]>([]);
  const [error, setError] = useState('');
  const path = `/messages/${workspace}/${name}`;

  // `rooms = ["{group}:*"]` in rollcall.toml permits this room to the members of the workspace.
  const { members, set } = useRoom<State>(`${workspace}:${name}`);
  const typing = draft !== '';
  useEffect(() => set({ typing, lastSent }), [set, typing, lastSent]);

  // Rollcall does not deliver messages. A member's state announces the latest one, and the others then fetch the list.
  const latest = Math.max(lastSent, ...members.map(({ state }) => state.lastSent ?? 0));
  useEffect(() => {
    let isCurrent = true;
    request(path).then(
      (all) => {
        if (!isCurrent) return;
        setMessages(all);
        setError('');
      },
      () => setError('The messages could not be loaded.'),
    );
    return () => void (isCurrent = false);
  }, [path, latest]);

  function send(event: SubmitEvent) {
    event.preventDefault();
    setError('');
    setDraft('');
    request(path, draft).then(
      (all) => setLastSent(all.at(-1)?.id ?? 0),
      () => {
        setError('The message was not sent.');
        setDraft(draft);
      },
    );
  }

  // Each tab is a member of the room, so one user can occur several times.
  const here = [...new Set(members.map(({ user }) => user))];
  const typists = [
    ...new Set(members.filter(({ user, state }) => state.typing && user !== me).map(({ user }) => user)),
  ];
  return (
    <main id="channel">
      <header>
        <h2>{name}</h2>
        {here.slice(0, AVATARS_SHOWN).map((user) => (
          <Avatar key={user} user={user} />
        ))}
        <span id="here">{here.length} here</span>
      </header>
      <Messages channel={name} messages={messages} />
      <form onSubmit={send}>
        <input
          aria-label="Message"
          placeholder={`Message #${name}`}
          autoComplete="off"
          required
          maxLength={MESSAGE_MAX_LENGTH}
          value={draft}
          onChange={({ target }) => setDraft(target.value)}
        />
        <button>Send</button>
      </form>
      <p id="typing" role="status">
        {error || <Typing users={typists} />}
      </p>
    </main>
  );
}

function Messages({ channel, messages }: { channel: string; messages: Message[] }) {
  return (
    <div id="messages">
      <ol aria-live="polite">
        <li className="start">This is the start of #{channel}.</li>
        {messages.map(({ id, user, text, at }) => (
          <li key={id}>
            <Avatar user={user} />
            <div>
              <strong>
                <Name user={user} />
              </strong>
              <time>{new Date(at).toLocaleTimeString([], { timeStyle: 'short' })}</time>
              <p>{text}</p>
            </div>
          </li>
        ))}
      </ol>
    </div>
  );
}

function Typing({ users }: { users: string[] }) {
  if (!users.length) return null;
  const parts = new Intl.ListFormat('en').formatToParts(users);
  const names = parts.map(({ type, value }) => (type === 'element' ? <Name key={value} user={value} /> : value));
  return (
    <>
      {names} {users.length > 1 ? 'are' : 'is'} typing…
    </>
  );
}

/** Returns the messages of a channel. With `text`, it adds one first. */
async function request(path: string, text?: string): Promise<Message[]> {
  const headers = { authorization: `Bearer ${currentToken()}` };
  const response = await fetch(path, { headers, ...(text && { method: 'POST', body: text }) });
  if (!response.ok) throw new Error(`${path} returned ${String(response.status)}`);
  return (await response.json()) as Message[];
}
