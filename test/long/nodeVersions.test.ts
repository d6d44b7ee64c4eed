/**
 * Checks that a seed gives the same trace on another version of Node.js, which is installed with the benchmark
 * dependencies.
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { mainFile } from '../support/cli.ts';
import { otherNode } from '../support/runner/prerequisites.ts';
import { scaled } from './scale.ts';

const run = async (node: string, ...args: readonly string[]): Promise<string> =>
  (await promisify(execFile)(node, args, { maxBuffer: 2 ** 26 })).stdout;

/** Returns the seed and trace hash of each run. */
const hashes = async (node: string, args: readonly string[]): Promise<readonly string[]> =>
  [
    ...(await run(node, mainFile, 'sim', '--json', ...args)).matchAll(/"seed":(\d+).*?"traceHash":"([0-9a-f]{64})"/g),
  ].map(([, seed, hash]) => `${seed} ${hash}`);

test.each([
  ['random faults', ['--seed', '1', '--runs', `${scaled(6)}`], scaled(6)],
  ['random faults, lab', ['--seed', '1', '--runs', `${scaled(1)}`, '--preset', 'lab'], scaled(1)],
  ['storm', ['--seed', '1', '--scenario', 'storm', '--hours', '1'], 1],
])('two versions of Node give the same traces: %s', { tags: 'other-node' }, async (_, args, runs) => {
  expect(await run(otherNode, '--version')).not.toBe(`${process.version}\n`);
  const here = await hashes(process.execPath, args);
  expect(here).toHaveLength(runs);
  expect(await hashes(otherNode, args)).toEqual(here);
});
