/**
 * Ledger sync scenarios in virtual time. Each one syncs a node that is behind, verifies the whole chain, and returns
 * the time and number of requests needed. It throws if the sync fails.
 */
import type { ConsensusLink, PeerId } from '../../actors/ledger/chain.ts';
import { KeyValueMachine } from '../../actors/ledger/keyValue.ts';
import { createSyncManager, type SyncManager, type SyncManagerOptions } from '../../actors/ledger/sync/syncManager.ts';
import { MemoryHub } from '../../bus/memory.ts';
import type { Block } from '../../protocol/ledger/block.ts';
import type { StrategyName, SyncConfigInput } from '../../protocol/ledger/config.ts';
import { createVirtualClock, type VirtualClock } from '../../runtime/clock/virtualClock.ts';
import { createWorld } from '../../runtime/system/libraryWorld.ts';
import { createSeededRandom } from '../../runtime/world/random.ts';
import type { Log, Metrics } from '../../runtime/world/world.ts';
import { createMemoryStore } from '../../storage/memory/store.ts';
import type { Store } from '../../storage/store.ts';
import {
  blockAt,
  createTestNetwork,
  honest,
  liar,
  type PeerMisbehaviour,
  TestChain,
  type TestNetwork,
  type TestPeer,
} from './testChain.ts';

export interface TestSyncOptions {
  /** The peers to sync from, by name. */
  readonly peers: Readonly<Record<PeerId, TestPeer>>;
  /** The manager's configuration. */
  readonly config?: SyncConfigInput;
  /** The seed for all randomness. Default: 1. */
  readonly seed?: number;
  /** The virtual clock. Default: a new one. */
  readonly clock?: VirtualClock;
  /** The store from an earlier run. */
  readonly store?: Store;
  /** The consensus engine that the manager pauses and resumes. */
  readonly consensus?: ConsensusLink;
  /** The logger. Default: nothing is logged. */
  readonly log?: Log;
  /** The metrics registry. Default: a new one. */
  readonly metrics?: Metrics;
  /** The manager's `compression` option. */
  readonly compression?: SyncManagerOptions['compression'];
  /** Bandwidth limit of each peer, or 0 for no limit. */
  readonly bytesPerSecond?: number;
}

export interface TestSyncManager {
  /** The manager under test. */
  readonly manager: SyncManager;
  /** The virtual network between the manager and its peers. */
  readonly network: TestNetwork;
  /** The virtual clock that drives the manager. */
  readonly clock: VirtualClock;
  /** The manager's store. Pass it to another manager to simulate a restart. */
  readonly store: Store;
  /**
   * Advances time until the node has reached this height and is in sync.
   * @throws Error if that takes longer than `limitMs`
   */
  settle(height: number, limitMs?: number): Promise<number>;
  /** Closes the manager, and runs the virtual clock until it has stopped. */
  close(): Promise<void>;
}

const syncTimeoutMs = 600_000;

/** Creates a sync manager that trusts the initial validators of `chain`. */
export const createTestSyncManager = async (chain: TestChain, options: TestSyncOptions): Promise<TestSyncManager> => {
  const {
    peers,
    seed = 1,
    clock = createVirtualClock(),
    store = createMemoryStore(),
    log,
    metrics,
    bytesPerSecond,
    ...managerOptions
  } = options;
  const random = createSeededRandom(seed);
  const nodeClock = clock.clockOf();
  const busOptions = { node: 'me', role: 'validator', clock: nodeClock, random } as const;
  const bus = new MemoryHub({ clock }).connect({ cluster: 'local', ...busOptions });
  const observability = { ...(log === undefined ? {} : { log }), ...(metrics === undefined ? {} : { metrics }) };
  const world = createWorld({ name: 'me', clock: nodeClock, random, bus, store, ...observability });
  const network = createTestNetwork(nodeClock, peers, bytesPerSecond);
  const state = chain.state === undefined ? undefined : new KeyValueMachine(store);
  const { chain: name, validators } = chain;
  const managerPromise = createSyncManager({ ...managerOptions, chain: name, validators, link: network, state, world });
  await clock.settle();
  const manager = await managerPromise;
  const settle = async (height: number, limitMs = syncTimeoutMs): Promise<number> => {
    const isSynced = (): boolean => manager.context.blocks.height >= height && manager.isInStep;
    const elapsedMs = await clock.runUntil(isSynced, limitMs, `height ${height}`);
    assertSyncConsistency(manager, height);
    return elapsedMs;
  };
  const close = async (): Promise<void> => {
    const closePromise = manager.close();
    await clock.settle();
    await closePromise;
  };
  return { manager, network, clock, store, settle, close };
};

/**
 * Verifies a synced chain.
 * @throws Error unless the chain is complete up to this height and the state matches its last block
 */
export const assertSyncConsistency = (manager: SyncManager, expectedHeight: number): void => {
  const { blocks } = manager.context;
  if (blocks.height < expectedHeight) throw new Error(`height ${blocks.height}, expected ${expectedHeight}`);
  const storedBlocks = Array.from({ length: blocks.height - blocks.first + 1 }, (_, i) =>
    manager.block(blocks.first + i),
  );
  const presentBlocks = storedBlocks.filter((block) => block !== undefined);
  if (presentBlocks.length !== storedBlocks.length || !manager.verifyBlockChain(presentBlocks))
    throw new Error('the chain has a gap');
  if (!manager.verifyStateConsistency()) throw new Error('the state does not match the last block');
};

// ── Scenarios ──

export interface ScenarioResult {
  /** Number of blocks that the node had to catch up. */
  readonly blocks: number;
  /** Virtual time that the node needed once the blocks were available. */
  readonly virtualMs: number;
  /** Number of requests that the node sent to its peers. */
  readonly requests: number;
  /** Fraction of the received bytes that were used, from 0 to 1. */
  readonly usefulShare: number;
  /** The peers that were banned at the end. */
  readonly banned: readonly PeerId[];
}

export interface BenchmarkResult extends ScenarioResult {
  /** The strategy that was measured. */
  readonly strategy: StrategyName;
}

/** Returns only the blocks at these heights, to test that a chain with gaps is rejected. */
export const createBlockchainWithGaps = (heights: readonly number[]): readonly Block[] => {
  const chain = new TestChain().extend(Math.max(...heights));
  return heights.map((height) => blockAt(chain, height));
};

export type NetworkScenario = (sync: TestSyncManager) => Promise<void>;

/** Makes all peers unreachable for the given duration. */
export const simulateNetworkPartitionScenario =
  (durationMs: number): NetworkScenario =>
  async ({ network, clock }) => {
    for (const peer of network.peers.keys()) network.cut.add(peer);
    await clock.advance(durationMs);
    network.cut.clear();
  };

interface ScenarioRun {
  readonly peers: (chain: TestChain) => Readonly<Record<PeerId, TestPeer>>;
  readonly config?: SyncConfigInput;
  /** Number of blocks that the node has before it falls behind. */
  readonly initialHeight?: number;
  readonly targetHeight: number;
  /** A network fault to inject before the node catches up. */
  readonly networkFault?: NetworkScenario;
  readonly bytesPerSecond?: number;
}

/** Bandwidth per peer. It is low enough that the number of peers determines how long a sync takes. */
const slowBytesPerSecond = 1_000_000;

const honestPeers =
  (count: number) =>
  (chain: TestChain): Readonly<Record<PeerId, TestPeer>> =>
    Object.fromEntries(Array.from({ length: count }, (_, i) => [`peer-${i + 1}`, honest(chain)]));

export class SyncTestFramework {
  readonly #seed: number;

  constructor({ seed = 1 } = {}) {
    this.#seed = seed;
  }

  /** Syncs from `initialHeight` to `targetHeight` using a snapshot. */
  testFastSyncScenario(initialHeight: number, targetHeight: number): Promise<ScenarioResult> {
    const config = { defaultStrategy: 'fast' } as const;
    return this.#run({ peers: honestPeers(3), config, initialHeight, targetHeight });
  }

  /** Catches up by `blockGap` blocks using incremental sync. */
  testIncrementalSyncScenario(blockGap: number): Promise<ScenarioResult> {
    const config = { defaultStrategy: 'incremental', strategySwitchThreshold: blockGap } as const;
    return this.#run({ peers: honestPeers(3), config, initialHeight: 10, targetHeight: 10 + blockGap });
  }

  /** Syncs 5,000 blocks from this many peers, each with limited bandwidth. */
  testParallelSyncPerformance(peerCount: number): Promise<ScenarioResult> {
    return this.#run({ peers: honestPeers(peerCount), targetHeight: 5_000, bytesPerSecond: slowBytesPerSecond });
  }

  /** Syncs from peers that ignore each request with the given probability. */
  testPeerFailureRecovery(failureRate: number): Promise<ScenarioResult> {
    const random = createSeededRandom(this.#seed);
    const withFailures =
      (peer: TestPeer): TestPeer =>
      (request, from) =>
        random.fraction() < failureRate ? new Promise(() => {}) : peer(request, from);
    const peers = (chain: TestChain) =>
      Object.fromEntries(Object.entries(honestPeers(5)(chain)).map(([name, peer]) => [name, withFailures(peer)]));
    return this.#run({ peers, config: { peerTimeoutMs: 1_000, blockBatchSize: 100 }, targetHeight: 2_000 });
  }

  /** Syncs 900 blocks after a network partition of the given duration. */
  testNetworkPartitionRecovery(partitionMs: number): Promise<ScenarioResult> {
    const networkFault = simulateNetworkPartitionScenario(partitionMs);
    return this.#run({ peers: honestPeers(3), initialHeight: 100, targetHeight: 1_000, networkFault });
  }

  /** Syncs from three honest peers and one malicious peer of each given kind. */
  testMaliciousPeerDetection(misbehaviours: readonly PeerMisbehaviour[]): Promise<ScenarioResult> {
    const peers = (chain: TestChain) => ({
      ...Object.fromEntries(misbehaviours.map((misbehaviour) => [misbehaviour, liar(chain, misbehaviour)])),
      ...honestPeers(3)(chain),
    });
    return this.#run({ peers, config: { peerTimeoutMs: 1_000 }, targetHeight: 20_000 });
  }

  /** Syncs a chain of each length with each of the three strategies. */
  async benchmarkSyncStrategies(blockchainSizes: readonly number[]): Promise<readonly BenchmarkResult[]> {
    const results: BenchmarkResult[] = [];
    for (const targetHeight of blockchainSizes) {
      for (const strategy of ['incremental', 'parallel', 'fast'] as const) {
        const config = { defaultStrategy: strategy, strategySwitchThreshold: 0 };
        results.push({ strategy, ...(await this.#run({ peers: honestPeers(3), config, targetHeight })) });
      }
    }
    return results;
  }

  /** Syncs a chain of `targetHeight` blocks from this many honest peers. */
  testLargeScaleSync(targetHeight: number, peerCount: number): Promise<ScenarioResult> {
    return this.#run({ peers: honestPeers(peerCount), targetHeight });
  }

  async #run({
    peers,
    config = {},
    initialHeight = 0,
    targetHeight,
    networkFault,
    bytesPerSecond = 0,
  }: ScenarioRun): Promise<ScenarioResult> {
    const chain = new TestChain();
    if (initialHeight > 0) chain.extend(initialHeight);
    else chain.extend(targetHeight);
    const sync = await createTestSyncManager(chain, { peers: peers(chain), config, seed: this.#seed, bytesPerSecond });
    if (initialHeight > 0) {
      await sync.settle(initialHeight);
      chain.extend(targetHeight - initialHeight);
    }
    await networkFault?.(sync);
    const virtualMs = await sync.settle(targetHeight);
    const { downloads, peers: peerTable } = sync.manager.context;
    const { doneBytes, wastedBytes } = downloads.getDownloadStatistics();
    const result = {
      blocks: targetHeight - initialHeight,
      virtualMs,
      requests: sync.network.asked.length,
      usefulShare: doneBytes / Math.max(1, doneBytes + wastedBytes),
      banned: peerTable.all.filter((peer) => peerTable.checkPeerHealth(peer) === 'banned'),
    };
    await sync.close();
    return result;
  }
}
