/** Checks what `npm ci` leaves in `dist/`, which is also what a git installation or a tarball contains. */
// @module-tag slow
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { expect, test } from 'vitest';
import { root } from '../support/repository.ts';

const read = (path: string): string => readFileSync(join(root, path), 'utf8');

/** Lists the packages and built-in modules that an entry can load. */
const externalImportsOf = async (entry: string): Promise<readonly string[]> => {
  const { metafile } = await build({
    entryPoints: [join(root, entry)],
    bundle: true,
    write: false,
    metafile: true,
    format: 'esm',
    packages: 'external',
  });
  const imports = Object.values(metafile.inputs).flatMap((input) => input.imports);
  return imports.filter(({ external }) => external).map(({ path }) => path);
};

test('every export has type declarations', () => {
  const entries = Object.values<{ types?: string }>(JSON.parse(read('package.json')).exports);
  const declarations = entries.flatMap(({ types }) => types ?? []);
  expect(declarations).toContain('./dist/index.d.ts');
  expect(declarations.filter((path) => !existsSync(join(root, path)))).toEqual([]);
});

test('the NATS client is compiled in, with its licences', async () => {
  expect((await externalImportsOf('dist/index.js')).filter((name) => /nats|tweetnacl/.test(name))).toEqual([]);
  for (const name of ['transport-node', 'nats-core', 'jetstream', 'nkeys', 'nuid'])
    expect(read('dist/LICENSES.txt')).toMatch(new RegExp(`@nats-io/${name} \\S+\\s+Apache License`));
});

test('the browser client loads no Node.js module through a shared chunk', async () => {
  const imports = await externalImportsOf('dist/client/remote/index.js');
  expect(imports.filter((name) => name.startsWith('node:'))).toEqual([]);
});
