/** `host`, the supervision tree of `isochron up`. Its children are processes with bare ids such as `validator-1`. */

import type { Bus } from '../../bus/bus.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { HealthCheck } from '../../protocol/health.ts';
import type { Preset } from '../../protocol/parameters.ts';
import type { ExitReason } from '../../runtime/core/child/exitReason.ts';
import type { Backoff } from '../../runtime/options/backoff.ts';
import { defineSupervisor } from '../../runtime/supervisor/defineSupervisor.ts';
import { type ChildDefinition, type ProgramDefinition, program } from '../../runtime/supervisor/tree.ts';
import { publishActorEvents } from '../../runtime/system/actorEvents.ts';
import { System } from '../../runtime/system/system.ts';
import type { Identity, Log, Metrics, Random, Tracing } from '../../runtime/world/world.ts';
import { createMemoryStore } from '../../storage/memory/store.ts';
import type { Clock } from '../../timing/clock.ts';
import type { LoadedCluster } from '../files/readCluster.ts';

export interface HostSystemOptions {
  readonly loadedCluster: LoadedCluster;
  readonly clock: Clock;
  readonly random: Random;
  readonly bus: Bus;
  readonly log: Log;
  readonly metrics: Metrics;
  readonly tracing?: Tracing | undefined;
  /** The children in start order, with the servers before their clients. */
  readonly programs: readonly ProgramDefinition[];
  readonly onExit: (reason: ExitReason) => void;
  readonly checks?: () => readonly HealthCheck[];
}

/**
 * Restart backoff by preset. Lab users kill nodes to watch them recover, so restarts stay quick even after many kills.
 */
const backoffByPreset: Readonly<Record<Preset, Backoff>> = {
  lab: { minMs: 20, maxMs: 1_000, jitter: 0.2, resetAfterMs: 2_000 },
  field: { minMs: 100, maxMs: 10_000, jitter: 0.2, resetAfterMs: 30_000 },
};
/**
 * The restart limit of `host`. It is deliberately too high to reach with the restart backoff, because one crashing node
 * must not stop the others. `up` exits only if a node's very first start fails (see `RunningCluster.failed`).
 */
export const hostRestartBudget = { intensity: 10_000, periodMs: 60_000 } as const;

/** Wraps a node or a server as a child of `host`. */
export const defineHostChild = (definition: ProgramDefinition, preset: Preset): ChildDefinition =>
  program(definition, { restart: 'permanent', backoff: backoffByPreset[preset] });

/** `host` has NATS credentials, but it is not a member and cannot sign. */
const throwNoMemberKey = (): never => {
  throw new IsochronError('HOST_SIGNS_NOTHING', 500, 'host has no member key');
};

const createHostIdentity = (cluster: string): Identity => ({
  name: 'host',
  cluster,
  peerId: '',
  sign: throwNoMemberKey,
  agree: throwNoMemberKey,
  peerKey: throwNoMemberKey,
});

/** Creates the system without starting it. */
export const createHostSystem = (options: HostSystemOptions): System => {
  const { loadedCluster, clock, random, bus, log, metrics, tracing, programs, onExit, checks } = options;
  const system = new System({
    world: {
      clock,
      random,
      bus,
      log,
      metrics,
      tracing,
      store: createMemoryStore({ name: 'host' }),
      identity: createHostIdentity(loadedCluster.config.cluster),
    },
    tree: defineSupervisor({
      name: 'host',
      strategy: 'one_for_one',
      ...hostRestartBudget,
      children: programs.map((definition) => defineHostChild(definition, loadedCluster.config.preset)),
    }),
    idOf: (name) => name,
    onExit,
    checks,
  });
  publishActorEvents({ bus, clock }, system.notices);
  return system;
};
