/**
 * `bench -- scale` measures the messages and CPU time per node in simulated clusters of 10, 100 and 1,000 members.
 * Every member runs the production actors. `--members <count>` measures one size.
 */
import { presenceFact } from '../../actors/facts.ts';
import { SimulatedCluster } from '../../simulation/cluster.ts';
import { type Bench, BenchError, describeMachine, type Figure, figure, parseCountOption } from '../report.ts';
import { measureCpuMs } from './presence.ts';

const memberCountsDefault = [10, 100, 1_000];
const validatorCount = 3;
/** Enough virtual time for the first election, clock synchronisation and key delivery. */
const startUpMs = 12_000;
/** The measurement window, equal to one epoch of the `field` preset and to one heartbeat interval. */
const windowMs = 30_000;
const windowSeconds = windowMs / 1_000;
/**
 * Jitter spreads out the heartbeats. The virtual clock would mistake a million simultaneous events for an infinite
 * loop.
 */
const network = { loss: 0, duplication: 0, delayMs: 1, jitterMs: 1 };

/** @throws BenchError unless every node has the cluster time and can reach the members that it watches */
const assertHealthy = (cluster: SimulatedCluster): void => {
  const { nodes, failures } = cluster;
  if (failures.length > 0) throw new BenchError(`a node has exited: ${failures[0]}`);
  for (const node of nodes) {
    const peerCount = cluster.facts(node).get(presenceFact)?.connected.length;
    if (!cluster.isSynchronized(node)) throw new BenchError(`${node} is not synchronised`);
    const watchedCount = cluster.member(node).role === 'validator' ? nodes.length - 1 : validatorCount;
    if (peerCount !== watchedCount) throw new BenchError(`${node} can reach only ${peerCount} members`);
  }
};

const measureCluster = async (memberCount: number): Promise<Readonly<Record<string, Figure>>> => {
  const devices = memberCount - validatorCount;
  if (devices < 1) throw new BenchError(`--members must be greater than ${validatorCount}`);
  const options = { seed: 1, preset: 'field', ledger: true, validators: validatorCount, devices } as const;
  const cluster = await SimulatedCluster.create({ ...options, network });
  const startUpCpuMs = await measureCpuMs(async () => {
    cluster.startAll();
    await cluster.clock.advance(startUpMs);
  });
  assertHealthy(cluster);
  const heartbeats = new Map<string, number>();
  const otherMessages = new Map<string, number>();
  cluster.listen(({ to, subject }) => {
    const counts = subject.endsWith('.presence.here') ? heartbeats : otherMessages;
    counts.set(to, (counts.get(to) ?? 0) + 1);
  });
  const steadyCpuMs = await measureCpuMs(() => cluster.clock.advance(windowMs));
  assertHealthy(cluster);
  const messageRate = (counts: ReadonlyMap<string, number>, role: 'device' | 'validator'): Figure => {
    const nodes = cluster.material.nodes.filter((node) => node.role === role);
    const rates = nodes.map(({ name }) => (counts.get(name) ?? 0) / windowSeconds);
    return figure('/s', rates);
  };
  return {
    'presence heartbeats received by a validator': messageRate(heartbeats, 'validator'),
    'other messages received by a device': messageRate(otherMessages, 'device'),
    'other messages received by a validator': messageRate(otherMessages, 'validator'),
    'CPU time per node': figure('ms/s', [steadyCpuMs / memberCount / windowSeconds]),
    'CPU time per node for start-up': figure('ms', [startUpCpuMs / memberCount]),
  };
};

export const scaleBench: Bench = {
  run: async (args, logProgress) => {
    const memberCounts = args.includes('--members') ? [parseCountOption(args, '--members', 0)] : memberCountsDefault;
    // Without a warm-up, the smallest cluster would be charged for JIT compilation.
    await measureCluster(30);
    const figures: Record<string, Figure> = {};
    for (const memberCount of memberCounts) {
      logProgress(`simulating ${memberCount} members`);
      for (const [name, result] of Object.entries(await measureCluster(memberCount)))
        figures[`${memberCount} members: ${name}`] = result;
    }
    return { name: 'scale', machine: describeMachine(), figures, bars: [] };
  },
};
