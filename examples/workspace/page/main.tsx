// The app's frame: sign-in, the workspace switcher and the list of channels.
import { StrictMode, useState, useSyncExternalStore, type ReactNode } from 'react';
import { createRoot } from 'react-dom/client';
import { RollcallProvider, useConnection, useGroup } from 'rollcall-client/react';
import { Channel } from './channel.js';
import { CHANNELS } from './config.js';
import { Me } from './me.js';
import { Members } from './members.js';
import { QuietHours } from './quiet-hours.js';
import { getToken, signIn, useUser } from './session.js';

function App() {
  const user = useUser();
  if (!user) return <SignIn />;
  const { sub, groups } = user.profile;
  return (
    <RollcallProvider key={sub} url={URLS.rollcall} getToken={getToken}>
      <Layout me={sub} workspaces={groups as string[]} />
    </RollcallProvider>
  );
}

function SignIn() {
  const [hasFailed, setFailed] = useState(false);
  return (
    <Notice title="Workspace">
      <p>See who on your team is online, and who is typing.</p>
      <button onClick={() => void signIn().catch(() => setFailed(true))}>Sign in</button>
      {hasFailed && <p role="alert">The identity provider is unreachable. Try again later.</p>}
    </Notice>
  );
}

function Layout({ me, workspaces }: { me: string; workspaces: string[] }) {
  // The route is `#workspace/channel`.
  const route = useSyncExternalStore(onHashChange, () => location.hash.slice(1));
  const [workspace = workspaces[0], chosen] = route ? route.split('/') : [];
  const channel = CHANNELS.find((name) => name === chosen) ?? 'general';
  // The open drawer on a narrow screen.
  const [pane, setPane] = useState<'menu' | 'members'>();
  const toggle = (target: typeof pane) => ({
    'aria-expanded': pane === target,
    onClick: () => setPane(pane === target ? undefined : target),
  });
  return (
    <>
      <header id="bar" data-pane={pane}>
        <button {...toggle('menu')}>Menu</button>
        <h1>{workspace}</h1>
        <button {...toggle('members')}>Members</button>
      </header>
      <nav id="workspaces" aria-label="Workspaces">
        {workspaces.map((id) => (
          <a key={id} href={`#${id}`} aria-label={id} aria-current={id === workspace}>
            {id[0]}
          </a>
        ))}
      </nav>
      <nav id="channels" aria-label="Channels">
        <h1>{workspace}</h1>
        {workspace &&
          CHANNELS.map((name) => (
            <a
              key={name}
              href={`#${workspace}/${name}`}
              aria-current={name === channel}
              onClick={() => setPane(undefined)}
            >
              {name}
            </a>
          ))}
        <Me user={me} />
        <QuietHours />
      </nav>
      {workspace ? (
        <Workspace key={workspace} id={workspace} channel={channel} />
      ) : (
        <Notice title="You are in no workspace" />
      )}
      <ConnectionBanner />
    </>
  );
}

function Workspace({ id, channel }: { id: string; channel: string }) {
  const { status, error } = useGroup(id, ({ status, error }) => ({ status, error }));
  if (status === 'loading') return <Notice title="Loading…" />;
  if (status === 'removed') return <Notice title={`You were removed from ${id}`} />;
  if (status === 'rejected') {
    return <Notice title={error?.code === 'forbidden' ? `You are not a member of ${id}` : String(error?.message)} />;
  }
  return (
    <>
      <Channel key={channel} workspace={id} name={channel} />
      <Members workspace={id} />
    </>
  );
}

function ConnectionBanner() {
  const state = useConnection();
  const text = { connecting: 'Connecting to Rollcall…', reconnecting: 'Reconnecting…', disconnected: 'Disconnected' };
  return (
    state !== 'connected' && (
      <p id="connection" role="status">
        {text[state]}
      </p>
    )
  );
}

function Notice({ title, children }: { title: string; children?: ReactNode }) {
  return (
    <main className="notice">
      <h2>{title}</h2>
      {children}
    </main>
  );
}

function onHashChange(changed: () => void): () => void {
  addEventListener('hashchange', changed);
  return () => removeEventListener('hashchange', changed);
}

createRoot(document.body).render(
  <StrictMode>
    <App />
  </StrictMode>,
);
