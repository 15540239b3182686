import { defineConfig } from 'vitest/config';

export default defineConfig({
  test: {
    // Several test files use the built package, so it is built once before them.
    globalSetup: 'test/support/build.ts',
    // Files share a process: starting one per file takes longer than the tests, especially on a busy machine.
    isolate: false,
    maxWorkers: 1,
    // A slow machine must not fail a test.
    testTimeout: 90_000,
    hookTimeout: 90_000,
  },
});
