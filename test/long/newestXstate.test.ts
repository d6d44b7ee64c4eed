/**
 * Runs the tests that depend on XState internals against the newest version that package.json allows, which any user
 * may install.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'vitest';
import { temporaryDirectory } from '../support/temporary.ts';

const files = [
  'test/cluster/webUi/machineSimulation.test.ts',
  'test/runtime/core/machine/engine.test.ts',
  'test/runtime/core/machine/xstatePrivate.test.ts',
  'test/runtime/core/state/durable.test.ts',
  'test/runtime/core/state/durable.restarts.test.ts',
  'test/runtime/core/machine/preview.test.ts',
  'test/runtime/supervisor/supervisor.test.ts',
];

test('with the newest XState that package.json allows, actors run, are saved and restored', () => {
  const folder = temporaryDirectory();
  const { peerDependencies: peers } = JSON.parse(readFileSync('package.json', 'utf8'));
  execFileSync('npm', ['install', '--prefix', folder, `xstate@${peers.xstate}`], { stdio: 'inherit' });
  const env = { ...process.env, XSTATE: join(folder, 'node_modules/xstate') };
  const run = ['vitest', 'run', '--project', 'unit', ...files];
  execFileSync('npx', run, { env, stdio: 'inherit' });
});
