/** Tests a sampler that reads raw samples with the `field` preset, and therefore discards most of them. */
// @module-tag slow
import { expect, test } from 'vitest';
import { defineSampler } from '../../../actors/radio/sampler.ts';
import type { BusCore } from '../../../bus/core.ts';
import { runMonitors } from '../../../cluster/checks/monitor.ts';
import { RadioMonitor } from '../../../cluster/checks/radio.ts';
import type { Parameters } from '../../../protocol/parameters.ts';
import type { HardwareCapture, HardwareStatus } from '../../../protocol/radio/verbs.ts';
import { anyDefinition } from '../../../runtime/core/definition/define.ts';
import { SimulatedCluster } from '../../../simulation/index.ts';
import { settled } from '../../support/cluster/tokens.ts';
import { swapIq } from '../../support/hardware/byteStream.ts';
import { type Delivery, LiveRadio } from '../../support/hardware/liveRadio.ts';
import { receive } from '../../support/hardware/reception.ts';

const windowSpacingMs = 6_000;

const startDevice = async (delivery: Delivery = {}, parameters: Partial<Parameters> = {}) => {
  const radio = new LiveRadio(() => cluster.member('validator-1').mac, { blockMs: 100, ...delivery });
  const cluster: SimulatedCluster = await SimulatedCluster.create({
    seed: 1,
    preset: 'field',
    validators: 1,
    parameters,
    radio: (node) => (node === 'device-1' ? 'rx' : undefined),
    replace: (definition) => (definition.name === 'sampler' ? anyDefinition(defineSampler(radio.open)) : definition),
  });
  cluster.startAll();
  // This ends midway between two windows.
  await cluster.clock.advance(33_000);
  const status = () => settled<HardwareStatus>(cluster, cluster.ask('device-1', 'hardware.status'));
  const faultCount = () =>
    cluster
      .metrics('device-1')
      .filter(({ name }) => name === 'sampler_troubles_total')
      .reduce((sum, { value }) => sum + value, 0);
  return { cluster, radio, status, faultCount };
};

test('a twentieth of the samples is decoded, and the status still gives the rate of the pilots', async () => {
  const { cluster, faultCount, radio, status } = await startDevice();
  radio.decodedMs = 0;
  await cluster.clock.advance(30_000);
  expect(radio.decodedMs / 30_000).toBeLessThan(0.05);
  const { dropped, peers, rateHz, reason } = await status();
  expect([dropped, reason, faultCount()]).toEqual([0, null, 0]);
  expect(peers).toMatchObject([{ node: 'validator-1' }]);
  expect(Math.abs(rateHz - 50)).toBeLessThan(6);
});

test('an operator who listens between two windows gets every frame', async () => {
  const { cluster } = await startDevice({ blockMs: 20 });
  const reply = cluster.ask('device-1', 'hardware.capture', { durationMs: 1_000 });
  await cluster.clock.advance(1_100);
  expect(Math.abs(((await reply) as HardwareCapture).frames - 50)).toBeLessThanOrEqual(1);
});

test.each(['ci8', 'cf32_le'] as const)('%s samples lose at most one window after a stray byte', async (type) => {
  const { cluster, faultCount, radio, status } = await startDevice({ type });
  radio.strayBytes = 1;
  await cluster.clock.advance(2 * windowSpacingMs);
  expect(await status()).toMatchObject({ reason: null, peers: [{ node: 'validator-1' }] });
  // Whether a window is lost depends on the seed.
  expect(faultCount()).toBeLessThanOrEqual(1);
});

test('the search for another alignment stays cheap while no pilots arrive', async () => {
  const { cluster, radio, status } = await startDevice();
  radio.distort = () => receive({ pilots: 0 });
  radio.decodedMs = 0;
  await cluster.clock.advance(60_000);
  expect(radio.decodedMs / 60_000).toBeLessThan(0.07);
  expect(await status()).toMatchObject({ rateHz: 0, reason: expect.stringContaining('contain no preamble') });
});

test('a bad signal is named after one window, at any time until it is repaired', async () => {
  const { cluster, radio, status } = await startDevice();
  radio.distort = swapIq;
  await cluster.clock.advance(4_000);
  for (let probes = 0; probes < 8; probes++) {
    expect((await status()).sourceProblem).toMatch(/I and Q are swapped/);
    await cluster.clock.advance(1_000);
  }
  radio.distort = (iq) => iq;
  await cluster.clock.advance(windowSpacingMs);
  expect((await status()).sourceProblem).toBeNull();
});

test.each([0.5, 2])('a source that runs at %f times its configured rate is reported', async (speed) => {
  const { status } = await startDevice({ speed });
  expect((await status()).sourceProblem).toMatch(/samples arrive per second, but the configured rate is/);
});

test('a radio with too few frames is not taken for dead between the windows of a long epoch', async () => {
  const { cluster } = await startDevice({}, { epochDurationMs: 60_000, sampleCount: 20 });
  const world = cluster.world('device-1');
  const bus = world.bus as BusCore;
  const monitor = new RadioMonitor({ world, system: cluster.system('device-1'), askOwnNode: bus.askOwnNode.bind(bus) });
  const { checks } = runMonitors([monitor], world.clock);
  for (let probes = 0; probes < 30; probes++) {
    await cluster.clock.advance(1_000);
    expect(checks()[0]?.status).not.toBe('failed');
  }
});
