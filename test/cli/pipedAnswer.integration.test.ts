/** Tests how long a confirmation waits for its answer in real shell pipelines. */
// @module-tag slow
// @module-tag procfs
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../support/temporary.ts';

const mainFile = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url));
const singleServerCluster = fileURLToPath(new URL('../vectors/cluster-0.1.0', import.meta.url));

it.each([
  ['waits for a late no from a command that is piped into it', 'cat | "$@"', 1],
  ['proceeds if the silent pipe belongs to the enclosing script', 'cat | { "$@"; exit $?; }', 0],
])('a confirmation %s', async (_, script, expectedCode) => {
  const dir = join(temporaryDirectory(), 'lab');
  cpSync(singleServerCluster, dir, { recursive: true });
  const shell = spawn('sh', ['-c', script, 'sh', process.execPath, mainFile, 'upgrade', '--own-servers', '--dir', dir]);
  const exit = once(shell, 'exit');
  // The first output is either the notice that the command is waiting, or its result.
  const [text] = await Promise.race([once(shell.stderr, 'data'), once(shell.stdout, 'data')]);
  shell.stdin.end('n\n');
  expect(String(text)).toContain(expectedCode === 0 ? 'The files are ready' : 'for y or n');
  expect(await exit).toEqual([expectedCode, null]);
});
