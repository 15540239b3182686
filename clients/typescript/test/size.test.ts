import { build } from 'esbuild';
import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';

/** The current sizes, rounded up, so that growth is a decision. */
const MAX_BYTES = { index: 12_500, react: 13_700 };

test.each(['index', 'react'] as const)('%s is small in an app that is built for production', async (entry) => {
  const { outputFiles } = await build({
    entryPoints: [`src/${entry}.ts`],
    external: ['react'],
    bundle: true,
    minify: true,
    format: 'esm',
    write: false,
  });
  const bytes = gzipSync(outputFiles[0]?.contents ?? '', { level: 9 }).length;
  console.log(`${entry}: ${String(bytes)} bytes gzipped, with all that it imports but React`);
  expect(bytes).toBeGreaterThan(1_000);
  expect(bytes).toBeLessThanOrEqual(MAX_BYTES[entry]);
});
