import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import * as client from '../../src/index.js';

const committed = readFileSync('../../api/assets/client/rollcall.js');

test('the committed bundle is current', () => {
  expect(execFileSync('sh', ['scripts/bundle']).equals(committed), 'Run `npm run bundle`').toBe(true);
});

test('the bundle is small', () => {
  expect(gzipSync(committed).length).toBeLessThanOrEqual(45_000);
});

test('the bundle exports the client, and loads without a DOM', () => {
  const input = `console.log(Object.keys(await import('data:text/javascript;base64,${committed.toString('base64')}')).join())`;
  const names = execFileSync('node', ['--input-type=module'], { input, encoding: 'utf8' });
  expect(names.trim()).toBe(Object.keys(client).sort().join());
});
