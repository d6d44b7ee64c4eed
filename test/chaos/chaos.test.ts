/** Tests that chaos plans are determined by their seed, and that the invariants detect the violations they describe. */
import { describe, expect, it } from 'vitest';
import { type ClusterMaterial, generateClusterMaterial } from '../../protocol/material.ts';
import { verifySnapshot } from '../../protocol/membership/verify.ts';
import { termOf, type UnsignedMessage } from '../../protocol/messages.ts';
import { nkeySigner } from '../../protocol/nkeys.ts';
import { labParameters, presets } from '../../protocol/parameters.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import { signMessage } from '../../protocol/wire.ts';
import { hungAfterMsDefault } from '../../runtime/watchdog/activityBoard.ts';
import { createSeededRandom } from '../../runtime/world/random.ts';
import type { TraceEntry } from '../../simulation/index.ts';
import { childOf } from '../support/cluster/clusterViews.ts';
import { beaconFields } from '../support/protocol/messages.ts';
import type { FaultEvent } from './runner/faults.ts';
import { type ChaosView, type ChaosWatcher, chaosInvariants } from './runner/invariants.ts';
import { type ChaosFault, describeFault, faultEndMs, generatePlan, hashPlan, type PlanOptions } from './runner/plan.ts';

const options: PlanOptions = { seed: 7, preset: 'lab', validators: 3, devices: 1, durationMs: 600_000 };
const seeds = Array.from({ length: 50 }, (_, seed) => seed);

describe('a plan', () => {
  it('is identical for the same seed and options, and differs otherwise', () => {
    const hash = (change: Partial<PlanOptions>) => hashPlan(generatePlan({ ...options, ...change }));
    expect(generatePlan(options)).toEqual(generatePlan(options));
    const hashes = [{}, { seed: 8 }, { devices: 2 }, { durationMs: 300_000 }, { preset: 'field' as const }].map(hash);
    expect(new Set(hashes).size).toBe(hashes.length);
    expect(hash({})).toBe(hashes[0]);
  });

  it('for a shorter run is a prefix of the plan for a longer run', () => {
    const { faults } = generatePlan({ ...options, durationMs: 120_000 });
    expect(faults).toEqual(generatePlan(options).faults.filter((fault) => faultEndMs(fault) <= 120_000));
  });

  it.each([
    ['ten minutes', 600_000],
    ['20 seconds', 20_000],
  ])('for %s ends within its duration for every seed', (_, durationMs) => {
    for (const seed of seeds) {
      const { faults } = generatePlan({ ...options, seed, durationMs });
      expect(Math.max(...faults.map(faultEndMs))).toBeLessThanOrEqual(durationMs);
      expect(faults.length).toBeGreaterThan(5);
      expect(faults.map(({ atMs }) => atMs)).toEqual(faults.map(({ atMs }) => atMs).toSorted((a, b) => a - b));
    }
  });

  it('for ten minutes contains every kind of fault, with freezes both below and above the hang timeout', () => {
    const { faults } = generatePlan(options);
    expect([...new Set(faults.map(({ type }) => type))].sort()).toEqual(
      ['blackhole', 'cut', 'freezeNode', 'freezeServer', 'killActor', 'killNode', 'killServer', 'slow'].sort(),
    );
    for (const type of ['freezeNode', 'freezeServer']) {
      const lengths = faults.flatMap((fault) => (fault.type === type && 'forMs' in fault ? [fault.forMs] : []));
      expect(Math.min(...lengths)).toBeLessThan(hungAfterMsDefault - 1_500);
      expect(Math.max(...lengths)).toBeGreaterThan(hungAfterMsDefault);
      expect(lengths.filter((ms) => ms > hungAfterMsDefault - 1_500 && ms < hungAfterMsDefault + 1_000)).toEqual([]);
    }
  });

  it('never overlaps two faults on one process or connection', { tags: 'slow' }, () => {
    const faultTarget = (fault: ChaosFault): string => {
      if (fault.type === 'killServer' || fault.type === 'freezeServer') return 'server';
      const isNetwork = fault.type === 'cut' || fault.type === 'slow' || fault.type === 'blackhole';
      return `${isNetwork ? 'network' : 'process'} of ${fault.node}`;
    };
    for (const seed of seeds) {
      const busyUntilMs = new Map<string, number>();
      for (const fault of generatePlan({ ...options, seed }).faults) {
        expect(fault.atMs, describeFault(fault)).toBeGreaterThanOrEqual(busyUntilMs.get(faultTarget(fault)) ?? 0);
        busyUntilMs.set(faultTarget(fault), faultEndMs(fault));
      }
    }
  });
});

// ── Invariants ──────────────────────────────────────────────────────────────

const genesisMs = 1_763_541_030_000;
const random = createSeededRandom(1);
const material: ClusterMaterial = await generateClusterMaterial({
  cluster: 'lab',
  validators: 2,
  devices: 1,
  genesisMs,
  deltaTMs: labParameters.epochDurationMs,
  random: (length) => random.bytes(length),
});
const snapshot = verifySnapshot(material.membership, { systemKey: material.system.publicKey, clusterId: 'lab' });
const findNode = (name: string) => material.nodes.find((node) => node.name === name) ?? expect.fail(`no ${name}`);
const rankOfNode = (name: string): number => findNode(name).rank ?? 0;

/** Instantiates all invariants for synthetic input. `broken` collects the violations. */
const createChecker = () => {
  const world = { nowMs: 0, host: undefined as TreeNode | undefined, trees: new Map<string, TreeNode>() };
  const view: ChaosView = {
    cluster: {
      parameters: presets.lab,
      nodes: ['validator-1', 'validator-2', 'device-1'],
      clockErrorMs: 0,
      tree: (n) => world.trees.get(n),
    },
    nowMs: () => world.nowMs,
    settleMs: 20_000,
    traitors: new Set(),
    snapshot,
    hungAfterMs: hungAfterMsDefault,
    host: () => world.host,
  };
  const broken: string[] = [];
  const watchers: readonly ChaosWatcher[] = chaosInvariants.map(({ promise, watch }) =>
    watch(view, (detail) => broken.push(`${promise}: ${detail}`)),
  );
  return {
    world,
    broken,
    entry: (entry: TraceEntry) => {
      for (const watcher of watchers) watcher.entry?.(entry);
    },
    say: (from: string, topic: string, message: UnsignedMessage, signer = from) => {
      const payload = signMessage(message, 'lab', nkeySigner(findNode(signer).member.seed).sign);
      for (const watcher of watchers) watcher.broadcast?.({ from, topic, payload, format: 'tlv' });
    },
    fault: (event: FaultEvent) => {
      for (const watcher of watchers) watcher.fault?.(event);
    },
    look: () => {
      for (const watcher of watchers) watcher.look?.();
    },
  };
};

const clockEntry = (
  node: string,
  epoch: number,
  term: number,
  head: string | null,
  synchronized = true,
): TraceEntry => ({
  atMs: 0,
  node,
  type: 'clock',
  value: { baseMs: 0, epoch, synchronized, term, head, rttMs: 0 },
});
const beacon = (leaderName: string, round: number, beaconSeq: number): UnsignedMessage => ({
  ...beaconFields,
  clusterHead: findNode(leaderName).mac,
  term: termOf(round, rankOfNode(leaderName)),
  beaconSeq,
});

describe('the invariant checker', () => {
  it('detects two leaders in one term, decreasing epochs and terms, and followers that disagree', () => {
    const { broken, entry } = createChecker();
    entry(clockEntry('validator-1', 10, 257, 'validator-1'));
    entry(clockEntry('device-1', 12, 257, 'validator-1'));
    entry(clockEntry('validator-1', 9, 257, 'validator-2'));
    entry(clockEntry('device-1', 12, 256, null, false));
    expect(broken).toEqual([
      expect.stringMatching(/^synchronised nodes .*: device-1 is in epoch 12, validator-1 in 10$/),
      'no two heads are accepted in one term: validator-1 and validator-2 in term 257',
      'epochs never go back: 10, then 9',
      expect.stringMatching(/^synchronised nodes /),
      'terms persist across crashes: 257, then 256',
    ]);
  });

  it('does not compare a node with a stale reply from a node that has stopped responding', () => {
    const { broken, entry } = createChecker();
    entry(clockEntry('validator-1', 10, 257, 'validator-1'));
    entry({ atMs: 0, node: 'validator-1', type: 'silent' });
    entry(clockEntry('device-1', 14, 257, 'validator-1'));
    expect(broken).toEqual([]);
  });

  it('accepts beacons and heartbeats that are signed and newer', () => {
    const { broken, say } = createChecker();
    say('validator-1', 'beacon.beacon', beacon('validator-1', 1, 1));
    say('validator-1', 'beacon.beacon', beacon('validator-1', 1, 2));
    say('validator-1', 'beacon.beacon', beacon('validator-1', 2, 1));
    const heartbeat = { type: 'heartbeat', from: findNode('validator-1').mac, timestampMs: genesisMs } as const;
    say('validator-1', 'election.heartbeat', { ...heartbeat, term: termOf(2, rankOfNode('validator-1')), seq: 1 });
    say('validator-2', 'beacon.beacon', beacon('validator-2', 1, 1));
    expect(broken).toEqual([]);
  });

  it.each<[string, RegExp, (watch: ReturnType<typeof createChecker>) => void]>([
    ['is repeated', /came after/, ({ say }) => say('validator-1', 'beacon.beacon', beacon('validator-1', 1, 5))],
    [
      'belongs to an earlier term',
      /came after/,
      ({ say }) => say('validator-1', 'beacon.beacon', beacon('validator-1', 0, 9)),
    ],
    [
      'another node signed',
      /is not signed/,
      ({ say }) => say('validator-1', 'beacon.beacon', beacon('validator-1', 2, 1), 'validator-2'),
    ],
    ['another node sent', /names/, ({ say }) => say('device-1', 'beacon.beacon', beacon('validator-1', 2, 1))],
    [
      "claims another validator's term",
      /belongs to another validator/,
      ({ say }) =>
        say('validator-1', 'beacon.beacon', {
          ...beacon('validator-1', 2, 1),
          term: termOf(2, rankOfNode('validator-2')),
        } as UnsignedMessage),
    ],
  ])('detects a beacon that %s', (_, expected, act) => {
    const watch = createChecker();
    watch.say('validator-1', 'beacon.beacon', beacon('validator-1', 1, 5));
    act(watch);
    expect(watch.broken).toEqual([expect.stringMatching(expected)]);
  });

  it('detects a validator that leads in an earlier term than before', () => {
    const { broken, entry } = createChecker();
    const leadershipEntry = (term: number): TraceEntry => ({
      atMs: 0,
      node: 'validator-1',
      type: 'head',
      value: { name: 'validator-1', term, self: true },
    });
    entry(leadershipEntry(513));
    entry(leadershipEntry(257));
    expect(broken).toEqual([expect.stringMatching(/leads in term 257, after 513$/)]);
  });

  it('detects a supervisor that exceeds its restart budget, and resets the count for a new process', () => {
    const { world, broken, look } = createChecker();
    const checkRestartsAt = (atMs: number, restarts: number, uptimeMs: number): void => {
      world.nowMs = atMs;
      const time = childOf('validator-1/time', { children: [childOf('validator-1/epoch', { restarts })] });
      world.trees.set('validator-1', childOf('validator-1', { uptimeMs, children: [time] }));
      look();
    };
    checkRestartsAt(1_000, 0, 1_000);
    checkRestartsAt(2_000, 5, 2_000);
    checkRestartsAt(3_000, 5, 500);
    checkRestartsAt(4_000, 9, 1_500);
    expect(broken).toEqual([]);
    checkRestartsAt(5_000, 11, 2_500);
    expect(broken).toEqual([expect.stringMatching(/validator-1\/time restarted 6 times in 10000 ms$/)]);
  });

  it('detects an unbounded mailbox', () => {
    const { world, broken, look } = createChecker();
    world.trees.set('device-1', childOf('device-1', { children: [childOf('device-1/epoch', { mailbox: 1_000_000 })] }));
    look();
    expect(broken).toEqual([expect.stringMatching(/1000000 messages are queued for device-1\/epoch$/)]);
  });

  it('detects a process that exited by itself, and one that was reported as hung without being frozen', () => {
    const { world, broken, look, fault: begin } = createChecker();
    const fault: ChaosFault = { type: 'freezeNode', node: 'device-1', atMs: 0, forMs: 12_000 };
    begin({ fault, phase: 'begins', note: '' });
    const restartedChild = (id: string, lastExit: NonNullable<TreeNode['lastExit']>) =>
      childOf(id, { incarnation: 2, lastExit });
    world.host = childOf('host', {
      children: [
        restartedChild('nats-server', { type: 'killed', detail: 'SIGKILL' }),
        restartedChild('device-1', { type: 'hung' }),
        restartedChild('validator-1', { type: 'hung' }),
        restartedChild('validator-2', { type: 'error', detail: 'EXIT_1: gave up' }),
      ],
    });
    look();
    look();
    expect(broken).toEqual([
      expect.stringMatching(/validator-1 exited: {"type":"hung"}$/),
      expect.stringMatching(/validator-2 exited: .*EXIT_1/),
    ]);
  });
});
