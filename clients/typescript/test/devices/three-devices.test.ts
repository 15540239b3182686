// A random walk of one user on three devices, against a real node.
// WALK_STEPS sets its length, and WALK_SEED selects another one. WALK_SOURCES is the `src` directory of another client.
import { expect, onTestFinished, test } from 'vitest';
import { Server } from '../support/server.js';
import { buildApp } from './device.js';
import { Walk } from './walk.js';

const { WALK_STEPS = '300', WALK_SEED = '1', WALK_SOURCES = 'src' } = process.env;
const STEPS = Number(WALK_STEPS);
const TRACE_LINES = 25;

test(
  'what the user chose is what others see',
  async () => {
    // Sessions end only when the walk says so.
    const server = await Server.start({ ROLLCALL_PRESENCE__GRACE_MS: '600000' });
    onTestFinished(() => server.remove());
    const walk = new Walk(server, await buildApp(WALK_SOURCES), WALK_SEED);
    await walk.run(STEPS).catch((error: unknown) => {
      console.error(
        `WALK_SEED=${WALK_SEED}, step ${String(walk.trace.length)}:\n${walk.trace.slice(-TRACE_LINES).join('\n')}`,
      );
      throw error;
    });
    expect(walk.trace.length).toBeGreaterThan(0);
  },
  90_000 + STEPS * 500,
);
