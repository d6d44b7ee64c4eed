/** Tests that the key agreement invariant detects an injected bug. */
// @module-tag slow
import { expect, test } from 'vitest';
import { keyring } from '../../../actors/identity/keyring.ts';
import { SimulatedCluster } from '../../../simulation/index.ts';
import { keysAgree } from '../../../simulation/invariants/keys.ts';
import { Watch } from '../../../simulation/watch.ts';

const start = async (source?: string) => {
  const cluster = await SimulatedCluster.create({ seed: 1, preset: 'field', radio: () => source });
  const watch = new Watch(cluster, { watched: [keysAgree] });
  watch.startAll();
  return { cluster, watch };
};

test.each([undefined, 'sim:'])('a correct cluster with the radio %s passes', async (source) => {
  const { cluster, watch } = await start(source);
  await cluster.clock.advance(91_000);
  expect(watch.violations).toEqual([]);
});

test('a leader that forgets which keys are in use is reported', async () => {
  const { cluster, watch } = await start();
  await cluster.clock.advance(74_000);
  const epochKeys = keyring.of(cluster.world('validator-2')).keysForEpoch(2);
  epochKeys.erase();
  epochKeys.markInUse = () => undefined;
  await cluster.clock.advance(2_000);
  expect(watch.violations).toMatchObject([{ what: 'a repeated request returned different keys' }]);
});
