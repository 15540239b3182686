// Tests the layout of the components in a real browser. CHROMIUM is the browser's path. Without it, the test is skipped.
import { build } from 'esbuild';
import { chromium } from 'playwright-core';
import { expect, onTestFinished, test } from 'vitest';

const executablePath = process.env.CHROMIUM ?? '';
const APP = `
  import { createRoot } from 'react-dom/client';
  import { RollcallProvider, useRoom } from './src/react.ts';
  import { TestServer } from './src/testing/index.ts';
  import { TypingIndicator } from './src/ui/index.ts';

  const server = new TestServer();
  server.setProfile('ben', { name: 'W'.repeat(60) });
  const ben = server.addMember('chat', 'ben');
  setInterval(() => ben.setTyping(true), 100);
  const Chat = () => <TypingIndicator room={useRoom('chat')} />;
  createRoot(document.querySelector('main')).render(<RollcallProvider {...server.options}><Chat /></RollcallProvider>);
`;

test.runIf(executablePath)('a typist with a long name does not widen the page', async () => {
  const { outputFiles } = await build({
    stdin: { contents: APP, loader: 'jsx', resolveDir: '.' },
    jsx: 'automatic',
    bundle: true,
    write: false,
  });
  const browser = await chromium.launch({ executablePath, args: ['--no-sandbox'] });
  onTestFinished(() => browser.close());
  const page = await browser.newPage({ viewport: { width: 390, height: 844 } });
  await page.setContent('<!doctype html><body style="margin: 0"><main></main></body>');
  await page.addScriptTag({ content: outputFiles[0]?.text ?? '' });
  const text = page.getByText('W is typing');
  for (const display of ['block', 'flex', 'grid']) {
    await page.evaluate((value) => (document.body.style.display = value), display);
    expect(await text.boundingBox(), display).toMatchObject({ width: 390, height: 24 });
  }
});
