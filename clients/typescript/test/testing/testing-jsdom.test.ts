// Runs the built package under `global-jsdom`, which mixes the globals of jsdom with those of Node.js.
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { beforeAll, expect, test } from 'vitest';

const APP = `
  import { act, cleanup, configure, render, screen } from '@testing-library/react';
  import { createElement as h } from 'react';
  import { RollcallProvider } from 'rollcall-client/react';
  import { LastSeen, UserName } from 'rollcall-client/react/ui';
  import { TestServer } from 'rollcall-client/testing';

  console.log('loaded');
  configure({ asyncUtilTimeout: 30_000 });
  const server = new TestServer({ graceMs: 3_600_000 });
  server.addFriend('ben');
  server.setProfile('ben', { name: 'Ben' });
  const tab = await server.connect({ idleAfter: 3_600_000 });
  await tab.setStatus('dnd', { expiresIn: 3_600 });
  render(h(RollcallProvider, server.options, h(UserName, { user: 'ben' }), ': ', h(LastSeen, { user: 'ben' })));
  await screen.findByText('Ben');
  act(() => server.dropConnection());
  server.setPresence('ben', { status: 'offline' });
  act(() => server.restoreConnection());
  await screen.findByText(/Last seen/);
  console.log(document.body.textContent);
  tab.close();
  cleanup();

  // The provider closes its client in a timer, which fires before this one.
  await new Promise((resolve) => setTimeout(() => setImmediate(resolve)));
  console.log('timers: ' + process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length);
  process.once('beforeExit', () => console.log('the event loop is empty'));
`;

/** Loading jsdom and React is nine tenths of the CPU time. It cannot hang on a timer, so it does not count against the test. */
const LOAD_MAX_MS = 600_000;

let lines: AsyncIterator<string, undefined>;
const nextLine = async () => (await lines.next()).value;

beforeAll(async () => {
  const args = ['--import=global-jsdom/register', '--input-type=module', '--eval', APP];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'], timeout: LOAD_MAX_MS });
  lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  expect(await nextLine()).toBe('loaded');
  return () => child.kill('SIGKILL');
}, LOAD_MAX_MS);

test('an app runs on the test server, and leaves nothing that keeps the process alive', async () => {
  expect(await nextLine()).toBe('Ben: Last seen just now');
  expect(await nextLine()).toBe('timers: 0');
  expect(await nextLine()).toBe('the event loop is empty');
});
