/** The health check of a node's application: is its module loaded, are its actors running, and can they store state? */
import { applicationSupervisorName } from '../../actors/application/supervisor.ts';
import { recommendedServerVersion, supportsFsync } from '../../bus/nats/versions.ts';
import type { HealthCheck } from '../../protocol/health.ts';
import { waitingStatusPattern } from '../../protocol/supervisor/problems.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import { flattenTree } from '../../runtime/observability/health.ts';
import type { StorageFault } from '../../runtime/world/world.ts';
import { isStoppedOrFailed, showLogFix, startChildFix } from '../status/health.ts';
import type { StorageHealth } from '../storageHealth.ts';
import { checkResultBuilders, DebouncedFault, findChild, type Monitor, type MonitoredNode } from './monitor.ts';

/** The grace period for actors that are starting and for storage that is failing. It covers a JetStream election. */
const graceMs = 10_000;

const checkName = 'application';
const { ok, problem, unknown } = checkResultBuilders(checkName);

/** Reports a module that could not be loaded. The node is not ready, because it lacks the actors that it exists for. */
export const brokenModuleMonitor = (reason: string): Monitor => ({
  probe: async () => undefined,
  check: () => ({
    name: checkName,
    ready: false,
    reason: `its application is not running: ${reason}`,
    fix: { advice: 'correct the module on that machine, and restart the node' },
  }),
});

export class ApplicationMonitor implements Monitor {
  readonly #node: MonitoredNode;
  readonly #storage: StorageHealth;
  readonly #startup: DebouncedFault;
  readonly #storageOutage: DebouncedFault;

  constructor(node: MonitoredNode, storage: StorageHealth) {
    this.#storage = storage;
    this.#node = node;
    this.#startup = new DebouncedFault(node.world.clock, graceMs);
    this.#storageOutage = new DebouncedFault(node.world.clock, graceMs);
  }

  async probe(): Promise<void> {
    const children = this.#children();
    this.#startup.observe(children.some(({ status }) => status !== 'running'));
    this.#storageOutage.observe(this.#findStorageFaults(children).length > 0);
  }

  /** Returns the application's supervisor, followed by its descendants. */
  #children(): readonly TreeNode[] {
    const supervisor = findChild(this.#node, applicationSupervisorName);
    return supervisor === undefined ? [] : flattenTree(supervisor);
  }

  #findStorageFaults(children: readonly TreeNode[]): readonly (StorageFault & { readonly id: string })[] {
    return children.flatMap(({ id }) => {
      const fault = this.#storage.faultOf(id);
      return fault === undefined ? [] : { ...fault, id };
    });
  }

  suspectsFault(): boolean {
    return this.#startup.isPresent || this.#storageOutage.isPresent;
  }

  check(): HealthCheck {
    const children = this.#children();
    return (
      this.#checkStorage(children) ?? this.#checkActors(children) ?? { ...ok('running'), ...this.#warning(children) }
    );
  }

  #checkActors(children: readonly TreeNode[]): HealthCheck | undefined {
    const logFix = showLogFix(this.#node.world.identity.name);
    const stopped = children.find(isDown);
    if (stopped !== undefined)
      return problem('failed', `${stopped.id} is ${stopped.status}`, startChildFix(stopped.id));
    const unreadable = children.find(({ state }) => waitingStatusPattern.test(state));
    if (unreadable !== undefined) return problem('failed', `${unreadable.id}: ${unreadable.state}`, logFix);
    const pending = children.findLast((child) => child.status !== 'running' && !isStoppedOrFailed(child));
    if (pending === undefined) return children.length === 0 ? unknown('starting') : undefined;
    const text = `${pending.id} is ${pending.status}${pending.lastExit?.detail ? `: ${pending.lastExit.detail}` : ''}`;
    return this.#startup.isConfirmed ? problem('failed', text, logFix) : unknown(text);
  }

  #checkStorage(children: readonly TreeNode[]): HealthCheck | undefined {
    const faults = this.#findStorageFaults(children);
    const loss = faults.find(({ isLoss }) => isLoss);
    if (loss !== undefined)
      return problem('failed', `${loss.id} has lost acknowledged data: ${loss.reason}`, {
        advice: 'restore a backup, or continue without the data',
        command: ['accept-loss'],
      });
    const [fault] = faults;
    if (fault === undefined || !this.#storageOutage.isConfirmed) return undefined;
    const fix = { advice: 'check the disks, and the validators and their nats-servers', command: ['servers'] };
    return problem('failed', `${fault.id} cannot store its state: ${fault.reason}`, fix);
  }

  /** Warns if actors are stored on a server that acknowledges a write before it is on disk. */
  #warning(children: readonly TreeNode[]): Pick<HealthCheck, 'warning'> {
    const server = this.#node.world.jetStream?.server;
    if (server === undefined || supportsFsync(server.version, server.isClustered)) return {};
    if (!children.some(({ hasKeys, isSingleton }) => hasKeys || isSingleton)) return {};
    return {
      warning: `nats-server ${server.version} cannot sync a write before it acknowledges it, so a power cut can lose stored actors; install nats-server ${recommendedServerVersion} or later`,
    };
  }
}

/** Checks whether a child stays down until an operator starts it. A child that has finished its work is not down. */
const isDown = (child: TreeNode): boolean => isStoppedOrFailed(child) && child.lastExit?.type !== 'normal';
