// Writes what a node serves as /rollcall.js and /rollcall/<language>.js to a directory. `npm run bundle` updates the committed copies.
import { build } from 'esbuild';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { minify } from 'terser';

const [directory] = process.argv.slice(2);
if (!directory) throw new Error('Usage: node scripts/bundle.js DIRECTORY');

const TRANSLATIONS = 'src/ui/translations';
const internalNames = readFileSync('scripts/internal-names.txt', 'utf8').replace(/#.*/g, '').trim().split(/\s+/);

/** @type {import('esbuild').Plugin} */
const servedTranslations = {
  name: 'served-translations',
  setup(bundler) {
    bundler.onResolve({ filter: /^\.\/translations\// }, ({ path, kind }) =>
      kind === 'dynamic-import' ? { path: `./rollcall/${basename(path)}`, external: true } : undefined,
    );
  },
};

/**
 * Names from a few common letters are longer than Terser's own, but compress better.
 * @param {number} index
 * @returns {string}
 */
function shortName(index) {
  const letters = 'tesnoriaculhdpgmbvf';
  const rest = Math.floor(index / letters.length);
  return letters.charAt(index % letters.length) + (rest ? shortName(rest - 1) : '');
}

/** @param {string} entry */
async function bundle(entry) {
  const { outputFiles } = await build({
    entryPoints: [entry],
    bundle: true,
    minify: true,
    format: 'esm',
    target: 'es2022',
    // Leaves out what only React Native needs.
    define: { 'globalThis.navigator.product': '"Gecko"' },
    // Otherwise the imports that order the entry point's modules would be dropped.
    ignoreAnnotations: true,
    plugins: [servedTranslations],
    write: false,
  });
  // After gzip, Terser saves another 3 %. It saves a little more if it shortens the names in a run of its own.
  const compressed = await minify(outputFiles[0]?.text ?? '', {
    module: true,
    ecma: 2022,
    compress: { passes: 3, lhs_constants: false, sequences: false },
    mangle: false,
  });
  const names = { nth_identifier: { get: shortName } };
  // With `builtins`, a listed name is shortened even if some browser API has it too.
  const properties = { ...names, regex: new RegExp(`^(${internalNames.join('|')})$`), builtins: true };
  const { code = '' } = await minify(compressed.code ?? '', {
    module: true,
    ecma: 2022,
    compress: false,
    mangle: { ...names, properties },
  });
  return `// @generated. Rollcall, MIT OR Apache-2.0.\n${code}\n`;
}

writeFileSync(join(directory, 'rollcall.js'), await bundle('scripts/bundle-entry.ts'));
for (const name of readdirSync(TRANSLATIONS))
  writeFileSync(join(directory, name.replace(/ts$/, 'js')), await bundle(join(TRANSLATIONS, name)));
