/**
 * The one table of a node's supervised children. The supervision tree, the names that applications may not use, the
 * list of statecharts and the simulator's crash targets are all derived from it.
 */
import type { MemberRole } from '../protocol/roles.ts';
import { readShareHeader } from '../protocol/tokens/groupKey.ts';
import { type AnyDefinition, anyDefinition } from '../runtime/core/definition/define.ts';
import { actor, type ChildDefinition, supervisor } from '../runtime/supervisor/tree.ts';
import { deliveries } from './delivery/deliveries.ts';
import { keyRotation } from './identity/keyRotation.ts';
import { membership } from './membership/membership.ts';
import { presence } from './membership/presence.ts';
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

/** What decides the children of one node. */
export interface NodeParts {
  readonly world: NodeWorld;
  readonly role: MemberRole;
  /** Returns the definition to run instead of the given one. Tests use it to inject faults. */
  readonly replace?: (definition: AnyDefinition) => AnyDefinition;
  /** The actor from `radio/sampler.ts`, for nodes with a radio. The caller imports it, because it is slow to load. */
  readonly sampler?: AnyDefinition | undefined;
  /** Where `sampler` runs. Default: inline. */
  readonly samplerIn?: 'inline' | 'thread';
  /** The ledger's supervised children. The caller imports them, because only validators need them. */
  readonly ledger?: readonly ChildDefinition[] | undefined;
  /** Local dependencies of the actors, such as a nats-server. They start before the actors and stop after them. */
  readonly beneath?: readonly ChildDefinition[] | undefined;
  /** The supervisor of the user's actors (`defineApplication`). */
  readonly application?: { readonly supervisor: ChildDefinition } | undefined;
}

/** A row has at most one of `definition`, `strategy` and `supply`. Without any, it only reserves its name. */
interface NodeChild {
  /** The child's supervisor. Default: the node's root. */
  readonly parent?: string;
  /** Default: the child runs on every node. */
  readonly runsOn?: (node: NodeParts) => boolean;
  /** Makes the child an actor. */
  readonly definition?: AnyDefinition;
  /** Makes the child the supervisor of the rows that have it as their `parent`. */
  readonly strategy?: 'rest_for_one';
  /** Returns a child that the node's creator has supplied. */
  readonly supply?: (node: NodeParts) => readonly ChildDefinition[] | undefined;
}

const isValidator = ({ role }: NodeParts): boolean => role === 'validator';

const usesThresholdSigning = ({ world }: NodeParts): boolean => {
  const share = world.identity.groupShare();
  return share !== undefined && readShareHeader(share).threshold > 1;
};

const effectiveDefinition = ({ replace }: NodeParts, definition: AnyDefinition): AnyDefinition =>
  replace?.(definition) ?? definition;

const supplySampler = (node: NodeParts): readonly ChildDefinition[] =>
  node.sampler === undefined || node.world.config.hardware === undefined
    ? []
    : [actor(effectiveDefinition(node, node.sampler), { isolation: node.samplerIn ?? 'inline' })];

/** The children by name. Siblings start in this order. */
const nodeChildren = {
  server: { supply: ({ beneath }) => beneath },
  'nats-server': { parent: 'server' },

  membership: { definition: anyDefinition(membership) },
  presence: { definition: anyDefinition(presence) },

  // Actors that depend on `epoch` restart with it, but a crash of `election` does not affect `epoch`.
  time: { strategy: 'rest_for_one' },
  epoch: { parent: 'time', definition: anyDefinition(epoch) },
  resync: { parent: 'time', definition: anyDefinition(resync) },
  election: { parent: 'time', definition: anyDefinition(election), runsOn: isValidator },
  beacon: { parent: 'time', definition: anyDefinition(beacon), runsOn: isValidator },

  // `mat` issues admission tokens. It depends on the keys, so it restarts with `keyRotation`. The sampler handles a
  // lost radio as a state instead of crashing, so that fault does not restart the later actors.
  identity: { strategy: 'rest_for_one' },
  sampler: { parent: 'identity', supply: supplySampler },
  keyRotation: { parent: 'identity', definition: anyDefinition(keyRotation) },
  mat: { parent: 'identity', definition: anyDefinition(mat), runsOn: isValidator },
  signer: { parent: 'identity', definition: anyDefinition(signer), runsOn: usesThresholdSigning },

  gossip: { definition: anyDefinition(gossip), runsOn: isValidator },
  deliveries: { definition: anyDefinition(deliveries), runsOn: isValidator },

  chain: { supply: ({ ledger }) => ledger },
  ledger: { parent: 'chain' },
  sync: { parent: 'chain' },
  incrementalSync: { parent: 'chain' },
  parallelSync: { parent: 'chain' },
  fastSync: { parent: 'chain' },

  // `air` carries the leader's time beacons over UDP.
  air: { definition: anyDefinition(air), runsOn: ({ world }) => world.air !== undefined },
  app: { supply: ({ application }) => application && [application.supervisor] },

  // These are added while the node is running: the actors that show share deliveries (liveDeliveries.ts), and `region`,
  // which syncs a folder (replication/process/nodeFolder.ts).
  recentDeliveries: {},
  region: {},
  conflictResolver: { parent: 'region' },
  folder: { parent: 'region' },
  replication: { parent: 'region' },
} satisfies Readonly<Record<string, NodeChild>>;

export type NodeChildName = keyof typeof nodeChildren;
type NodeActorName = {
  [Name in NodeChildName]: (typeof nodeChildren)[Name] extends { readonly definition: unknown } ? Name : never;
}[NodeChildName];

const rows = Object.entries<NodeChild>(nodeChildren) as [NodeChildName, NodeChild][];

/** The names of all children that a node can have. */
export const nodeChildNames: readonly NodeChildName[] = rows.map(([name]) => name);

/** The actors that the table defines. The sampler, the ledger and folder sync are loaded only on demand. */
export const nodeActors: ReadonlyMap<NodeActorName, AnyDefinition> = new Map(
  rows.flatMap(([name, { definition }]) => (definition === undefined ? [] : [[name as NodeActorName, definition]])),
);

/** Returns the children of one of a node's supervisors, or of its root. */
export const childrenOf = (node: NodeParts, parent?: string): readonly ChildDefinition[] =>
  rows.flatMap(([name, child]) => {
    if (child.parent !== parent || child.runsOn?.(node) === false) return [];
    if (child.definition !== undefined) return [actor(effectiveDefinition(node, child.definition))];
    if (child.strategy !== undefined)
      return [supervisor(defineRestartGroup(name, child.strategy, childrenOf(node, name)))];
    return child.supply?.(node) ?? [];
  });
