// Compiles the Vue and Svelte components of the web guide, and runs them against a real server.
import { readFile } from 'node:fs/promises';
import { build, type Plugin } from 'esbuild';
import { Window } from 'happy-dom';
import { compile } from 'svelte/compiler';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { compileScript, parse } from 'vue/compiler-sfc';
import WebSocket from 'ws';
import { Server, someone } from '../support/server.js';

const guide = await readFile('../../docs/guides/web-app.md', 'utf8');
const server = await Server.start({ ROLLCALL_CLUSTER__PARTITIONS: '4' });
afterAll(() => server.remove());

const until = (condition: () => unknown) => expect.poll(condition, { timeout: 30_000, interval: 20 });

const FRAMEWORKS = [
  {
    name: 'vue',
    toModule: (source: string) => compileScript(parse(source).descriptor, { id: 'app', inlineTemplate: true }).content,
    main: `import { createApp } from 'vue';
      const app = createApp(App);
      app.mount(document.body);
      window.unmount = () => app.unmount();`,
  },
  {
    name: 'svelte',
    toModule: (source: string) => compile(source, { runes: true, fragments: 'tree' }).js.code,
    main: `import { mount, unmount } from 'svelte';
      const app = mount(App, { target: document.body });
      window.unmount = () => unmount(app);`,
  },
];

/** Bundles a component and the code that mounts it. */
async function bundle(component: string, main: string): Promise<string> {
  const plugin: Plugin = {
    name: 'component',
    setup(build) {
      build.onResolve({ filter: /^App$/ }, ({ path }) => ({ path, namespace: 'guide' }));
      build.onLoad({ filter: /^/, namespace: 'guide' }, () => ({ contents: component, resolveDir: '.' }));
    },
  };
  const stdin = { contents: `import App from 'App'; ${main}`, resolveDir: '.' };
  const { outputFiles } = await build({ stdin, plugins: [plugin], bundle: true, minify: true, write: false });
  return outputFiles[0]?.text ?? '';
}

test.each(FRAMEWORKS)('the $name recipe works from mount to unmount', async ({ name, toModule, main }) => {
  const [alice, bob] = [someone('alice'), someone('bob')];
  await server.befriend(alice, bob);
  const source = guide.split(`\`\`\`${name}\n`)[1]?.split('```')[0] ?? '';
  const window = new Window({ url: server.url });
  onTestFinished(() => window.happyDOM.close());
  const sockets: WebSocket[] = [];
  Object.assign(window, {
    fetch: () => Promise.resolve(new Response(server.token(alice))),
    WebSocket: class extends WebSocket {
      constructor(url: string, protocols: string[]) {
        super(url, protocols);
        sockets.push(this);
      }
    },
  });
  // Shortens the random wait before a reconnect.
  window.eval('Math.random = () => 0.05');
  window.eval(await bundle(toModule(source.replace('http://127.0.0.1:7700', server.url)), main));
  const { document } = window;

  await until(() => document.body.textContent).toContain(`${bob}: offline`);
  await server.call('POST', `/v1/users/${bob}/sessions`);
  await until(() => document.body.textContent).toContain(`${bob}: online`);
  document.querySelector('button')?.click();
  await until(() => document.querySelector('button')?.textContent).toBe('dnd');

  // The message is shown only briefly, so every state of the page is recorded.
  const shown: string[] = [];
  const observer = new window.MutationObserver(() => shown.push(document.body.textContent));
  observer.observe(document.body, { childList: true, subtree: true });
  sockets.at(-1)?.terminate();
  await until(() => shown.join()).toContain('Reconnecting');
  await until(() => document.body.textContent).not.toContain('Reconnecting');

  window.eval('unmount()');
  await until(() => server.call('GET', `/v1/users/${alice}/presence`)).toMatchObject({ status: 'offline' });
});
