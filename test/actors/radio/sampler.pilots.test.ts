/** Clusters whose radios identify senders by their pilots, hear themselves, and deliver frames in long blocks. */
// @module-tag slow
import { expect, test } from 'vitest';
import { defineSampler } from '../../../actors/radio/sampler.ts';
import type { OpenRadio } from '../../../actors/radio/sampling.ts';
import { collectWindow } from '../../../actors/radio/window.ts';
import type { BusCore } from '../../../bus/core.ts';
import { runMonitors } from '../../../cluster/checks/monitor.ts';
import { RadioMonitor } from '../../../cluster/checks/radio.ts';
import { createChannel } from '../../../hardware/channel.ts';
import type { CsiFrame } from '../../../hardware/index.ts';
import { pilotSignature } from '../../../hardware/iq/signature.ts';
import { toHex } from '../../../protocol/bytes.ts';
import type { HardwareStatus } from '../../../protocol/radio/verbs.ts';
import { anyDefinition } from '../../../runtime/core/definition/define.ts';
import { SimulatedCluster } from '../../../simulation/index.ts';
import { delay } from '../../../timing/waiting.ts';
import { settled } from '../../support/cluster/tokens.ts';

const nodes = ['validator-1', 'validator-2', 'device-1', 'device-2'];
const pilotIntervalMs = 20;

interface Air {
  /** The nodes whose pilots every radio receives. */
  readonly senders?: readonly string[];
  readonly devices?: number;
  readonly distort?: (frame: CsiFrame) => CsiFrame;
  readonly problem?: string;
  /** Whether a sender's pilot at this time is lost. */
  readonly isLost?: (sender: string, timeMs: number) => boolean;
}

const startCluster = async ({ senders = nodes, devices = 2, distort = (frame) => frame, problem, isLost }: Air) => {
  const open: OpenRadio = async (source, { trainingPattern = new Uint8Array() }) => {
    const node = source.slice('test:'.length);
    const links = senders.map((sender) => ({
      sender,
      channel: createChannel({ seed: (nodes.indexOf(node) + 2) * (nodes.indexOf(sender) + 2), validatorAntennas: 1 }),
      details: { pattern: 0.99, signature: toHex(pilotSignature(trainingPattern, cluster.member(sender).mac)) },
    }));
    const counts = { bytes: 0, frames: 0, others: 0, damaged: {} };
    const blockMs = 131 + 117 * nodes.indexOf(node);
    async function* frames(signal: AbortSignal): AsyncGenerator<CsiFrame> {
      for (let timeMs = Math.ceil(cluster.clock.elapsed() / pilotIntervalMs) * pilotIntervalMs; ; ) {
        await delay(cluster.clockOf(node)!, blockMs, signal);
        for (; timeMs <= cluster.clock.elapsed(); timeMs += pilotIntervalMs)
          for (const { channel, details, sender } of links) {
            if (isLost?.(sender, timeMs)) continue;
            counts.frames++;
            const end = node.startsWith('device') ? channel.device : channel.validator;
            yield distort({ ...end.frameAt(timeMs), sender: undefined, details });
          }
      }
    }
    return { format: 'iq', counts, problem, frames, close: async () => {} };
  };
  const cluster = await SimulatedCluster.create({
    seed: 1,
    preset: 'lab',
    devices,
    radio: (node) => `test:${node}`,
    replace: (definition) => (definition.name === 'sampler' ? anyDefinition(defineSampler(open)) : definition),
  });
  cluster.startAll();
  await cluster.clock.advance(22_000);
  const statusOf = (node: string) => settled<HardwareStatus>(cluster, cluster.ask(node, 'hardware.status'));
  const keysOf = async (node: string) =>
    (await settled<{ context: object }>(cluster, cluster.ask(node, 'actor.snapshot', { id: `${node}/keyRotation` })))
      .context;
  return { cluster, statusOf, keysOf };
};

test('two devices have channel keys with the leader, and with its successor', async () => {
  const { cluster, keysOf, statusOf } = await startCluster({});
  expect(await statusOf('validator-1')).toMatchObject({
    peers: [{ node: 'device-1' }, { node: 'device-2' }],
    warning: null,
  });
  for (const home of ['validator-2', 'validator-2', 'validator-1', 'validator-1']) {
    if (home === 'validator-1' && cluster.clockOf('validator-2') !== undefined) cluster.crash('validator-2');
    await cluster.clock.advance(5_000);
    for (const device of ['device-1', 'device-2'])
      expect(await keysOf(device)).toMatchObject({ home, reason: null, channel: 'sampler' });
  }
});

test('a radio that hears only itself is unhealthy, and is not reopened', async () => {
  const { cluster, statusOf } = await startCluster({ senders: ['device-1'] });
  expect(await statusOf('device-1')).toMatchObject({
    peers: [],
    reason: expect.stringContaining('only its own pilots'),
  });
  expect((await statusOf('device-2')).reason).toContain('only nodes of its own role');
  expect(cluster.metrics('device-1').filter(({ labels }) => labels.trouble === 'deviceLost')).toEqual([]);
  const world = cluster.world('device-1');
  const bus = world.bus as BusCore;
  const monitor = new RadioMonitor({ world, system: cluster.system('device-1'), askOwnNode: bus.askOwnNode.bind(bus) });
  const { checks } = runMonitors([monitor], world.clock);
  await cluster.clock.advance(12_000);
  expect(checks()).toMatchObject([{ status: 'failed' }]);
});

test('a fault of the source is named instead of the frames that it has garbled', async () => {
  const distort = (frame: CsiFrame) => ({ ...frame, details: { pattern: 0.1 } });
  const { statusOf } = await startCluster({ senders: ['validator-2'], distort, problem: 'I and Q are swapped' });
  expect((await statusOf('device-1')).reason).toBe('no frames received from any node: I and Q are swapped');
});

test('a fault of the source is unhealthy even while the channel is measured', async () => {
  const { cluster, statusOf } = await startCluster({ senders: ['validator-2'], problem: 'the rate is wrong' });
  expect(await statusOf('device-1')).toMatchObject({ reason: null, sourceProblem: 'the rate is wrong' });
  const world = cluster.world('device-1');
  const bus = world.bus as BusCore;
  const monitor = new RadioMonitor({ world, system: cluster.system('device-1'), askOwnNode: bus.askOwnNode.bind(bus) });
  const { checks } = runMonitors([monitor], world.clock);
  await cluster.clock.advance(12_000);
  expect(checks()).toMatchObject([{ status: 'warning' }]);
});

test("a window that misses a peer's late pilots is blamed on timing, not on the other senders", async () => {
  let lateFromMs = Number.POSITIVE_INFINITY;
  const { cluster, statusOf } = await startCluster({
    senders: ['validator-2', 'device-2'],
    isLost: (sender, timeMs) => sender === 'validator-2' && timeMs >= lateFromMs && timeMs < lateFromMs + 1_500,
  });
  lateFromMs = cluster.clock.elapsed();
  const reasons = new Set<string | null>();
  for (let probes = 0; probes < 20; probes++) {
    await cluster.clock.advance(200);
    reasons.add((await statusOf('device-1')).reason);
  }
  reasons.delete(null);
  expect(reasons.size).toBeGreaterThan(0);
  for (const reason of reasons) expect(reason).toContain('samples are late or were dropped');
});

test('clipped pilots are reported instead of being measured', async () => {
  const { statusOf } = await startCluster({
    senders: ['validator-2'],
    distort: (frame) => ({ ...frame, details: { ...frame.details, clipped: 0.3 } }),
  });
  expect(await statusOf('device-1')).toMatchObject({ peers: [], reason: expect.stringContaining('reduce the gain') });
});

test('a band that is too narrow is named as the reason for keys without the channel', async () => {
  const { keysOf, statusOf } = await startCluster({
    senders: ['validator-2', 'device-1'],
    distort: (frame) => ({ ...frame, bandwidthMhz: 2, csi: frame.csi.map((value, i) => 1 + i / 500 + value / 1_000) }),
  });
  expect(await keysOf('device-1')).toMatchObject({ channel: 'test', reason: 'TOO_LITTLE_BANDWIDTH' });
  expect((await statusOf('validator-2')).warning).toContain('bandwidth is too small');
});

test('lost, collided and unsigned pilots do not change the moments that are averaged', () => {
  const frame = createChannel({ seed: 1, validatorAntennas: 1 }).device.frameAt(0);
  // The amplitude of each pilot equals its time, and that of each damaged pilot is zero.
  const pilot = (offsetMs: number, amplitude: number, details: CsiFrame['details']) => ({
    sender: 'a',
    offsetMs,
    frame: { ...frame, details, csi: frame.csi.map((_, i) => (i % 2 === 0 ? 0 : amplitude)) },
  });
  const frames = [5, 35, 90, 105, 150].map((timeMs) => pilot(timeMs, timeMs, { pattern: 0.998, signature: '00' }));
  frames.splice(2, 0, pilot(50, 0, { pattern: 0.9, signature: '00' }), pilot(70, 0, { pattern: 0.999 }));
  const [group] = collectWindow(frames, 4, 20).completeGroups();
  expect(group?.frames.map(({ csi }) => Math.round(csi[0]!))).toEqual([20, 40, 60, 80]);
});

test('an unsigned pilot is attributed to the only peer with a warning, and to none of several', async () => {
  const distort = (frame: CsiFrame) => ({ ...frame, details: { pattern: 0.99 } });
  const { statusOf } = await startCluster({ senders: ['device-1'], distort, devices: 1 });
  expect(await statusOf('validator-1')).toMatchObject({
    peers: [{ node: 'device-1' }],
    warning: expect.stringContaining('do not identify their sender'),
  });
  expect((await statusOf('device-1')).reason).toContain('set hardware.peer');
});
