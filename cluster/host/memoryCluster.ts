/**
 * Runs a cluster without a nats-server: all nodes run in this process on the in-memory bus, with real clocks, keys and
 * actors. Other processes can reach only the nodes' HTTP services (docs/client.md).
 */
import { ledgerChildren } from '../../actors/ledger/ledger.ts';
import { nodeMetrics } from '../../actors/metricsTable.ts';
import { createNode } from '../../actors/node.ts';
import { sampler } from '../../actors/radio/sampler.ts';
import type { Bus } from '../../bus/bus.ts';
import { MemoryHub } from '../../bus/memory.ts';
import { verbs } from '../../protocol/verbs.ts';
import type { ChildHandle, ChildHooks, ChildView } from '../../runtime/core/child/child.ts';
import type { ExitReason } from '../../runtime/core/child/exitReason.ts';
import { anyDefinition } from '../../runtime/core/definition/define.ts';
import { silentLog } from '../../runtime/observability/log/log.ts';
import { createBurstLog } from '../../runtime/observability/log/logBurst.ts';
import { createMetrics } from '../../runtime/observability/metrics/metrics.ts';
import type { ProgramDefinition } from '../../runtime/supervisor/tree.ts';
import type { System } from '../../runtime/system/system.ts';
import type { Metrics, Random } from '../../runtime/world/world.ts';
import { createMemoryStore } from '../../storage/memory/store.ts';
import { NodeTables } from '../../storage/sqlite/tables.ts';
import type { Store } from '../../storage/store.ts';
import type { Clock } from '../../timing/clock.ts';
import { deferred } from '../../timing/promises.ts';
import type { NodeFiles } from '../files/nodeFiles.ts';
import type { LoadedCluster } from '../files/readCluster.ts';
import { serveNode } from '../service/serve.ts';
import { buildBusOptions, buildNodeConfig, buildNodeIdentity } from '../world.ts';
import { createHostSystem } from './hostSystem.ts';
import { serveCounters } from './nodeCounters.ts';
import type { RunningCluster } from './runningCluster.ts';

/** Rejected messages with the same reason within this window are logged as one burst. */
const logThrottleWindowMs = 5_000;

export interface MemoryClusterOptions {
  readonly loadedCluster: LoadedCluster;
  readonly clock: Clock;
  readonly random: Random;
  readonly env?: Readonly<Record<string, string | undefined>>;
  readonly metrics?: Metrics;
  /** Whether the nodes serve their local HTTP API, which needs a real clock. Default: false. */
  readonly isServed?: boolean;
}

/** A cluster whose message bus is an in-process hub. */
export interface MemoryCluster extends RunningCluster {
  readonly hub: MemoryHub;
}

export const startMemoryCluster = (options: MemoryClusterOptions): MemoryCluster => {
  const { loadedCluster, clock, random, env = {}, metrics = createMetrics(), isServed = false } = options;
  const hub = new MemoryHub({ clock });
  const { cluster } = loadedCluster.config;
  const bus = hub.connect({ cluster, node: 'host', role: 'host', clock, random, metrics, verbs });
  const rootSupervisorExit = deferred<ExitReason>();
  const programs = loadedCluster.nodes.map((files) => defineInlineNode({ files, hub, clock, random, env, isServed }));
  const system = createHostSystem({
    loadedCluster,
    clock,
    random,
    bus,
    log: silentLog,
    metrics,
    programs,
    onExit: rootSupervisorExit.resolve,
  });
  const started = system.start();
  const shutdown = rootSupervisorExit.promise.then(async (reason) => {
    await bus.drain();
    return reason;
  });
  return {
    dir: loadedCluster.dir,
    cluster,
    nats: null,
    nodes: loadedCluster.nodes.map(({ config }) => config.name),
    hub,
    bus,
    log: silentLog,
    tree: () => system.tree(),
    started,
    failed: new Promise<never>(() => undefined),
    ended: shutdown,
    stop: async () => {
      system.stop();
      await shutdown;
    },
  };
};

const defineInlineNode = (options: Omit<InlineNodeOptions, 'store' | 'tables'>): ProgramDefinition => {
  const { name } = options.files.config;
  // Like a disk, the store survives restarts of the node, because terms and epochs must not restart from zero.
  const store = createMemoryStore({ name });
  const tables = new NodeTables(() => ':memory:', options.clock);
  return { name, start: (hooks) => new InlineNode({ ...options, store, tables }, hooks) };
};

interface InlineNodeOptions {
  readonly files: NodeFiles;
  readonly hub: MemoryHub;
  readonly clock: Clock;
  readonly random: Random;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly store: Store;
  readonly tables: NodeTables;
  readonly isServed: boolean;
}

/** A node that runs in the process of `host`, as a nested actor system. */
class InlineNode implements ChildHandle {
  readonly id: string;
  readonly #system: System;
  /** Resolves with the function that closes the node's HTTP service. Undefined if the node serves none. */
  readonly #service: Promise<() => Promise<void>> | undefined;
  #isKilled = false;

  constructor({ files, hub, clock, random, env, store, tables, isServed }: InlineNodeOptions, hooks: ChildHooks) {
    this.id = files.config.name;
    const metrics = createMetrics(nodeMetrics);
    const log = silentLog;
    const rejectionLog = createBurstLog(log, clock, logThrottleWindowMs);
    const bus = hub.connect(buildBusOptions(files, { clock, random, metrics, rejectionLog }));
    const identity = buildNodeIdentity(files);
    const config = buildNodeConfig(files, clock, env);
    const { deriveKeys } = files;
    const world = { clock, random, bus, log, metrics, store, openTables: tables.open, identity, config, deriveKeys };
    const askOwnNode = bus.askOwnNode.bind(bus);
    this.#system = createNode({
      world,
      role: files.config.role,
      application: files.application && { supervisor: files.application, askOwnNode },
      sampler: anyDefinition(sampler),
      ledger: files.config.role === 'validator' ? ledgerChildren(world) : undefined,
      onExit: (reason) => {
        rejectionLog.end();
        void this.#release(bus).then(() =>
          hooks.exited(this.#isKilled ? { type: 'killed', signal: 'SIGKILL' } : reason),
        );
      },
    });
    serveCounters(world);
    this.#service = isServed ? serveNode({ files, world, system: this.#system, askOwnNode }) : undefined;
    // The rejection is ignored, because a failed start is also reported through `onExit`.
    this.#system.start().then(
      () => hooks.started(),
      () => undefined,
    );
  }

  async #release(bus: Bus): Promise<void> {
    if (this.#service !== undefined) {
      const closeService = await this.#service;
      await closeService();
    }
    await bus.drain();
  }

  view(): ChildView {
    return { state: 'running', mailbox: 0, isolation: 'inline', pid: process.pid };
  }

  stop(): void {
    this.#system.stop();
  }

  /** An inline node cannot be killed, so it is stopped instead. */
  kill(): void {
    this.#isKilled = true;
    this.#system.stop();
  }
}
