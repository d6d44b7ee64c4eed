/** Runs an independent Python implementation that derives the test vectors from docs/wire.md alone. */
// @module-tag slow
// @module-tag python
// @module-tag openssl
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { temporaryDirectory } from '../support/temporary.ts';

const program = fileURLToPath(new URL('../independent/wire.py', import.meta.url));
const vectors = fileURLToPath(new URL('../../docs/vectors.json', import.meta.url));

/** `-B` stops Python from writing bytecode next to the source. */
const run = (...args: readonly string[]) => spawnSync('python3', ['-B', ...args], { encoding: 'utf8' });

const derive = (file: string) => {
  const { status, stdout, stderr } = run(program, file);
  return { status, stderr, lines: stdout.trim().split('\n') };
};

test('the independent implementation reproduces every vector', () => {
  const { status, stderr, lines } = derive(vectors);
  expect({ status, stderr, differences: lines.slice(0, -1) }).toEqual({ status: 0, stderr: '', differences: [] });
  const { derived } = JSON.parse(lines.at(-1) ?? '') as { derived: object };
  expect(Object.keys(derived)).toEqual(
    expect.arrayContaining([
      'pseudonym',
      'select_subcarriers',
      'digest',
      'beacon',
      'gossip',
      'mat',
      'mat_proof',
      'sealed_share',
    ]),
  );
});

test('the independent implementation detects a wrong vector', () => {
  const wrong = join(temporaryDirectory(), 'vectors.json');
  writeFileSync(
    wrong,
    readFileSync(vectors, 'utf8').replace('"pseudonym": "769abe7c7e13082cf3bd9575"', '"pseudonym": "00"'),
  );
  const { status, lines } = derive(wrong);
  expect({ status, first: lines[0] }).toEqual({
    status: 1,
    first: 'pseudonym.pseudonym: the file says 00, derived 769abe7c7e13082cf3bd9575',
  });
});
