/**
 * The JSON request/reply protocol between replicas and `isochron replicate serve`. A caller's identity comes from its
 * NATS account, so a request cannot impersonate another member.
 *
 * The *host* is the process that runs the server. The `ask` field of a request holds its type. A `share` is a sync
 * group, and a `region` is the name of one replica in it.
 */
import { z } from 'zod';
import { utf8 } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { type Nkey, nkeyOf } from '../../protocol/identity/identity.ts';
import { replicaNamePattern } from './change.ts';

/** The subject on which members send requests to the host. The NATS account of every sync group imports it. */
export const hostSubject = 'isochron.host';
/** Subject prefix for join requests. The invitation's public key is appended. */
export const joinSubject = 'isochron.join.';

/**
 * Inbox prefix for replies in peer-to-peer transfers. It is the only inbox that read-only replicas may publish to, so
 * they cannot forge server replies. The content itself is verified by its hash.
 */
export const peerInbox = '_INBOX.lent';

/** The host name in every folder server's certificate. It is a constant, because the server's address may change. */
export const certificateHostName = 'isochron-replicate';
/** The name of every folder server's CA. The CAs differ only in their keys. */
export const caName = 'folders';

export const toTlsUrls = (addresses: readonly string[]): string =>
  addresses.map((address) => `tls://${address}`).join(',');

/** How long an invitation is valid. */
export const invitationLifetimeMs = 86_400_000;
export const invitationExpiredText =
  'this invitation is no longer valid: it was used, is more than a day old, or was cancelled by the removal of a member or by rotate-key. Create a new one with: isochron replicate invite';

const accessLevelSchema = z.enum(['write', 'read']);
/** A replica's access level in a sync group. */
export type AccessLevel = z.infer<typeof accessLevelSchema>;

const nameSchema = z.string().regex(replicaNamePattern);
const publicNkeySchema = z.string().regex(/^U[A-Z2-7]{55}$/);

/** An invitation as the server stores it. The server knows only the public key derived from the secret. */
export const invitationSchema = z.object({
  key: publicNkeySchema,
  /** The access level that the invitation grants. */
  may: accessLevelSchema,
  /** The suggested name for the new replica. */
  region: nameSchema.optional(),
  untilMs: z.number(),
  /** Whether more than one folder may use the invitation. */
  isForAll: z.boolean().optional(),
  /** The key of an encrypted sync group, encrypted with the invitation secret. */
  shareKey: z.string().max(100_000).optional(),
});
export type HostInvitation = z.infer<typeof invitationSchema>;

export const hostRequestSchema = z.discriminatedUnion('ask', [
  z.object({ ask: z.literal('state') }),
  z.object({ ask: z.literal('invite'), invitation: invitationSchema.omit({ untilMs: true }) }),
  z.object({ ask: z.literal('remove'), region: nameSchema }),
  z.object({ ask: z.literal('revokeInvitations') }),
]);
export type HostRequest = z.infer<typeof hostRequestSchema>;

export const joinSchema = z.object({
  region: nameSchema,
  /** Whether the user chose the name. If not, the server may append a number. */
  isChosen: z.boolean(),
  /** The replica's public key, used both for signing changes and for authentication. */
  key: publicNkeySchema,
  /** A new key, encrypted with the invitation secret. It is used if this is the first member of an encrypted group. */
  firstKey: invitationSchema.shape.shareKey,
});
export type ReplicaJoinRequest = z.infer<typeof joinSchema>;

const joinReplySchema = z.object({ region: nameSchema, share: nameSchema, shareKey: z.string().optional() });

const hostStateSchema = z.object({
  /** The caller's access level. */
  may: accessLevelSchema,
  /** The server's current `host:port` addresses. */
  addresses: z.array(z.string().regex(/^[!-~]+$/)),
  /** The members of the sync group, each with its access level and public key. */
  people: z.array(z.object({ region: nameSchema, may: accessLevelSchema, key: publicNkeySchema })),
  /** Remaining storage capacity in bytes. */
  freeBytes: z.number(),
  isNearlyFull: z.boolean(),
  /** Whether the server's disk is completely full. */
  isDiskFull: z.boolean(),
});
export type HostState = z.infer<typeof hostStateSchema>;

const replySchemas = {
  state: hostStateSchema,
  invite: z.object({ untilMs: z.number() }),
  remove: z.object({}),
  revokeInvitations: z.object({}),
  join: joinReplySchema,
};
type RequestKind = keyof typeof replySchemas;
export type HostReply<Kind extends RequestKind> = z.infer<(typeof replySchemas)[Kind]>;

const failureSchema = z.object({ error: z.object({ code: z.string(), status: z.number(), message: z.string() }) });

/**
 * Parses a reply from the host.
 * @throws IsochronError if the reply is an error
 */
export const parseHostReply = <Kind extends RequestKind>(kind: Kind, text: string): HostReply<Kind> => {
  const payload: unknown = JSON.parse(text);
  const failure = failureSchema.safeParse(payload);
  if (!failure.success) return replySchemas[kind].parse(payload) as HostReply<Kind>;
  const { code, message, status } = failure.data.error;
  throw new IsochronError(code, status, message);
};

/** Derives the NATS credentials for joining from an invitation secret. */
export const invitationCredentials = (secret: Uint8Array): Nkey =>
  nkeyOf(sha256(utf8('isochron invitation login'), secret));

/** A server counts as nearly full when less than this fraction of its storage limit is free. */
export const nearlyFullFraction = 0.1;
