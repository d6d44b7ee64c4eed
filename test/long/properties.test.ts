/** Reruns property tests with more cases than the 200 that `npm test` uses. */
import { execFileSync } from 'node:child_process';
import { test } from 'vitest';
import { scaled } from './scale.ts';

const runs = scaled(1_000);
const files = [
  'test/hardware/iq/rtlTcp.test.ts',
  'test/hardware/iq/sigmf.test.ts',
  'test/protocol/membership/envelope.test.ts',
  'test/protocol/membership/multiaddr.test.ts',
  'test/protocol/radio/bch.test.ts',
  'test/runtime/supervisor/decide.test.ts',
  'test/runtime/supervisor/supervisor.properties.test.ts',
];

test.each(files)(`the properties in %s hold for ${runs} cases`, (file) => {
  const env = { ...process.env, RUNS: String(runs) };
  execFileSync('npx', ['vitest', 'run', '--project', 'unit', file], { env, stdio: 'inherit' });
});
