// Installs the packed package in an empty project, and compiles the examples of the documentation there.
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';

const PAGES = [
  'README.md',
  '../../README.md',
  '../../docs/guides/web-app.md',
  '../../docs/reference/javascript-client.md',
  '../../docs/guides/workspaces.md',
];
const run = promisify(execFile);
let project: string;

beforeAll(async () => {
  project = await mkdtemp(join(tmpdir(), 'rollcall-app-'));
  await run('npm', ['pack', '--ignore-scripts', '--pack-destination', project]);
  const packed = (await readdir(project)).find((file) => file.endsWith('.tgz')) ?? '';
  await writeFile(join(project, 'package.json'), '{ "type": "module" }');
  await run('npm', ['install', '--offline', '--no-audit', '--no-fund', `./${packed}`], { cwd: project });
  for (const name of ['react', 'react-dom', '@types/react', '@types/react-dom', 'ws', '@types/ws', '@types/node']) {
    const link = join(project, 'node_modules', name);
    await mkdir(join(link, '..'), { recursive: true });
    await symlink(resolve('node_modules', name), link);
  }
});
afterAll(() => rm(project, { recursive: true, force: true }));

test('it can be imported, and brings its licences', async () => {
  const script = "import('rollcall-client').then((all) => console.log(Object.keys(all).join()))";
  const { stdout } = await run('node', ['--eval', script], { cwd: project });
  expect(stdout.trim()).toBe('Rollcall,RollcallError,connect,escapeGroup');
  const files = await readdir(join(project, 'node_modules/rollcall-client'));
  expect(files).toEqual(expect.arrayContaining(['LICENSE-APACHE', 'LICENSE-MIT', 'README.md']));
});

/** Runs the TypeScript compiler in a folder, and returns its errors. */
async function compile(folder: string, config: object): Promise<string> {
  await writeFile(join(folder, 'tsconfig.json'), JSON.stringify(config));
  const { stdout } = await run(resolve('node_modules/.bin/tsc'), ['--project', folder]).catch((error: unknown) => {
    return error as { stdout: string };
  });
  return stdout;
}

/** Runs Node.js without `require()` of ES modules, which Jest and Node.js before 20.19 lack. */
async function runCommonJs(...args: string[]): Promise<string> {
  const flags = process.features.require_module ? ['--no-experimental-require-module'] : [];
  return (await run('node', [...flags, ...args], { cwd: project })).stdout.trim();
}

test('require() loads both entry points', async () => {
  const script = "console.log(require('rollcall-client').connect.name, require('rollcall-client/react').useRoom.name)";
  expect(await runCommonJs('--input-type=commonjs', '--eval', script)).toBe('connect useRoom');
});

test.each([
  { module: 'commonjs', moduleResolution: 'node10', ignoreDeprecations: '6.0' },
  { module: 'node16', moduleResolution: 'node16' },
])('TypeScript with module $module compiles and runs both entry points as CommonJS', async (options) => {
  const folder = join(project, options.module);
  await mkdir(folder);
  await writeFile(join(folder, 'package.json'), '{ "type": "commonjs" }');
  const app = `
    import { Rollcall, type Room } from 'rollcall-client';
    import { useRoom } from 'rollcall-client/react';
    const room: Room = new Rollcall({ getToken: () => 'token' }).room('chat');
    console.log(room.id, useRoom.name);`;
  await writeFile(join(folder, 'app.ts'), app);
  expect(
    await compile(folder, {
      compilerOptions: { ...options, target: 'es2022', strict: true, skipDefaultLibCheck: true },
    }),
  ).toBe('');
  expect(await runCommonJs(join(folder, 'app.js'))).toBe('chat useRoom');
});

test('the code in the pages is right', async () => {
  let examples = 0;
  for (const page of PAGES) {
    for (const [, kind, code] of (await readFile(page, 'utf8')).matchAll(/^```(tsx?)\n(.*?)^```$/gms)) {
      await writeFile(join(project, `example${String(++examples)}.${kind ?? ''}`), code ?? '');
    }
  }
  expect(examples).toBeGreaterThan(1);
  const compilerOptions = {
    module: 'nodenext',
    target: 'es2022',
    jsx: 'react-jsx',
    strict: true,
    skipLibCheck: true,
    noEmit: true,
  };
  expect(await compile(project, { compilerOptions, include: ['*'] })).toBe('');
});
