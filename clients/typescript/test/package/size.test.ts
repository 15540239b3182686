import { build } from 'esbuild';
import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';

const CORE = "export { connect, Rollcall, RollcallError, escapeGroup } from './src/index.ts';";
const HOOKS = `export { RollcallProvider, useRollcall, useFriends, usePresence, useProfile, useSessionMeta, useMyStatus, useRoom,
  useGroup, useConnection } from './src/react.ts';`;
const EVERYTHING = "export * from './src/index.ts'; export * from './src/react.ts'; export * from './src/ui/index.ts';";

// The limits are the current sizes, rounded up, so that growth is a decision.
test.each([
  { name: 'the core', contents: CORE, maxBytes: 24_000 },
  { name: 'the core with hooks', contents: HOOKS, maxBytes: 25_500 },
  { name: 'everything', contents: EVERYTHING, maxBytes: 44_250 },
])('$name is small in an app that is built for production', async ({ name, contents, maxBytes }) => {
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: '.' },
    external: ['react'],
    bundle: true,
    minify: true,
    format: 'esm',
    splitting: true,
    outdir: 'split',
    write: false,
  });
  const translations = outputFiles.filter(({ path }) => /\/(de|fr|es|pt|ja|zh|ar)-\w+\.js$/.test(path));
  const code = outputFiles.flatMap((file) => (translations.includes(file) ? [] : file.text)).join('');
  expect([translations.length, code.includes('Abwesend')]).toEqual([contents === EVERYTHING ? 7 : 0, false]);
  const bytes = gzipSync(code, { level: 9 }).length;
  console.log(`${name}: ${String(bytes)} bytes gzipped, with all that it imports but React and the translations`);
  // Only apps that import the typing helper or the components contain them.
  for (const marker of ['typing_seq', '--rollcall-']) expect(code.includes(marker)).toBe(contents === EVERYTHING);
  expect(bytes).toBeGreaterThan(1_000);
  expect(bytes).toBeLessThanOrEqual(maxBytes);
});
