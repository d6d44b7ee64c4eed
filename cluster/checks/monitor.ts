/**
 * Shared infrastructure for background health checks. They probe on a timer and report cached results, so a health
 * request never waits for a broken component.
 */
import type { NodeWorld } from '../../actors/world.ts';
import type { BusCore } from '../../bus/core.ts';
import type { Fix, HealthCheck } from '../../protocol/health.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import { flattenTree } from '../../runtime/observability/health.ts';
import type { System } from '../../runtime/system/system.ts';
import type { Clock } from '../../timing/clock.ts';
import { sleepUnlessAborted } from '../../timing/waiting.ts';

export interface Monitor {
  /** Tests the component and caches the result for `check`. It never rejects, because a failure is a result too. */
  probe(): Promise<void>;
  check(): HealthCheck;
  close?(): Promise<void>;
}

export interface MonitoredNode {
  readonly world: Pick<NodeWorld, 'bus' | 'clock' | 'config' | 'identity' | 'jetStream'>;
  readonly system: Pick<System, 'facts' | 'memory' | 'tree'>;
  /** Sends a request to this node's own actors, without going through NATS. */
  readonly askOwn: BusCore['askOwn'];
}

/** Interval between probes. */
const probeIntervalMs = 2_000;
/** A shorter interval, used until the first result so that `status` can report one soon after startup. */
const initialProbeIntervalMs = 500;

const runProbeLoop = async (monitor: Monitor, clock: Clock, signal: AbortSignal): Promise<void> => {
  await sleepUnlessAborted(clock, initialProbeIntervalMs, signal);
  while (!signal.aborted) {
    await monitor.probe();
    const hasResult = monitor.check().status !== 'unknown';
    await sleepUnlessAborted(clock, hasResult ? probeIntervalMs : initialProbeIntervalMs, signal);
  }
};

/** Runs the monitors until `close` is called. */
export const runMonitors = (monitors: readonly Monitor[], clock: Clock) => {
  const abortController = new AbortController();
  for (const monitor of monitors) void runProbeLoop(monitor, clock, abortController.signal);
  return {
    checks: (): readonly HealthCheck[] => monitors.map((monitor) => monitor.check()),
    close: async (): Promise<void> => {
      abortController.abort();
      await Promise.all(monitors.map((monitor) => monitor.close?.()));
    },
  };
};

/**
 * Returns constructors for the results of the named check. Even a failure leaves `ready` true, because taking one node
 * out of a load balancer does not help against a cluster-wide fault.
 */
export const checkResultBuilders = (name: string) => ({
  ok: (detail?: string): HealthCheck => ({ name, ready: true, ...(detail !== undefined && { detail }) }),
  unknown: (detail: string): HealthCheck => ({ name, ready: true, status: 'unknown', detail }),
  problem: (status: 'warning' | 'failed', reason: string, fix: Fix): HealthCheck => {
    return { name, ready: true, status, reason, fix };
  },
});

export const findChild = ({ system, world }: MonitoredNode, name: string): TreeNode | undefined =>
  flattenTree(system.tree()).find(({ id }) => id === `${world.identity.name}/${name}`);

/** Debounces a fault, to distinguish a persistent one from the brief gaps caused by every startup and failover. */
export class DebouncedFault {
  readonly #clock: Clock;
  readonly #graceMs: number;
  #sinceMs: number | undefined;

  constructor(clock: Clock, graceMs: number) {
    this.#clock = clock;
    this.#graceMs = graceMs;
  }

  observe(isPresent: boolean): void {
    this.#sinceMs = isPresent ? (this.#sinceMs ?? this.#clock.elapsed()) : undefined;
  }

  get isPresent(): boolean {
    return this.#sinceMs !== undefined;
  }

  /** Whether every observation during the grace period has found the fault. */
  get isConfirmed(): boolean {
    return this.#sinceMs !== undefined && this.#clock.elapsed() - this.#sinceMs >= this.#graceMs;
  }
}
