import { build } from 'esbuild';
import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';

const CORE = "export { connect, Rollcall, RollcallError, escapeGroup } from './src/index.ts';";
const HOOKS = `export { RollcallProvider, useRollcall, useFriends, usePresence, useProfile, useSessionMeta, useMyStatus, useRoom,
  useGroup, useConnection } from './src/react.ts';`;
const EVERYTHING = "export * from './src/index.ts'; export * from './src/react.ts'; export * from './src/ui/index.ts';";

// The limits are the current sizes, rounded up, so that growth is a decision.
test.each([
  { name: 'the core', contents: CORE, maxBytes: 21_000 },
  { name: 'the core with hooks', contents: HOOKS, maxBytes: 22_500 },
  { name: 'everything', contents: EVERYTHING, maxBytes: 38_000 },
])('$name is small in an app that is built for production', async ({ name, contents, maxBytes }) => {
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: '.' },
    external: ['react'],
    bundle: true,
    minify: true,
    format: 'esm',
    write: false,
  });
  const code = outputFiles[0]?.text ?? '';
  const bytes = gzipSync(code, { level: 9 }).length;
  console.log(`${name}: ${String(bytes)} bytes gzipped, with all that it imports but React`);
  // Only apps that import the typing helper or the components contain them.
  for (const marker of ['typing_seq', '--rollcall-']) expect(code.includes(marker)).toBe(contents === EVERYTHING);
  expect(bytes).toBeGreaterThan(1_000);
  expect(bytes).toBeLessThanOrEqual(maxBytes);
});
