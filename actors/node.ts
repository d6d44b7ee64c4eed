/** The supervision tree of a node: which actors run on a validator and on a device, and which restart together. */

import type { BusCore } from '../bus/core.ts';
import type { MemberRole } from '../protocol/roles.ts';
import { readShareHeader } from '../protocol/tokens/groupKey.ts';
import { type AnyDefinition, anyDefinition } from '../runtime/core/definition/define.ts';
import { defineSupervisor } from '../runtime/supervisor/defineSupervisor.ts';
import { actor, type ChildDefinition, type SupervisorDefinition, supervisor } from '../runtime/supervisor/tree.ts';
import { publishActorEvents } from '../runtime/system/actorEvents.ts';
import { System, type SystemOptions } from '../runtime/system/system.ts';
import { createApplicationBus } from './application/bus.ts';
import { publishNodeFacts } from './application/publishFacts.ts';
import { publishClusterEvents } from './clusterEvents.ts';
import { deliveries } from './delivery/deliveries.ts';
import { LiveDeliveries, liveDeliveries } from './delivery/liveDeliveries.ts';
import { clockFact, isNodeReplacedFact } from './facts.ts';
import { keyRotation } from './identity/keyRotation.ts';
import { recordConnection } from './membership/duplicateNodes.ts';
import { enforceRevocations } from './membership/enforcement.ts';
import { membership } from './membership/membership.ts';
import { presence } from './membership/presence.ts';
import { registerTimeMetrics } from './metricsTable.ts';
import { defineRestartGroup } from './restartGroup.ts';
import { air } from './time/air.ts';
import { beacon } from './time/beacon.ts';
import { election } from './time/election.ts';
import { epoch } from './time/epoch.ts';
import { resync } from './time/resync.ts';
import { gossip } from './tokens/gossip.ts';
import { mat } from './tokens/mat.ts';
import { signer } from './tokens/signer.ts';
import type { NodeWorld } from './world.ts';

/** Returns the definition to run instead of the given one. Tests use it to inject faults. */
export type DefinitionOverride = (definition: AnyDefinition) => AnyDefinition;

export interface NodeOptions extends Omit<SystemOptions, 'tree' | 'world'> {
  readonly world: NodeWorld;
  readonly role: MemberRole;
  readonly replace?: DefinitionOverride;
  /** The actor from `radio/sampler.ts`, for nodes with a radio. The caller imports it, because it is slow to load. */
  readonly sampler?: AnyDefinition | undefined;
  /** Where `sampler` runs. Default: inline. */
  readonly samplerIn?: 'inline' | 'thread';
  /** The ledger's supervised children. The caller imports them, because only validators need them. */
  readonly ledger?: readonly ChildDefinition[] | undefined;
  /** Local dependencies of the actors, such as a nats-server. They start before the actors and stop after them. */
  readonly beneath?: readonly ChildDefinition[] | undefined;
  /** The supervisor of the user's actors (`defineApplication`), and the function with which they call this node. */
  readonly application?: { readonly supervisor: ChildDefinition; readonly askOwn: BusCore['askOwn'] } | undefined;
}

/**
 * Builds the timekeeping supervisor. Actors that depend on `epoch` restart with it, but a crash of `election` does not
 * affect `epoch`.
 */
const timeSupervisor = (role: MemberRole, overrideDefinition: DefinitionOverride): ChildDefinition => {
  const definitions: readonly AnyDefinition[] =
    role === 'validator'
      ? [anyDefinition(epoch), anyDefinition(resync), anyDefinition(election), anyDefinition(beacon)]
      : [anyDefinition(epoch), anyDefinition(resync)];
  const children = definitions.map((definition) => actor(overrideDefinition(definition)));
  return supervisor(defineRestartGroup('time', 'rest_for_one', children));
};

/**
 * Builds the supervisor for keys and tokens. `mat` depends on the keys, so it restarts with `keyRotation`. `signer` is
 * needed only for threshold signing.
 */
const identitySupervisor = (
  { role, world, sampler, samplerIn: samplerIsolation }: TreeOptions,
  overrideDefinition: DefinitionOverride,
): ChildDefinition => {
  const share = world.identity.groupShare();
  const usesThresholdSigning = share !== undefined && readShareHeader(share).threshold > 1;
  const children = [
    // The sampler handles a lost radio as a state instead of crashing, so that fault does not restart the later actors.
    ...(sampler === undefined ? [] : [actor(overrideDefinition(sampler), { isolation: samplerIsolation })]),
    actor(overrideDefinition(anyDefinition(keyRotation))),
    ...(role === 'validator' ? [actor(overrideDefinition(anyDefinition(mat)))] : []),
    ...(usesThresholdSigning ? [actor(overrideDefinition(anyDefinition(signer)))] : []),
  ];
  return supervisor(defineRestartGroup('identity', 'rest_for_one', children));
};

type TreeOptions = Required<Pick<NodeOptions, 'world' | 'role' | 'samplerIn'>> &
  Pick<NodeOptions, 'sampler' | 'ledger' | 'beneath' | 'application'>;

const nodeTree = (options: TreeOptions, overrideDefinition: DefinitionOverride): SupervisorDefinition => {
  const { role, world } = options;
  const children = [
    ...(options.beneath ?? []),
    actor(overrideDefinition(anyDefinition(membership))),
    actor(overrideDefinition(anyDefinition(presence))),
    timeSupervisor(role, overrideDefinition),
    identitySupervisor(options, overrideDefinition),
    ...(role === 'validator'
      ? [actor(overrideDefinition(anyDefinition(gossip))), actor(overrideDefinition(anyDefinition(deliveries)))]
      : []),
    ...(options.ledger ?? []),
    ...(world.air === undefined ? [] : [actor(overrideDefinition(anyDefinition(air)))]),
    ...(options.application === undefined ? [] : [options.application.supervisor]),
  ];
  return defineSupervisor({ name: 'node', strategy: 'one_for_one', children });
};

/**
 * Creates a member's node without starting it. A validator serves `ask.any` requests only while it is synchronised, so
 * that the reply comes from a node that knows the time.
 */
export const createNode = ({
  role,
  sampler,
  samplerIn: samplerIsolation = 'inline',
  ledger,
  beneath: localDependencies,
  application,
  replace: overrideDefinition = (definition) => definition,
  ...options
}: NodeOptions): System => {
  const { world } = options;
  const treeOptions = {
    role,
    world,
    sampler: world.config.hardware && sampler,
    samplerIn: samplerIsolation,
    ledger,
    beneath: localDependencies,
    application,
  };
  const systemOptions = { ...options, tree: nodeTree(treeOptions, overrideDefinition) };
  const system =
    application === undefined ? new System(systemOptions) : createApplicationSystem(systemOptions, application.askOwn);
  enforceRevocations({ ...world, facts: system.facts, memory: system.memory });
  system.facts.hear(clockFact, ({ synchronized }) => world.bus.setReady(synchronized));
  registerTimeMetrics(world, system.facts);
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
  askOwn: BusCore['askOwn'],
): System => {
  const { world } = options;
  const system: System = new System({ ...options, world: { ...world, bus: createApplicationBus(world, () => node) } });
  const node = { ...world, askOwn, facts: system.facts, memory: system.memory };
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
