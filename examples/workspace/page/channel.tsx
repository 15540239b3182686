// A channel. Its room tells who is here and who is typing. The messages are stored by the app's backend.
import { useEffect, useState, type SubmitEvent } from 'react';
import { useRoom, useTyping } from 'rollcall-client/react';
import { Avatar, AvatarStack, TypingIndicator, UserName } from 'rollcall-client/react/ui';
import { MESSAGE_MAX_LENGTH, type Message } from './config.js';
import { currentToken } from './session.js';

/** What each member shares with the room. */
interface State {
  /** The ID of the member's latest message. */
  lastSent?: number;
}

export function Channel({ workspace, name }: { workspace: string; name: string }) {
  const [draft, setDraft] = useState('');
  const [lastSent, setLastSent] = useState(0);
  const [messages, setMessages] = useState<Message[]>([]);
  const [error, setError] = useState('');
  const path = `/messages/${workspace}/${name}`;

  // `rooms = ["{group}:*"]` in rollcall.toml permits this room to the members of the workspace.
  const room = useRoom<State>(`${workspace}:${name}`);
  const typing = useTyping(room);
  const { members, set } = room;
  useEffect(() => set({ lastSent }), [set, lastSent]);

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

  function edit(text: string) {
    setDraft(text);
    if (text) typing.keystroke();
    else typing.stop();
  }

  function send(event: SubmitEvent) {
    event.preventDefault();
    setError('');
    edit('');
    request(path, draft).then(
      (all) => setLastSent(all.at(-1)?.id ?? 0),
      () => {
        setError('The message was not sent.');
        setDraft(draft);
      },
    );
  }

  return (
    <main id="channel">
      <header>
        <h2>{name}</h2>
        <AvatarStack room={room} />
        <span id="here">
          {room.users.length} here{room.status === 'reconnecting' && ' (may be outdated)'}
        </span>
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
          onChange={({ target }) => edit(target.value)}
        />
        <button>Send</button>
      </form>
      <footer>{error ? <p role="alert">{error}</p> : <TypingIndicator id="typing" room={room} />}</footer>
    </main>
  );
}

function Messages({ channel, messages }: { channel: string; messages: Message[] }) {
  return (
    <div id="messages" tabIndex={0}>
      <ol aria-live="polite">
        <li className="start">This is the start of #{channel}.</li>
        {messages.map(({ id, user, text, at }) => (
          <li key={id}>
            <Avatar user={user} />
            <div>
              <strong>
                <UserName user={user} />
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

/** Returns the messages of a channel. With `text`, it adds one first. */
async function request(path: string, text?: string): Promise<Message[]> {
  const headers = { authorization: `Bearer ${currentToken()}` };
  const response = await fetch(path, { headers, ...(text && { method: 'POST', body: text }) });
  if (!response.ok) throw new Error(`${path} returned ${String(response.status)}`);
  return (await response.json()) as Message[];
}
