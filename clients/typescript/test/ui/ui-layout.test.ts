// Tests the layout and the pictures of the components in a real browser. CHROMIUM is the browser's path. Without it, the test is skipped.
import { build } from 'esbuild';
import { chromium } from 'playwright-core';
import { expect, onTestFinished, test } from 'vitest';

const executablePath = process.env.CHROMIUM ?? '';
const APP = `
  import { createRoot } from 'react-dom/client';
  import { RollcallProvider, useRoom } from './src/react.ts';
  import { TestServer } from './src/testing/index.ts';
  import { Avatar, TypingIndicator } from './src/ui/index.ts';

  const server = new TestServer();
  server.setProfile('ben', { name: 'W'.repeat(60) });
  server.setProfile('cy', { meta: { picture: 'https://pictures.test/cy' } });
  const ben = server.addMember('chat', 'ben');
  setInterval(() => ben.setTyping(true), 100);
  const Chat = () => document.title === 'avatar' ? <Avatar user="cy" /> : <TypingIndicator room={useRoom('chat')} />;
  createRoot(document.querySelector('main')).render(<RollcallProvider {...server.options}><Chat /></RollcallProvider>);
`;

async function open(title: string) {
  const { outputFiles } = await build({
    stdin: { contents: APP, loader: 'jsx', resolveDir: '.' },
    jsx: 'automatic',
    bundle: true,
    write: false,
  });
  const browser = await chromium.launch({ executablePath, args: ['--no-sandbox'] });
  onTestFinished(() => browser.close());
  const page = await browser.newPage({ viewport: { width: 390, height: 844 } });
  await page.route('**', (route) => route.abort('internetdisconnected'));
  await page.setContent(`<!doctype html><title>${title}</title><body style="margin: 0"><main></main></body>`);
  const failure = new Promise((resolve) => page.once('requestfailed', resolve));
  await page.addScriptTag({ content: outputFiles[0]?.text ?? '' });
  return { page, failure };
}

test.runIf(executablePath)('a typist with a long name does not widen the page', async () => {
  const { page } = await open('typing');
  const text = page.getByText('W is typing');
  for (const display of ['block', 'flex', 'grid']) {
    await page.evaluate((value) => (document.body.style.display = value), display);
    expect(await text.boundingBox(), display).toMatchObject({ width: 390, height: 24 });
  }
});

test.runIf(executablePath)('a picture that failed offline appears when the network returns', async () => {
  const { page, failure } = await open('avatar');
  await failure;
  await page.getByText('C').waitFor();
  await page.context().setOffline(true);
  const body = '<svg xmlns="http://www.w3.org/2000/svg" />';
  await page.route('**', (route) => route.fulfill({ contentType: 'image/svg+xml', body }));
  await page.context().setOffline(false);
  await page.locator('img').waitFor();
  expect(await page.textContent('main')).toBe('');
});
