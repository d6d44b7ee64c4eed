/**
 * Types and shared fields for declaring RPC methods (verbs), one-way messages (topics) and JSON events. A member is a
 * node of the cluster: either a validator, which can become the leader, or a device, which only follows.
 */
import * as z from './lazyZod.ts';
import type { Role } from './roles.ts';

/** The declaration of an RPC method. */
export interface RpcMethodSpec {
  readonly summary: string;
  readonly request: z.ZodType;
  readonly reply: z.ZodType;
  /** Roles that may send the request. */
  readonly askedBy: readonly Role[];
  /** Roles of the nodes that serve the method. */
  readonly answeredBy: readonly Role[];
  /** Whether the request may be addressed to `any`, in which case one ready validator replies. */
  readonly any: boolean;
  /** The method is read-only, so the request may be retried on any node. */
  readonly reads?: true;
  /** The method is safe but expensive to repeat, so the request is retried only if its node has failed. */
  readonly repeats?: true;
  /** Calls are written to the audit log together with the caller (`from`). */
  readonly audited?: true;
}

/** RPC methods keyed by `<concern>.<verb>`. */
export type RpcMethodTable = Readonly<Record<string, RpcMethodSpec>>;

/** A deeply read-only version of `T`. Arguments are never modified, so callers may pass read-only values. */
export type DeepReadonly<T> = unknown extends T ? T : { readonly [K in keyof T]: DeepReadonly<T[K]> };

/** The declaration of a one-way message. */
export interface TopicSpec<Message extends string = string> {
  readonly summary: string;
  /** `say` broadcasts the message, and `tell` sends it to one node. */
  readonly mode: 'say' | 'tell';
  /** The name of the wire message in protocol/messages.ts. */
  readonly radio: Message;
}

/** Topics keyed by `<concern>.<message>`. */
export type Topics = Readonly<Record<string, TopicSpec>>;

/** The declaration of a JSON event. */
export interface EventSpec {
  readonly summary: string;
  readonly payload: z.ZodObject;
  /** Roles that may publish the event. */
  readonly publishedBy: readonly Role[];
  /** Roles that may receive the event. */
  readonly readBy: readonly Role[];
  /** Whether the event is rare enough to be buffered while the publisher is disconnected. */
  readonly isBuffered?: true;
}

/** Events keyed by `event.<type>`. */
export type EventTable = Readonly<Record<string, EventSpec>>;

// ── Common fields and role groups ──

/** An unsigned 32-bit number, such as an epoch (a numbered interval of cluster time). */
export const epochSchema = z.int().min(0).max(0xffff_ffff);
export const nodeName = z.string().regex(/^[a-z0-9-]{1,32}$/, 'expected a node name that matches [a-z0-9-]{1,32}');
export const hex = (bytes: number) =>
  z
    .string()
    .regex(new RegExp(`^[0-9a-f]{${bytes * 2}}$`), `expected ${bytes} bytes in lower-case hex`)
    .describe(`${bytes} bytes, lower-case hex`);
export const base64 = z.base64().describe('Bytes, base64');
export const emptySchema = z.object({});
/** The caller's identity, a request field of every audited method. */
export const callerSchema = z
  .string()
  .max(128)
  .optional()
  .describe('The caller as user@host/pid, for the audit log. It is self-declared and not verified.');
/** The fields of every JSON event. */
export const eventFieldsSchema = z.object({
  id: z.string().describe('Identifies the change. Nodes that report the same change use the same ID.'),
  type: z.string().describe('The last token of the subject, such as `epochBegan`.'),
  node: nodeName.describe('The node that published the event.'),
  atMs: z.number().describe("When the node saw the change, in Unix ms on that node's system clock."),
});

export const allRoles: readonly Role[] = ['validator', 'device', 'client', 'host', 'operator', 'viewer'];
export const observerRoles: readonly Role[] = ['host', 'operator', 'viewer'];
export const operatorRoles: readonly Role[] = ['host', 'operator'];
export const nodeRoles: readonly Role[] = ['validator', 'device'];
/** The roles whose processes run a supervision tree. */
export const supervisingRoles: readonly Role[] = ['validator', 'device', 'host'];
/** Settings for a read-only method that any role may call on any member. */
export const publicQueryOptions = { askedBy: allRoles, answeredBy: nodeRoles, any: true, reads: true } as const;
