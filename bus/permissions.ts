/**
 * The NATS permissions of each role, generated from the tables of RPC methods and events, and enforced by the server.
 *
 * - A node can publish only on subjects that contain its own name as `<from>`, so receivers can trust that name.
 * - Nodes reply through `allow_responses` (one reply per request, within a minute) and cannot otherwise publish to
 * inboxes. If they could, a node that knows a requester's inbox could reply in place of another.
 * - A node does not receive its own messages, even on a second connection. `allow_responses` lets a receiver publish on
 * any reply subject despite deny rules (observed on 2.9.10), so a node that could send to itself could impersonate the
 * host. Two colluding nodes still can, once per message.
 * - JetStream is not available in this account, because a consumer's deliver subject or the reply subject of a get
 * makes the server publish stored bytes on any subject. It has its own account (`clusterAccounts` in
 * bus/nats/serverConfig.ts).
 *
 * test/bus/permissions.integration.test.ts checks each rule against a real server.
 *
 * Subjects contain a mode: `say` (broadcast), `tell` (unicast), `ask` (request) or `live` (inspection of actors). The
 * role `host` is the process that supervises a machine's nodes and nats-servers.
 */

import type { EventSpec, RpcMethodTable } from '../protocol/declaration.ts';
import { events } from '../protocol/events.ts';
import type { Role } from '../protocol/roles.ts';
import { verbs as verbTable } from '../protocol/verbs.ts';
import { discoveryKinds, discoveryPrefix, validatorQueueGroup } from './discovery.ts';
import { applicationMethodPrefix, subjectsOf } from './subjects.ts';

export interface Permissions {
  readonly publish: readonly string[];
  /** Subjects that are excluded from `publish`. */
  readonly publishDenied: readonly string[];
  /** Each entry is `subject` or `subject queue`. */
  readonly subscribe: readonly string[];
  /** Subjects that are excluded from `subscribe`. */
  readonly denied: readonly string[];
  /** Whether the user may send one reply to each received message, within a minute. */
  readonly responds: boolean;
}

/** The roles that serve requests. The other roles only send them. */
const nodeRoles: ReadonlySet<Role> = new Set(['validator', 'device', 'client', 'host']);
/** Roles that may watch the whole cluster. */
const watcherRoles: ReadonlySet<Role> = new Set(['host', 'operator', 'viewer']);
/** The roles of the nodes that run an application's actors, and may call their RPC methods. */
const applicationRoles: ReadonlySet<Role> = new Set(['validator', 'device']);
const discoverySubjects = discoveryKinds.flatMap((kind) => [
  `${discoveryPrefix}${kind}`,
  `${discoveryPrefix}${kind}.>`,
]);

/**
 * Returns the permissions of one user. Operators and viewers use their role as their name.
 * @throws BusNameError if the cluster or node name cannot be used in a subject
 */
export const permissionsFor = (
  cluster: string,
  node: string,
  role: Role,
  verbs: RpcMethodTable = verbTable,
): Permissions => {
  const { prefix, live, unicastPrefix, requestPrefix, anyRequestPrefix, inbox } = subjectsOf(cluster, node);
  const isNode = nodeRoles.has(role);
  const isWatcher = watcherRoles.has(role);
  const callableMethods = Object.keys(verbs).filter((verb) => verbs[verb]?.askedBy.includes(role));
  const eventsWithout = (right: 'publishedBy' | 'readBy'): readonly string[] =>
    Object.entries<EventSpec>(events).flatMap(([topic, spec]) => (spec[right].includes(role) ? [] : [topic]));
  // The host may receive its own messages, because it may publish everything anyway, and watches its own inspection
  // streams.
  const ownMessages =
    isNode && role !== 'host'
      ? [
          `${prefix}say.${node}.>`,
          `${unicastPrefix}${node}.>`,
          `${requestPrefix}${node}.>`,
          `${anyRequestPrefix}${node}.>`,
        ]
      : [];
  return {
    publish: [
      ...(isNode ? [`${prefix}say.${node}.>`, `${prefix}tell.*.${node}.>`, `${live}>`] : []),
      ...callableMethods.map((verb) => `${prefix}ask.*.${node}.${verb}`),
      ...(applicationRoles.has(role) ? [`${prefix}ask.*.${node}.${applicationMethodPrefix}*`] : []),
      ...(isWatcher ? discoverySubjects : []),
    ],
    publishDenied: isNode ? eventsWithout('publishedBy').map((topic) => `${prefix}say.${node}.${topic}`) : [],
    subscribe: [
      `${prefix}say.>`,
      ...(isNode ? [`${unicastPrefix}>`, `${requestPrefix}>`, `${discoveryPrefix}>`] : []),
      ...(role === 'validator' ? [`${anyRequestPrefix}> ${validatorQueueGroup}`] : []),
      ...(isWatcher ? [`${prefix}live.>`] : []),
      // The web UI draws elections. These messages are not secret: the receivers' inspection streams show them too.
      ...(isWatcher && !isNode ? [`${prefix}tell.*.*.election.*`] : []),
      `${inbox}>`,
    ],
    denied: [...ownMessages, ...eventsWithout('readBy').map((topic) => `${prefix}say.*.${topic}`)],
    responds: isNode,
  };
};
