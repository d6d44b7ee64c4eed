// @module-tag slow
/** An idle device's traffic depends on the parameters, and not on the size of its fleet. */
import { expect, test } from 'vitest';
import { currentKeysFact } from '../../../actors/facts.ts';
import type { AnyDefinition } from '../../../runtime/core/definition/define.ts';
import { parseScenario, runScenario, SimulatedCluster, type SimulationOptions } from '../../../simulation/index.ts';
import { idleDevicesAreCheap } from '../../../simulation/invariants/traffic.ts';
import { startSimulatedCluster } from '../../support/cluster/tokens.ts';

const idleBytes = async (options: Partial<SimulationOptions>): Promise<number> => {
  const { clock, network } = await startSimulatedCluster({ preset: 'field', ...options }, 45_000);
  const bytesBefore = network.bytesOf('device-1');
  await clock.advance(90_000);
  return network.bytesOf('device-1') - bytesBefore;
};

test('a device costs the same in a larger fleet, and less with longer epochs', async () => {
  const alone = await idleBytes({ devices: 1 });
  expect((await idleBytes({ devices: 20 })) / alone).toBeCloseTo(1, 1);
  expect(await idleBytes({ parameters: { epochDurationMs: 3_600_000 } })).toBeLessThan(0.75 * alone);
});

test("the invariant holds, and detects devices that subscribe to each other's heartbeats", async () => {
  const scenario = parseScenario({ preset: 'lab', devices: 20, durationMs: 40_000 });
  const watched = [idleDevicesAreCheap];
  const replace = (definition: AnyDefinition): AnyDefinition =>
    definition.name === 'presence'
      ? { ...definition, receives: (world) => ({ 'presence.here': () => undefined, ...definition.receives?.(world) }) }
      : definition;
  expect((await runScenario(scenario, { watched })).violations).toEqual([]);
  expect((await runScenario(scenario, { watched, replace })).violations[0]?.promise).toBe(idleDevicesAreCheap.promise);
});

test('a device on a 9.6 kbit/s link gets keys, and does not repeat a request that is merely slow', async () => {
  const cluster = await SimulatedCluster.create({ seed: 1, preset: 'field', validators: 3, devices: 20 });
  cluster.network.throttle('device-1', 9.6);
  cluster.startAll();
  await cluster.clock.advance(50_000);
  expect(cluster.facts('device-1').get(currentKeysFact)?.epoch).toBe(1);
  let requests = 0;
  cluster.listen(({ subject }) => {
    if (subject.endsWith('device-1.epoch.get')) requests++;
  });
  await Promise.all([cluster.world('device-1').bus.ask('any', 'epoch.get', {}), cluster.clock.advance(5_000)]);
  expect(requests).toBe(1);
});
