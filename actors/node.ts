/** Creates the actor system of one cluster node: its supervision tree, and the services that are not actors. */

import type { BusCore } from '../bus/core.ts';
import { defineSupervisor } from '../runtime/supervisor/defineSupervisor.ts';
import type { ChildDefinition } from '../runtime/supervisor/tree.ts';
import { publishActorEvents } from '../runtime/system/actorEvents.ts';
import { System, type SystemOptions } from '../runtime/system/system.ts';
import { createApplicationBus } from './application/bus.ts';
import { publishNodeFacts } from './application/publishFacts.ts';
import { publishClusterEvents } from './clusterEvents.ts';
import { LiveDeliveries, liveDeliveries } from './delivery/liveDeliveries.ts';
import { clockFact, isNodeReplacedFact } from './facts.ts';
import { healthSource } from './membership/deviceCondition.ts';
import { recordConnection } from './membership/duplicateNodes.ts';
import { enforceRevocations } from './membership/enforcement.ts';
import { recheckExpiry } from './membership/expiredSnapshots.ts';
import { membership } from './membership/membership.ts';
import { presence } from './membership/presence.ts';
import { registerAuthorisationMetric, registerTimeMetrics } from './metricsTable.ts';
import { childrenOf, type NodeParts } from './nodeChildren.ts';

export interface NodeOptions extends Omit<SystemOptions, 'tree' | 'world'>, NodeParts {
  /** The supervisor of the user's actors (`defineApplication`), and the function with which they call this node. */
  readonly application?:
    | { readonly supervisor: ChildDefinition; readonly askOwnNode: BusCore['askOwnNode'] }
    | undefined;
}

/**
 * Creates a member's node without starting it. A validator serves requests that are addressed to any validator only
 * while it is synchronised, so that the reply comes from a node that knows the time.
 */
export const createNode = (options: NodeOptions): System => {
  const { application, role, world } = options;
  const tree = defineSupervisor({ name: 'node', strategy: 'one_for_one', children: childrenOf(options) });
  const systemOptions = { ...options, tree };
  const system =
    application === undefined
      ? new System(systemOptions)
      : createApplicationSystem(systemOptions, application.askOwnNode);
  const nodeWorld = { ...world, facts: system.facts, memory: system.memory };
  enforceRevocations(nodeWorld);
  system.facts.hear(clockFact, () => recheckExpiry(nodeWorld));
  system.facts.hear(clockFact, ({ synchronized }) => world.bus.setReady(synchronized));
  healthSource.set(system, { checks: () => options.checks?.() ?? [], tree: () => system.tree() });
  registerTimeMetrics(world, system.facts);
  registerAuthorisationMetric({ metrics: world.metrics, memory: system.memory });
  publishActorEvents(world, system.notices);
  if (role === 'validator') publishClusterEvents(world, system.facts);
  if (role === 'validator') liveDeliveries.set(system, new LiveDeliveries(system, world.identity.name));
  stopWhenReplaced(system, world.identity.name);
  world.bus.onStatus(({ type }) => {
    if (type === 'connected') recordConnection({ clock: world.clock, memory: system.memory });
  });
  return system;
};

/** Creates the system of a node that also provides `askNode` and `nodeFacts` to the user's actors. */
const createApplicationSystem = (
  options: SystemOptions & Pick<NodeOptions, 'world'>,
  askOwnNode: BusCore['askOwnNode'],
): System => {
  const { world } = options;
  const system: System = new System({ ...options, world: { ...world, bus: createApplicationBus(world, () => node) } });
  const node = { ...world, askOwnNode, facts: system.facts, memory: system.memory };
  const stopPublishing = publishNodeFacts(node);
  void system.exited.then(stopPublishing);
  return system;
};

/** These actors keep running on a replaced node, so that it can detect when the other machine is no longer running. */
const alwaysRunningActors: ReadonlySet<string> = new Set([membership.name, presence.name]);

const lastPathSegment = (id: string): string => id.slice(id.lastIndexOf('/') + 1);

/** Stops the other actors and the nats-server while another machine has taken over this node's name. */
const stopWhenReplaced = (system: System, name: string): void => {
  let stoppedChildren: readonly string[] = [];
  system.facts.hear(isNodeReplacedFact, (isReplaced) => {
    const node = system.supervisor(name);
    const runningChildren = system
      .tree()
      .children.flatMap(({ id, status }) => (status === 'stopped' ? [] : [lastPathSegment(id)]));
    for (const child of stoppedChildren) node.command('command.start', child);
    stoppedChildren = isReplaced ? runningChildren.filter((child) => !alwaysRunningActors.has(child)) : [];
    for (const child of stoppedChildren) node.command('command.stop', child);
  });
};
