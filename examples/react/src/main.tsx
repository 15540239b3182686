import { StrictMode, useEffect, useState, type FormEvent } from 'react';
import { createRoot } from 'react-dom/client';
import type { Presence, SettableStatus } from 'rollcall-client';
import { RollcallProvider, useConnection, useFriends, useMyStatus, usePresence, useRoom } from 'rollcall-client/react';

// A real app gets the user from its login session. This one reads the name from the URL: `?alice`.
const me = decodeURIComponent(location.search.slice(1)) || (prompt('Your name') ?? 'nobody');

async function getToken() {
  const response = await fetch('/token', { method: 'POST', body: me });
  if (!response.ok) throw new Error(await response.text());
  return response.text();
}

function App() {
  return (
    <RollcallProvider getToken={getToken}>
      <aside>
        <Me />
        <Friends />
      </aside>
      <main>
        <Connection />
        <Messages />
      </main>
    </RollcallProvider>
  );
}

function Me() {
  const [mine, setStatus] = useMyStatus();
  function save(form: HTMLFormElement | null) {
    if (!form) return;
    const fields = new FormData(form);
    void setStatus(fields.get('status') as SettableStatus, { text: fields.get('text') as string });
  }
  return (
    <form
      id="me"
      onSubmit={(event) => {
        event.preventDefault();
        save(event.currentTarget);
      }}
    >
      <strong>{me}</strong>
      <select
        name="status"
        aria-label="Your status"
        value={mine?.status ?? 'online'}
        onChange={(event) => save(event.target.form)}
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
        placeholder="What's up?"
        maxLength={60}
        defaultValue={mine?.text ?? ''}
      />
    </form>
  );
}

/** Re-renders only when a friend is added or removed. A presence change re-renders only that friend. */
function Friends() {
  const users = useFriends((friends) => friends.map(({ user }) => user));
  return (
    <ul id="friends" aria-label="Friends">
      {users.map((user) => (
        <Friend key={user} user={user} />
      ))}
    </ul>
  );
}

function Friend({ user }: { user: string }) {
  const friend = usePresence(user);
  return (
    <li className={`dot ${friend?.status ?? ''}`}>
      {user}
      <small>{friend && detail(friend)}</small>
    </li>
  );
}

function detail({ status, text, lastSeen }: Presence): string {
  if (status !== 'offline') return text ?? status;
  return lastSeen ? `last seen ${new Date(lastSeen).toLocaleString()}` : status;
}

function Connection() {
  const state = useConnection();
  return state !== 'connected' && <p id="connection">{state} …</p>;
}

interface Message {
  from: string;
  text: string;
}

function Messages() {
  const [messages, setMessages] = useState<Message[]>([]);
  const [isTyping, setTyping] = useState(false);
  const room = useRoom('chat', { typing: false });
  const typing = new Set(room.members.filter(({ user, state }) => user !== me && state.typing).map(({ user }) => user));
  const { set } = room;
  useEffect(() => set({ typing: isTyping }), [set, isTyping]);
  useEffect(() => {
    const source = new EventSource('/messages');
    source.onmessage = ({ data }: { data: string }) => setMessages((all) => [...all, JSON.parse(data) as Message]);
    return () => source.close();
  }, []);

  function send(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    const text = new FormData(event.currentTarget).get('text');
    void fetch('/messages', { method: 'POST', body: JSON.stringify({ from: me, text }) });
    event.currentTarget.reset();
    setTyping(false);
  }

  return (
    <>
      <ol id="messages" aria-live="polite">
        {messages.map(({ from, text }, index) => (
          <li key={index} className={from === me ? 'mine' : ''}>
            <b>{from}</b>
            {text}
          </li>
        ))}
      </ol>
      <p id="typing" role="status">
        {typing.size > 0 && `${[...typing].join(', ')} is typing …`}
      </p>
      <form id="write" onSubmit={send}>
        <input
          name="text"
          aria-label="Message"
          placeholder="Write a message"
          autoComplete="off"
          required
          onChange={(event) => setTyping(event.target.value !== '')}
        />
        <button>Send</button>
      </form>
    </>
  );
}

createRoot(document.body).render(
  <StrictMode>
    <App />
  </StrictMode>,
);
