/** Tests that the recovery invariant distinguishes a series of lost messages from a node that does not recover. */
// @module-tag slow
import { expect, test } from 'vitest';
import { parseScenario, SimulatedCluster } from '../../../simulation/index.ts';
import { everyoneIsBack } from '../../../simulation/invariants/leaders.ts';
import { settleMs, Watch } from '../../../simulation/watch.ts';

test.each([
  { loss: 0.01, holdoverMs: 30_000, expected: [] },
  { loss: 0.01, holdoverMs: 55_000, expected: ['device-1 is not synchronised'] },
  { loss: 0, holdoverMs: 30_000, expected: ['device-1 is not synchronised'] },
])(
  'a holdover of $holdoverMs ms at a packet loss of $loss reports $expected',
  async ({ loss, holdoverMs, expected }) => {
    const scenario = parseScenario({ seed: 1, preset: 'field', validators: 1, devices: 1, network: { loss } });
    const cluster = await SimulatedCluster.create(scenario);
    const monitor = new Watch(cluster, { watched: [everyoneIsBack] });
    monitor.startAll();
    await cluster.clock.advance(settleMs(cluster.parameters));
    expect(cluster.isSynchronized('device-1')).toBe(true);

    // This partition is not recorded as a fault, so the invariant sees only that messages are lost.
    cluster.network.partition(['validator-1'], ['device-1']);
    await cluster.clock.advance(cluster.parameters.beaconTimeoutMs + holdoverMs);
    expect(cluster.isSynchronized('device-1')).toBe(false);

    monitor.end();
    expect(monitor.violations.map(({ node, what }) => `${node} ${what}`)).toEqual(expected);
  },
);
