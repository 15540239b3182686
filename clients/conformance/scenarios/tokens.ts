// Token renewal and account switches in a user client.
import assert from 'node:assert/strict';
import { scenariosFor, type Context } from '../src/scenario.js';
import { until } from '../src/wait.js';
import { connect, renewsToken, resumesAfter, seesChange, SHORT_LIFETIME_S, shows } from './steps.js';

const scenario = scenariosFor('client');

scenario('renews its token on the open connection', async (t) => {
  await connect(t, { lifetimeS: SHORT_LIFETIME_S });
  await renewsToken(t);
  await seesChange(t);
});

scenario('fetches a new token after token_expired', async (t) => {
  await connect(t);
  const token = t.issue({ sub: t.alice, jti: 'second' });
  await resumesAfter(t, (link) => link.goodbye('token_expired'));
  assert.equal(t.proxy.attempts.at(-1)?.token, token);
});

scenario('fetches a new token after a 401', async (t) => {
  await connect(t);
  const revoked = t.proxy.attempts.at(-1)?.token;
  t.proxy.fault = ({ token }) => {
    if (token !== revoked) return undefined;
    t.issue({ sub: t.alice, jti: 'second' });
    return { status: 401, code: 'unauthenticated' };
  };
  await resumesAfter(t, (link) => link.goodbye());
});

async function endsWithoutMixingUsers(t: Context): Promise<void> {
  await shows(t, ({ state, error, presences }) => [state, error, presences], ['closed', 'user_changed', {}]);
  assert.equal((await t.cluster.presence(t.carol)).version, 0, 'the other user came online');
}

scenario('ends at an account switch during a renewal', async (t) => {
  await connect(t, { lifetimeS: SHORT_LIFETIME_S });
  t.issue({ sub: t.carol });
  await endsWithoutMixingUsers(t);
  await until(() => t.cluster.sessions(t.alice), []);
});

scenario('ends at an account switch during a reconnect', async (t) => {
  await connect(t);
  t.issue({ sub: t.carol });
  t.proxy.link.goodbye('token_expired');
  await endsWithoutMixingUsers(t);
});
