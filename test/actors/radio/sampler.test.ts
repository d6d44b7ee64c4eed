/** The sampler on simulated nodes, with every radio fault injected at the device interface (docs/hardware.md). */
// @module-tag slow
import { describe, expect, test } from 'vitest';
import { channelMeasurementsFact } from '../../../actors/facts.ts';
import { defineSampler } from '../../../actors/radio/sampler.ts';
import { estimateChannel } from '../../../actors/radio/window.ts';
import { createChannel } from '../../../hardware/channel.ts';
import { toHex } from '../../../protocol/bytes.ts';
import type { Parameters } from '../../../protocol/parameters.ts';
import type { HardwareCapture, HardwareStatus } from '../../../protocol/radio/verbs.ts';
import type { Verb } from '../../../protocol/verbs.ts';
import type { NodeClock } from '../../../runtime/clock/virtualClock.ts';
import { anyDefinition } from '../../../runtime/core/definition/define.ts';
import { SimulatedCluster } from '../../../simulation/index.ts';
import { startSimulatedCluster } from '../../support/cluster/tokens.ts';
import { type Fault, TestRadio } from '../../support/hardware/radio.ts';

const epochMs = 5_000;
const settledMs = 2 * epochMs + 2_500;

const macOf = (cluster: SimulatedCluster, name: string): string => toHex(cluster.member(name).mac);

const ask = async <Reply>(cluster: SimulatedCluster, verb: Verb, payload = {}, waitMs = 50): Promise<Reply> => {
  const reply = cluster.ask('validator-2', verb, payload);
  await cluster.clock.advance(waitMs);
  return reply as Promise<Reply>;
};
const statusOf = (cluster: SimulatedCluster) => ask<HardwareStatus>(cluster, 'hardware.status');

// ── Simulated radios ────────────────────────────────────────────────────────

test('both ends of a link measure the same channel in the same window', async () => {
  const cluster = await startSimulatedCluster({ radio: () => 'sim:?seed=5&snr=40' }, settledMs);
  const device = cluster.facts('device-1').get(channelMeasurementsFact)?.[macOf(cluster, 'validator-2')];
  const validator = cluster.facts('validator-2').get(channelMeasurementsFact)?.[macOf(cluster, 'device-1')];
  expect(device).toMatchObject({ receivers: 1, transmitters: 2, snrDb: 40 });
  expect(validator).toMatchObject({ receivers: 2, transmitters: 1, epoch: device?.epoch, window: device?.window });
  expect(device?.frames).toHaveLength(cluster.parameters.sampleCount);
  // With one device antenna and two validator antennas, the values are in the same order at both ends.
  const [here, there] = [device?.frames[0] ?? [], validator?.frames[0] ?? []];
  const apart = Array.from(here, (value, place) => Math.abs(value - (there[place] ?? 0)));
  expect(apart).toHaveLength(104);
  expect(Math.max(...apart)).toBeLessThan(0.2);
});

test('a node without a configured radio has no sampler and does not serve the hardware methods', async () => {
  const cluster = await startSimulatedCluster({}, settledMs);
  expect(cluster.system('validator-2').has('validator-2/sampler')).toBe(false);
  const refusal = cluster.ask('validator-2', 'hardware.status').catch((error: { code: string }) => error.code);
  await cluster.clock.advance(5_000);
  expect(await refusal).toBe('UNKNOWN_VERB');
});

// ── Radios that fail ────────────────────────────────────────────────────────

const withRadio = async (parameters: Partial<Parameters> = {}) => {
  let radio: TestRadio | undefined;
  const open = () => (radio as TestRadio).open();
  const cluster = await SimulatedCluster.create({
    seed: 1,
    preset: 'lab',
    parameters,
    radio: (node) => (node === 'validator-2' ? 'test:' : undefined),
    replace: (definition) => (definition.name === 'sampler' ? anyDefinition(defineSampler(open)) : definition),
  });
  radio = new TestRadio(() => cluster.clockOf('validator-2') as NodeClock, macOf(cluster, 'device-1'));
  cluster.startAll();
  await cluster.clock.advance(settledMs);
  return { cluster, radio };
};

let sharedCluster: ReturnType<typeof withRadio> | undefined;
/** One cluster that is shared by all tests that repair its radio before they finish. */
const shared = () => {
  sharedCluster ??= withRadio();
  return sharedCluster;
};

const faultCount = (cluster: SimulatedCluster, trouble: string): number =>
  cluster.metrics('validator-2').find(({ labels }) => labels.trouble === trouble)?.value ?? 0;
const restartsOf = (cluster: SimulatedCluster): number =>
  cluster.system('validator-2').child('validator-2/sampler').incarnation - 1;

describe('a radio that', () => {
  test.each<readonly [string, Fault, string, RegExp]>([
    ['is unplugged', 'unplugged', 'deviceLost', /there is no such device/],
    [
      'receives nothing for three windows',
      'silent',
      'deviceLost',
      /no frames in 3 windows|no frames received from any node/,
    ],
    ['receives too few frames', 'rare', 'tooFewFrames', /frames from any one node; 6 are needed/],
    ['loses samples', 'gap', 'gap', /samples are missing within the window/],
    ['receives more noise than signal', 'noise', 'lowSnr', /the best SNR is 1\.0 dB, but at least 5 dB is required/],
    [
      'has an antenna that fell off',
      'deadAntenna',
      'antennaLost',
      /receive chain 1 is 30 dB weaker than the strongest/,
    ],
    ['has lost a receive chain', 'oneAntennaLess', 'antennaLost', /found 1 receive chains, expected 2/],
  ])('%s is reported with the reason, and measures again once it is repaired', async (_, fault, trouble, reason) => {
    const { cluster, radio } = await shared();
    const before = faultCount(cluster, trouble);
    expect(await statusOf(cluster)).toMatchObject({ trouble: null, reason: null, source: 'test:', snrDb: 20 });
    radio.fault = fault;
    await cluster.clock.advance(2 * epochMs);
    const status = await statusOf(cluster);
    radio.fault = 'none';
    expect(status.reason).toMatch(reason);
    expect(faultCount(cluster, trouble)).toBeGreaterThan(before);
    await cluster.clock.advance(3 * epochMs);
    expect(await statusOf(cluster)).toMatchObject({ trouble: null, reason: null });
    expect(restartsOf(cluster)).toBe(0);
  });

  test('is read too late by a busy thread is reported as overrun', async () => {
    const { cluster } = await shared();
    for (let i = 0; i < 20 && faultCount(cluster, 'overrun') === 0; i++) {
      cluster.clockOf('validator-2')?.stall(700);
      await cluster.clock.advance(1_130);
    }
    expect(faultCount(cluster, 'overrun')).toBeGreaterThan(0);
    expect(restartsOf(cluster)).toBe(0);
  });

  test('reports an extra antenna in a single frame is not treated as having lost one', async () => {
    const { cluster, radio } = await shared();
    const before = faultCount(cluster, 'antennaLost');
    radio.fault = 'oneAntennaMore';
    await cluster.clock.advance(11);
    radio.fault = 'none';
    await cluster.clock.advance(2 * epochMs);
    expect(await statusOf(cluster)).toMatchObject({ trouble: null, reason: null });
    expect(faultCount(cluster, 'antennaLost')).toBe(before);
  });

  test("is unplugged is retried with backoff, and immediately on an operator's request", async () => {
    const { cluster, radio } = await shared();
    radio.fault = 'unplugged';
    await cluster.clock.advance(6 * epochMs);
    radio.fault = 'none';
    const { opened } = radio;
    await ask(cluster, 'actor.send', { id: 'validator-2/sampler', event: { type: 'operator.reopen' } });
    expect(radio.opened).toBe(opened + 1);
  });

  test('triggers a bug crashes the sampler, which its supervisor restarts', async () => {
    const { cluster, radio } = await shared();
    radio.fault = 'bug';
    await cluster.clock.advance(11);
    radio.fault = 'none';
    await cluster.clock.advance(2 * epochMs);
    expect(restartsOf(cluster)).toBe(1);
    expect(await statusOf(cluster)).toMatchObject({ trouble: null, epoch: expect.any(Number) });
  });
});

test('a tone that is zero in some frames counts as measured, but one that is zero in most does not', () => {
  const frame = createChannel({ seed: 3 }).device.frameAt(0);
  const zeroAt = (...tones: readonly number[]) => ({
    ...frame,
    csi: frame.csi.map((value, i) => (tones.includes(i >> 1) ? 0 : value)),
  });
  const frames = [zeroAt(7), zeroAt(7), zeroAt(5, 7), zeroAt(5, 7), zeroAt(), zeroAt()];
  const { measurements } = estimateChannel([{ sender: 'a', frames }], { epoch: 1, window: 0 }, 1);
  expect(Array.from(measurements.a?.usable ?? []).flatMap((one, place) => (one === 0 ? [place] : []))).toEqual([7]);
});

describe('a radio that provides IQ samples', () => {
  test('stays open when the plan is rotated, because its training pattern stays the same', async () => {
    const { cluster, radio } = await withRadio({ configRotationEpochs: 3 });
    expect(radio.opened).toBe(1);
    await cluster.clock.advance(cluster.parameters.configRotationEpochs * epochMs);
    expect(radio.opened).toBe(1);
    expect(await statusOf(cluster)).toMatchObject({ trouble: null, reason: null, epoch: expect.any(Number) });
  });

  test('receives all stations, but only the pilots of the plan are used', async () => {
    const { cluster, radio } = await shared();
    radio.pattern = 0.9;
    await cluster.clock.advance(2 * epochMs);
    expect(await statusOf(cluster)).toMatchObject({ reason: null, peers: [{ node: 'device-1', frames: 6 }] });
    radio.pattern = 0.1;
    await cluster.clock.advance(2 * epochMs);
    expect((await statusOf(cluster)).reason).toMatch(/no frames received from any node|no frames in 3 windows/);
    radio.pattern = undefined;
    await cluster.clock.advance(2 * epochMs);
  });
});

test('injected packets are attributed to the only peer, whatever their address', async () => {
  const { cluster, radio } = await shared();
  radio.isInjected = true;
  await cluster.clock.advance(2 * epochMs);
  expect(await statusOf(cluster)).toMatchObject({ reason: null, peers: [{ node: 'device-1', frames: 6 }] });
  radio.isInjected = false;
  await cluster.clock.advance(2 * epochMs);
});

test('hardware.capture reports the frames received during the capture', async () => {
  const { cluster } = await shared();
  const capture = await ask<HardwareCapture>(cluster, 'hardware.capture', { durationMs: 500 }, 600);
  expect(capture).toMatchObject({ durationMs: 500, dropped: 0, snrDb: 20, peers: [{ node: 'device-1', places: 104 }] });
  expect(capture.frames).toBeGreaterThan(45);
  expect(capture.rateHz).toBe(2 * capture.frames);
});
