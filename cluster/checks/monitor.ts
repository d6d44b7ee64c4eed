/**
 * Shared infrastructure for background health checks. They probe on a timer and report cached results, so a health
 * request never waits for a broken component. A healthy component that nobody asks about is probed only rarely.
 */
import type { NodeWorld } from '../../actors/world.ts';
import type { BusCore } from '../../bus/core.ts';
import type { Fix, HealthCheck } from '../../protocol/health.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import { flattenTree } from '../../runtime/observability/health.ts';
import type { System } from '../../runtime/system/system.ts';
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import { untilAlignedTick } from '../../timing/waiting.ts';

export interface Monitor {
  /** Tests the component and caches the result for `check`. It never rejects, because a failure is a result too. */
  probe(): Promise<void>;
  check(): HealthCheck;
  /** Whether a fault has been observed that `check` does not report yet. */
  suspectsFault?(): boolean;
  close?(): Promise<void>;
}

export interface MonitoredNode {
  readonly world: Pick<NodeWorld, 'bus' | 'clock' | 'config' | 'identity' | 'jetStream'>;
  readonly system: Pick<System, 'facts' | 'memory' | 'tree'>;
  /** Sends a request to this node's own actors, without going through NATS. */
  readonly askOwnNode: BusCore['askOwnNode'];
}

/** Interval between probes while the results are being read, or a fault is suspected. */
const probeIntervalMs = 2_000;
/** A shorter interval, used until the first result so that `status` can report one soon after startup. */
const initialProbeIntervalMs = 500;
/** Interval between probes otherwise. It bounds the age of the result that the first reader gets. */
const unwatchedProbeIntervalMs = 10_000;
/** How long a monitor counts as watched after its result was read. */
const watchedForMs = 30_000;

class ProbeLoop {
  readonly #monitor: Monitor;
  readonly #clock: Clock;
  readonly #timeout: Timeout;
  #watchedUntilMs = Number.NEGATIVE_INFINITY;
  /** Whether the loop is waiting out the long, unwatched interval, which the next reader cuts short. */
  #isResting = false;
  #isStopped = false;

  constructor(monitor: Monitor, clock: Clock) {
    this.#monitor = monitor;
    this.#clock = clock;
    this.#timeout = new Timeout(clock);
    this.#probeAfter(initialProbeIntervalMs);
  }

  read(): HealthCheck {
    this.#watchedUntilMs = this.#clock.elapsed() + watchedForMs;
    if (this.#isResting) this.#probeAfter(0);
    return this.#monitor.check();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timeout.cancel();
    await this.#monitor.close?.();
  }

  #probeAfter(delayMs: number): void {
    this.#isResting = false;
    if (!this.#isStopped) this.#timeout.start(delayMs, () => void this.#probe());
  }

  async #probe(): Promise<void> {
    this.#isResting = false;
    await this.#monitor.probe();
    const { status, reason } = this.#monitor.check();
    const isHealthy = reason === undefined && this.#monitor.suspectsFault?.() !== true;
    if (status === 'unknown') this.#probeAfter(initialProbeIntervalMs);
    else if (!isHealthy || this.#clock.elapsed() < this.#watchedUntilMs) this.#probeAfter(probeIntervalMs);
    else {
      this.#probeAfter(untilAlignedTick(this.#clock, unwatchedProbeIntervalMs));
      this.#isResting = true;
    }
  }
}

/** Runs the monitors until `close` is called. */
export const runMonitors = (monitors: readonly Monitor[], clock: Clock) => {
  const loops = monitors.map((monitor) => new ProbeLoop(monitor, clock));
  return {
    checks: (): readonly HealthCheck[] => loops.map((loop) => loop.read()),
    close: async (): Promise<void> => void (await Promise.all(loops.map((loop) => loop.stop()))),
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
