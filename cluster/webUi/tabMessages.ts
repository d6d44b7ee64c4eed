/**
 * The JSON messages between a browser tab and the web UI's server, on the WebSocket `bus`. A tab names a node and a
 * method or topic. It never names a subject or a sender, so it cannot choose its role.
 */

import { z } from 'zod';
import { nodeName, type RpcMethodTable } from '../../protocol/declaration.ts';
import type { ErrorDetails } from '../../protocol/errors.ts';
import type { Site } from '../../protocol/membership/observation.ts';
import { supervisorMethods } from '../../protocol/supervisor/verbs.ts';
import { verbs } from '../../protocol/verbs.ts';

/** The role of a web UI server, which applies to all of its tabs. */
export type UiRole = 'viewer' | 'operator';

/** The response to `/about`, which needs no token. */
export interface ServerInfo {
  readonly version: string;
  /** Null if the request lacks this server's token. */
  readonly role: UiRole | null;
  readonly cluster: string | null;
  /** The public system key, which authorises the cluster's administrator. */
  readonly systemKey: string | null;
  /** The cluster's layout, for planning membership changes. */
  readonly site?: Site | undefined;
  /** Where the applications run, if the UI shows them instead of a cluster. */
  readonly server?: string | undefined;
  /** Whether the UI shows synced folders. */
  readonly hasFolders: boolean;
}

/** A membership is authorised by its signature. The delivery list is a read that only one validator can serve. */
const otherUiMethods: ReadonlySet<string> = new Set(['membership.push', 'delivery.list']);

/**
 * Whether a tab may call a method. The web UI uses reads and the methods for supervisors and actors, and each method's
 * declaration says which roles may call it.
 */
export const mayCall = (role: UiRole, verb: string): boolean => {
  const spec = Object.hasOwn(verbs, verb) ? (verbs as RpcMethodTable)[verb] : undefined;
  if (spec === undefined || !spec.askedBy.includes(role)) return false;
  return spec.reads === true || verb in supervisorMethods || otherUiMethods.has(verb);
};

/** Selects broadcasts (`say`) or unicast messages (`tell`) between nodes. */
const messageFilterSchema = z.union([
  z.object({ mode: z.literal('say'), topic: z.enum(['election.*', 'beacon.beacon']) }),
  z.object({ mode: z.literal('tell'), topic: z.literal('election.*') }),
]);
export type MessageFilter = z.infer<typeof messageFilterSchema>;

export const tabRequestSchema = z.discriminatedUnion('type', [
  z.object({ type: z.literal('ask'), to: nodeName, verb: z.string(), payload: z.unknown(), timeoutMs: z.number() }),
  /** Makes a round trip to the NATS server. */
  z.object({ type: z.literal('ping') }),
  /** Lists the applications that run without a cluster. */
  z.object({ type: z.literal('applications') }),
  /** Subscribes to the inspection events of a node's actors. */
  z.object({ type: z.literal('watch'), node: nodeName }),
  /** Subscribes to copies of the messages between nodes. */
  z.object({ type: z.literal('observe'), filter: messageFilterSchema }),
  /** Ends the subscription with the same id. */
  z.object({ type: z.literal('unsubscribe') }),
]);
export type TabRequest = z.infer<typeof tabRequestSchema>;

/** The tab chooses the id, and the server repeats it in the reply, or in each message of a subscription. */
export const tabMessageSchema = z.object({ id: z.int(), request: z.unknown() });

export interface WatchedEvent {
  readonly actor: string;
  readonly envelope: unknown;
}

export interface ObservedMessage {
  readonly from: string;
  /** Undefined for a broadcast. */
  readonly to: string | undefined;
  readonly base64: string;
}

export interface RequestFailure {
  readonly code: string;
  readonly status: number;
  readonly message: string;
  readonly details: ErrorDetails;
  /** Whether a node replied with this error. Otherwise, it arose in the web UI's server. */
  readonly isRemote: boolean;
}

export type ServerMessage =
  /** The server has connected to the bus, and now accepts requests. */
  | { readonly type: 'ready' }
  /** The server could not connect to the bus or has lost it, and closes the WebSocket. */
  | { readonly type: 'closing'; readonly reason: string }
  | { readonly type: 'result'; readonly id: number; readonly value: unknown }
  | { readonly type: 'failure'; readonly id: number; readonly error: RequestFailure };
