/**
 * Measures the CPU time that one node spends on presence tracking in a cluster of 1,000 members. It covers one interval
 * of announcements and the replies to pings. One node runs on a virtual network, and the other members only send
 * messages.
 */
import type { Bus } from '../../bus/bus.ts';
import { createSigner } from '../../protocol/crypto.ts';
import type { NodeMaterial } from '../../protocol/material.ts';
import { decodeNkeySeed } from '../../protocol/nkeys.ts';
import { signMessage } from '../../protocol/wire.ts';
import { SimulatedCluster } from '../../simulation/cluster.ts';
import { type Bench, type BenchReport, checkThreshold, describeMachine, figure, median } from '../report.ts';

const validatorCount = 3;
const deviceCount = 697;
const memberCount = 1_000;
/** Every member announces itself once per interval, and is pinged every two seconds. */
const intervalMs = 30_000;
const pingCount = intervalMs / 2_000;
const rounds = 7;
const measuredNode = 'validator-1';

interface Peer {
  readonly bus: Bus;
  readonly bytes: Uint8Array;
}

const connectPeer = (cluster: SimulatedCluster, { mac, member, name }: NodeMaterial): Peer => {
  const timestampMs = Math.floor(cluster.clock.now());
  const heartbeat = { type: 'presence', from: mac, count: timestampMs, timestampMs, lateMs: 0, missing: [] } as const;
  const { sign } = createSigner(decodeNkeySeed(member.seed));
  return { bus: cluster.connect(name), bytes: signMessage(heartbeat, 'sim', sign) };
};

/** Returns the CPU time that `work` uses, in ms. */
export const measureCpuMs = async (work: () => Promise<void>): Promise<number> => {
  const cpuBefore = process.cpuUsage();
  await work();
  const { system, user } = process.cpuUsage(cpuBefore);
  return (system + user) / 1_000;
};

const measureRound = async (cluster: SimulatedCluster): Promise<number> => {
  const peers = cluster.material.nodes
    .filter(({ name }) => name !== measuredNode)
    .map((node) => connectPeer(cluster, node));
  await cluster.clock.settle();
  const cpuMs = await measureCpuMs(async () => {
    for (const { bus, bytes } of peers) bus.say('presence.here', bytes);
    await cluster.clock.settle();
    for (const { bus } of peers.slice(0, pingCount)) void bus.ask(measuredNode, 'presence.ping', {});
    await cluster.clock.settle();
  });
  const drained = Promise.all(peers.map(({ bus }) => bus.drain()));
  await cluster.clock.advance(1_000);
  await drained;
  return (cpuMs * memberCount) / peers.length;
};

export const presenceBench: Bench = {
  run: async (_args, logProgress): Promise<BenchReport> => {
    const cluster = await SimulatedCluster.create({
      seed: 1,
      preset: 'field',
      validators: validatorCount,
      devices: deviceCount,
    });
    cluster.start(measuredNode);
    const cpuPercentages: number[] = [];
    for (let roundIndex = 0; roundIndex <= rounds; roundIndex++) {
      await cluster.clock.advance(intervalMs);
      const cpuMs = await measureRound(cluster);
      logProgress(`${Math.round(cpuMs)} ms of CPU time for the messages of ${memberCount} members`);
      // The first round is a warm-up.
      if (roundIndex > 0) cpuPercentages.push((100 * cpuMs) / intervalMs);
    }
    return {
      name: 'presence',
      machine: describeMachine({}),
      figures: { 'CPU time for 1 000 members': figure('% of a core', cpuPercentages) },
      bars: [checkThreshold('CPU time for 1 000 members', median(cpuPercentages), '% of a core', '<=', 1)],
    };
  },
};
