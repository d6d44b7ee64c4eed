/**
 * The interface between a node and an application's actors. Isolated actors load it at each start, so it stays small.
 */
import type { z } from 'zod';
import type { ServiceMethodName, ServiceReply, serviceMethods } from '../../protocol/service/methods.ts';
import type { SendingBus } from '../../runtime/core/definition/define.ts';
import { fact } from '../../runtime/core/messaging/facts.ts';
import type { ChildDefinition } from '../../runtime/supervisor/tree.ts';

/**
 * The function that an `actors` module exports as `children`. It returns the supervised children of one node. `mac` is
 * the node's MAC address in hex.
 */
export type NodeChildren = (node: {
  readonly name: string;
  readonly role: 'validator' | 'device';
  readonly mac: string;
}) => readonly ChildDefinition[];

/**
 * The values that a node publishes to your actors: `epoch`, `leader`, `keys` and `revocations`. Turn them into events
 * with `hears`, or read them with `world.facts.get`.
 */
export const nodeFacts = {
  /** The current epoch, once the node knows it. `synchronized` is false while the node receives no beacons. */
  epoch: fact<{ readonly epoch: number; readonly synchronized: boolean }>('epoch.current'),
  /** The leader, or null while this node knows of none. `self` is true on the leader. */
  leader: fact<{ readonly name: string; readonly term: number; readonly self: boolean } | null>('election.leader'),
  /** Identifies the node's newest keys, or is null while it has none. Only a device has a `pseudonym`, in hex. */
  keys: fact<{ readonly epoch: number; readonly pseudonym: string | undefined } | null>('keyRotation.keys'),
  /** The IDs of the recently revoked tokens, in hex. */
  revocations: fact<{ readonly matIds: readonly string[] }>('gossip.revocations'),
} as const;

/** Requests with this prefix go to the node's local service, and never reach the network. */
export const serviceMethodPrefix = 'service.';

/**
 * Calls a method of the local API (docs/client.md) on the node that runs this actor, such as `get_key_material` or
 * `issue_mat_token`. The node's role determines what is allowed.
 * @throws IsochronError with a code such as `KEYS_DENIED`, `ROLE_DENIED` or `BAD_REQUEST`
 */
export const askNode = <M extends Exclude<ServiceMethodName, 'get_health'>>(
  bus: Pick<SendingBus, 'node' | 'ask'>,
  method: M,
  request: z.input<(typeof serviceMethods)[M]['request']>,
): Promise<ServiceReply<M>> => bus.ask(bus.node, serviceMethodPrefix + method, request) as Promise<ServiceReply<M>>;
