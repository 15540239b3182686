// Steps that the scenarios for gateways share.
import type { Context } from '../src/scenario.js';
import { until } from '../src/wait.js';
import { createSdk, type View } from './steps.js';

export const VALUES = { activity: 'idle', meta: { game: 'go' } };

export const streamView = (t: Context) => t.call<View>('stream_view', { user: t.alice });
export const values = async (t: Context) =>
  (await t.cluster.sessions(t.alice)).map(({ activity, meta }) => ({ activity, meta }));
export const streamId = (t: Context) => (t.proxy.link.sentOf('open')[0]?.streams as [{ stream: number }])[0].stream;

/** Connects the gateway, with a stream for alice, whose friend bob is online. */
export async function open(t: Context, lifetimeS?: number): Promise<void> {
  await Promise.all([t.cluster.befriend(t.alice, t.bob), t.cluster.bringOnline(t.bob)]);
  await createSdk(t, lifetimeS);
  await t.call('gateway');
  await t.call('stream_open', { user: t.alice, rooms: ['*'] });
  await until(async () => (await streamView(t)).presences[t.bob]?.status, 'online');
}

export async function synced(t: Context): Promise<void> {
  await until(() => {
    const request = t.proxy.link.sentOf('synced').at(-1);
    return t.proxy.link.received.some(({ type, id }) => type === 'ok' && id === request?.id);
  });
}
