import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TARBALL } from './package.js';

/** Whether the package was built after the last change of its sources. A deletion changes the time of its directory. */
function isCurrent(): boolean {
  if (!existsSync(TARBALL) || !existsSync('dist/cjs/package.json')) return false;
  const newer = 'find src elements react server testing *.json *.md ../../LICENSE-* -newer "$0"';
  return execFileSync('sh', ['-c', newer, TARBALL]).length === 0;
}

/** Builds and packs the package. */
export default function build(): void {
  if (isCurrent()) return;
  execFileSync('npm', ['run', '--silent', 'prepack'], { stdio: 'inherit' });
  // npm reads all of node_modules before it packs, so it gets a copy without them.
  const copy = mkdtempSync(join(tmpdir(), 'rollcall-package-'));
  try {
    cpSync('.', copy, { recursive: true, filter: (path) => path !== 'node_modules' });
    const name = execFileSync('npm', ['pack', '--loglevel=error', '--ignore-scripts'], { cwd: copy, encoding: 'utf8' });
    cpSync(join(copy, name.trim()), TARBALL);
  } finally {
    rmSync(copy, { recursive: true });
  }
}
