/** Tests the health check of a radio against a real sampler. */
// @module-tag slow
import { expect, test } from 'vitest';
import { defineSampler } from '../../../actors/radio/sampler.ts';
import type { BusCore } from '../../../bus/core.ts';
import { runMonitors } from '../../../cluster/checks/monitor.ts';
import { RadioMonitor } from '../../../cluster/checks/radio.ts';
import { summarizeChecks } from '../../../cluster/status/health.ts';
import type { AnyDefinition } from '../../../index.ts';
import { anyDefinition } from '../../../runtime/core/definition/define.ts';
import { SimulatedOperator } from '../../../simulation/operator.ts';
import { startSimulatedCluster } from '../../support/cluster/tokens.ts';

const unplugged = defineSampler(() => Promise.reject(Object.assign(new Error('no such device'), { code: 'ENOENT' })));
const replace = (definition: AnyDefinition) => (definition.name === 'sampler' ? anyDefinition(unplugged) : definition);

test.each([
  ['sim:', 'ok'],
  ['sim:?snr=0', 'warning'],
  ['/dev/radio', 'failed'],
])('the radio %s is reported as %s, also while the sampler retries', async (source, status) => {
  const cluster = await startSimulatedCluster({ validators: 1, radio: () => source, replace }, 1);
  const world = cluster.world('device-1');
  const bus = world.bus as BusCore;
  const monitor = new RadioMonitor({ world, system: cluster.system('device-1'), askOwnNode: bus.askOwnNode.bind(bus) });
  const { checks } = runMonitors([monitor], world.clock);
  expect(checks()).toMatchObject([{ status: 'unknown' }]);
  await cluster.clock.advance(22_000);
  for (let probes = 0; probes < 5; probes++) {
    expect(summarizeChecks(checks())).toEqual([{ name: 'radios', status }]);
    await cluster.clock.advance(2_000);
  }
});

test('a validator reports no radio failure while the cluster has no device', async () => {
  const cluster = await startSimulatedCluster({ validators: 1, radio: () => 'sim:' }, 1);
  const world = cluster.world('validator-1');
  const bus = world.bus as BusCore;
  const node = { world, system: cluster.system('validator-1'), askOwnNode: bus.askOwnNode.bind(bus) };
  const { checks } = runMonitors([new RadioMonitor(node)], world.clock);
  await cluster.clock.advance(10_000);
  new SimulatedOperator(cluster).removeMember('device-1');
  for (let probes = 0; probes < 20; probes++) {
    await cluster.clock.advance(2_000);
    expect(summarizeChecks(checks())).toEqual([{ name: 'radios', status: 'ok' }]);
  }
});

test('a simulated radio is reported as measuring only while a device is connected', async () => {
  const cluster = await startSimulatedCluster({ validators: 1, radio: () => 'sim:' }, 1);
  const world = cluster.world('validator-1');
  const bus = world.bus as BusCore;
  const node = { world, system: cluster.system('validator-1'), askOwnNode: bus.askOwnNode.bind(bus) };
  const { checks } = runMonitors([new RadioMonitor(node)], world.clock);
  await cluster.clock.advance(22_000);
  expect(checks()).toMatchObject([{ detail: 'measuring the channel' }]);
  cluster.crash('device-1');
  await cluster.clock.advance(60_000);
  expect(checks()).toMatchObject([{ detail: 'no device is connected, so there is no channel to measure' }]);
});
