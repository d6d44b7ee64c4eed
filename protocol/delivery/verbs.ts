/**
 * The RPC methods of share delivery (docs/delivery.md). REST and gRPC clients use the same messages, so fields are in
 * snake_case. Bytes are base64, and times are Unix milliseconds.
 *
 * A backup is a secret that has been split into shares. A client, or holder, stores one share, and a delivery is the
 * transfer of that share. Sealed means encrypted for one recipient. Resharing gives new holders their own shares
 * without reconstructing the secret.
 */

import { allRoles, base64, callerSchema, hex, observerRoles, type RpcMethodTable } from '../declaration.ts';
import * as z from '../lazyZod.ts';
import { envelopeSchema } from '../membership/envelope.ts';
import { dealerMethods } from './dealerVerbs.ts';
import {
  backupId,
  clientNameSchema,
  deliveryId,
  fixedBase64Schema,
  operatorMethodOptions,
  timestampSchema,
  validatorMethodOptions,
} from './fields.ts';
import {
  batchSizeMax,
  curveSignatureBytes,
  publicKeyBytes,
  reasonCharsMax,
  sealAlgorithm,
  sealedSubShareBytes,
  sharesMax,
  sharesMin,
} from './limits.ts';

const statuses = ['PENDING', 'DELIVERED', 'CONFIRMED', 'FAILED'] as const;
const statusSchema = z.enum(statuses, `expected one of ${statuses.join(', ')}`);
const reasonSchema = z.string().max(reasonCharsMax);

const signatureFields = {
  nonce: fixedBase64Schema(16).describe('A random value that is unique to this request.'),
  timestamp: timestampSchema.describe('When the request was signed.'),
  signature: fixedBase64Schema(curveSignatureBytes).describe(
    "The client's signature over the fields listed in docs/wire.md.",
  ),
};

const algorithmSchema = z
  .literal(sealAlgorithm, `expected ${sealAlgorithm}, the only supported algorithm`)
  .optional()
  .describe('The algorithm that seals the share.');

const shareRequestSchema = z.object({
  client_id: clientNameSchema,
  backup_id: backupId,
  client_public_key: fixedBase64Schema(publicKeyBytes).describe('Must match the registered key.'),
  ...signatureFields,
  algorithm: algorithmSchema,
});
export type ShareRequest = z.infer<typeof shareRequestSchema>;

const shareReplySchema = z.object({
  delivery_id: deliveryId,
  encrypted_share: base64,
  signature: fixedBase64Schema(64).describe('Ed25519 signature by `server_key`.'),
  timestamp: timestampSchema.describe('When the share was sealed.'),
  share: z.int().min(1).max(sharesMax).describe('Index of the share in its backup.'),
  server_key: fixedBase64Schema(32),
  server_key_until: timestampSchema,
  server_key_proof: fixedBase64Schema(64).describe(
    "Signature by the validator's member key that certifies `server_key`.",
  ),
  algorithm: algorithmSchema,
  system_key: z.string().max(64).optional().describe("The cluster's public system key (`U…`)."),
  system_key_proof: fixedBase64Schema(32)
    .optional()
    .describe("A MAC from the share's creator that authenticates `system_key`."),
});
export type ShareReply = z.infer<typeof shareReplySchema>;

const batchRequestSchema = z.object({
  client_id: clientNameSchema,
  backup_ids: z.array(backupId).min(1).max(batchSizeMax),
  client_public_key: fixedBase64Schema(publicKeyBytes).describe('Must match the registered key.'),
  ...signatureFields,
  algorithm: algorithmSchema,
});
export type BatchRequest = z.infer<typeof batchRequestSchema>;

const rejectedShareSchema = z.object({ backup_id: backupId, code: z.string(), message: z.string() });
const batchReplySchema = z.object({
  shares: z.array(shareReplySchema.extend({ backup_id: backupId })),
  refused: z
    .array(rejectedShareSchema)
    .describe(
      'Undelivered shares, each with the error code that an individual request would return. Retry shares that failed with `BATCH_FULL`.',
    ),
});
export type BatchReply = z.infer<typeof batchReplySchema>;

const confirmationSchema = z.object({
  delivery_id: deliveryId,
  client_id: clientNameSchema,
  received_successfully: z.boolean(),
  proof: fixedBase64Schema(32)
    .optional()
    .describe('Proof that the client has read the share. Required if `received_successfully` is true.'),
  reason: reasonSchema.optional().describe('Why the share was not received.'),
  ...signatureFields,
  evidence: fixedBase64Schema(curveSignatureBytes)
    .optional()
    .describe("For a share created by resharing, a signature made with the share's value."),
});
export type Confirmation = z.infer<typeof confirmationSchema>;
const confirmationReplySchema = z.object({ confirmed: z.boolean(), message: z.string() });
export type ConfirmationReply = z.infer<typeof confirmationReplySchema>;

const statusQuerySchema = z.object({ delivery_id: deliveryId, client_id: clientNameSchema, ...signatureFields });
export type StatusQuery = z.infer<typeof statusQuerySchema>;

const deliveryRecordSchema = z.object({
  delivery_id: deliveryId,
  client_id: clientNameSchema,
  backup_id: backupId,
  status: statusSchema,
  created_at: timestampSchema,
  delivered_at: timestampSchema.optional(),
  confirmed_at: timestampSchema.optional(),
  retry_count: z.int().min(0),
  last_error: z.string(),
  asked_at: timestampSchema
    .optional()
    .describe('When the client was last asked to prove that it can still read the share.'),
  proven_at: timestampSchema
    .optional()
    .describe('When the client last proved that it can still read the confirmed share.'),
  is_replaced: z.boolean().optional().describe('Whether newer shares have replaced this one.'),
});
export type DeliveryRecord = z.infer<typeof deliveryRecordSchema>;

const contributionSchema = z.object({
  client_id: clientNameSchema,
  reshare_id: hex(16),
  points: base64.describe('Commitments that the parts are verified against, 33 bytes each.'),
  parts: z
    .array(fixedBase64Schema(sealedSubShareBytes))
    .min(sharesMin)
    .max(sharesMax)
    .describe("One part for each new client, sealed for that client's key."),
  ...signatureFields,
  marks: base64.optional().describe('A 16-byte MAC for each new client that authenticates the system key.'),
});
export type Contribution = z.infer<typeof contributionSchema>;
const contributionReplySchema = z.object({
  taken: z.int().min(0).max(sharesMax).describe('Number of clients that have contributed.'),
  needed: z.int().min(0).max(sharesMax),
});
export type ContributionReply = z.infer<typeof contributionReplySchema>;

const holderSchema = z.object({
  client_id: clientNameSchema,
  since: timestampSchema.describe('When the key was registered, or when the client was removed.'),
  state: z
    .enum(['approved', 'registered', 'removed'])
    .describe('`approved` means that an administrator signed the key.'),
  held: z.int().min(0).describe('Number of shares that the client has confirmed.'),
  waiting: z.int().min(0).describe('Number of shares that the client has not yet fetched from the server.'),
  overdue: z.int().min(0).describe('Number of shares with an outstanding proof request.'),
  seen_at: timestampSchema.optional().describe('When the client last fetched, confirmed or proved a share.'),
  admin: z.string().optional().describe('The administrator who signed the key (`U…`).'),
  is_former: z
    .boolean()
    .optional()
    .describe(
      'Whether the signing administrator has been replaced. If so, the client receives no new shares until a current administrator signs its key.',
    ),
});
export type Holder = z.infer<typeof holderSchema>;

const deliveryStepSchema = z.object({
  at: timestampSchema,
  status: statusSchema,
  retry_count: z.int().min(0),
  error: z.string(),
});
export type DeliveryStep = z.infer<typeof deliveryStepSchema>;

const deliveryEventSchema = z.object({
  at: timestampSchema,
  did: z.string().describe('The action, such as shared, delivered, confirmed, removed or restored.'),
  client_id: z.string().describe('The affected client, or empty if there is none.'),
  backup_id: z.string().describe('The affected backup, or empty if there is none.'),
  who: z
    .string()
    .describe('The client or user who performed the action. User names are self-declared and not verified.'),
  /** Details of the action, such as the name of the restored backup. */
  more: z.string(),
});
export type DeliveryEvent = z.infer<typeof deliveryEventSchema>;

const backupNamesSchema = z.record(z.string(), z.string()).optional().describe('Backup names, keyed by backup ID.');
/** A single line of printable text. */
const backupName = z
  .string()
  .max(100)
  .regex(/^[^\p{Cc}\p{Cf}\p{Zl}\p{Zp}]*$/u, 'expected one line of text');

/** Maximum number of deliveries in one reply. */
export const deliveriesPerReplyMax = 500;

const deliveryCountsSchema = z.object({
  PENDING: z.int().min(0),
  DELIVERED: z.int().min(0),
  CONFIRMED: z.int().min(0),
  FAILED: z.int().min(0),
});
export type DeliveryCounts = z.infer<typeof deliveryCountsSchema>;

const shareUsabilitySchema = z.object({
  usable: z.int().min(0).describe('Number of confirmed shares of current backups that their holders can still use.'),
  reshare_due: z
    .array(
      z.object({
        backup_id: backupId,
        threshold: z.int().min(0),
        total: z.int().min(0),
        usable: z.int().min(0),
        lost: z.array(
          z.object({ client_id: clientNameSchema, reason: z.enum(['removed', 'key_replaced', 'proof_overdue']) }),
        ),
      }),
    )
    .describe('The backups that have lost a share, the most endangered first.'),
});
export type ShareUsability = z.infer<typeof shareUsabilitySchema>;

const secondsSchema = z.number().min(0);

const approvalSchema = z.object({
  signature: fixedBase64Schema(64).describe('Signature over the fields listed in docs/wire.md.'),
  admin_proof: z
    .unknown()
    .optional()
    .describe("The administrator's authorisation, if it differs from the one in the membership."),
});
export type Approval = z.infer<typeof approvalSchema>;

/** Any role may call these methods because the holder signs each request. */
const clientMethodOptions = { askedBy: allRoles, ...validatorMethodOptions } as const;
const observerMethodOptions = { askedBy: observerRoles, ...validatorMethodOptions } as const;

export const deliveryMethods = {
  ...dealerMethods,
  'delivery.register': {
    summary: 'Registers the public key of a client that will hold shares.',
    request: z.object({
      client_id: clientNameSchema,
      public_key: fixedBase64Schema(publicKeyBytes),
      replace: z.boolean().optional().describe("Allows replacing the client's existing key. Requires `approval`."),
      approval: approvalSchema.optional().describe("An administrator's signature."),
      by: callerSchema,
    }),
    reply: z.object({
      client_id: clientNameSchema,
      held: z
        .array(backupId)
        .optional()
        .describe('If a key was replaced, the backups in which the client had a share.'),
      undeliverable: z
        .array(backupId)
        .optional()
        .describe('If a key was replaced, the backups whose uncollected share only a previous key can open.'),
      names: backupNamesSchema,
    }),
    ...operatorMethodOptions,
  },
  'delivery.request': {
    summary: "Returns a client's share, sealed for its key.",
    request: shareRequestSchema,
    reply: shareReplySchema,
    ...clientMethodOptions,
  },
  'delivery.batch': {
    summary: "Fetches a client's shares for several backups with a single signed request.",
    request: batchRequestSchema,
    reply: batchReplySchema,
    ...clientMethodOptions,
  },
  'delivery.confirm': {
    summary: 'Reports whether a client could read its share, with a proof.',
    request: confirmationSchema,
    reply: confirmationReplySchema,
    ...clientMethodOptions,
  },
  'delivery.status': {
    summary: 'Returns the status of a delivery to its client.',
    request: statusQuerySchema,
    reply: deliveryRecordSchema,
    ...clientMethodOptions,
  },
  'delivery.contribute': {
    summary: "Submits a holder's contribution to a resharing.",
    request: contributionSchema,
    reply: contributionReplySchema,
    ...clientMethodOptions,
  },
  'delivery.reshare': {
    summary: 'Starts resharing a backup to other clients without recovering the secret, or reports resharing progress.',
    request: z.object({
      backup_id: backupId,
      threshold: z
        .int()
        .min(sharesMin)
        .max(sharesMax)
        .optional()
        .describe('Number of new shares needed to recover the secret.'),
      to: z
        .array(clientNameSchema)
        .min(sharesMin)
        .max(sharesMax)
        .optional()
        .describe('The clients that receive the new shares.'),
      cancel: z.boolean().optional().describe('Cancels the resharing in progress.'),
      circle: envelopeSchema.optional().describe('The names and keys of the new holders, signed by an administrator.'),
      by: callerSchema,
    }),
    reply: z.object({
      backup_id: backupId,
      state: z
        .enum(['splitting', 'delivering', 'replaced', 'cancelled'])
        .describe(
          '`splitting`: waiting for the old holders to contribute. `delivering`: waiting for the new holders to fetch their shares.',
        ),
      next_backup_id: backupId.optional().describe('The backup ID of the new shares.'),
      threshold: z.int().min(sharesMin).max(sharesMax).optional(),
      to: z.array(clientNameSchema).optional(),
      needed: z.int().min(0).optional().describe('Number of clients that must contribute.'),
      from: z.array(clientNameSchema).optional().describe('Clients that can contribute.'),
      taken: z.array(clientNameSchema).optional().describe('Clients that have contributed.'),
      refused: z.array(clientNameSchema).optional().describe('Clients whose contribution did not match their share.'),
      unproven: z
        .array(clientNameSchema)
        .optional()
        .describe('Clients that confirmed their new share without a proof because they run an older release.'),
    }),
    ...operatorMethodOptions,
  },
  'delivery.verify': {
    summary: 'Asks the holders of one backup, or of all backups, to prove that they can still read their shares.',
    request: z.object({ backup_id: backupId.optional(), by: callerSchema }),
    reply: z.object({
      asked: z.int().min(0),
      waiting: z.int().min(0).describe('Number of shares that are not confirmed yet.'),
    }),
    ...operatorMethodOptions,
  },
  'delivery.remove': {
    summary:
      'Stops delivering shares to a client. Its name stays reserved, and only an administrator can register it again.',
    request: z.object({ client_id: clientNameSchema, by: callerSchema }),
    reply: z.object({
      client_id: clientNameSchema,
      held: z.array(backupId).describe('Current backups in which the client has a share.'),
      waiting: z.array(backupId).describe('Backups for which delivery to this client was cancelled.'),
      names: backupNamesSchema,
    }),
    ...operatorMethodOptions,
  },
  'delivery.holders': {
    summary: 'Lists the clients, sorted by name.',
    request: z.object({ after: clientNameSchema.optional().describe('The `next` value from the previous reply.') }),
    reply: z.object({
      holders: z.array(holderSchema),
      next: clientNameSchema.optional().describe('The cursor for the next page. Absent on the last page.'),
    }),
    ...observerMethodOptions,
  },
  'delivery.ready': {
    summary: 'Succeeds if this validator can deliver shares now, and returns an error otherwise.',
    request: z.object({}),
    reply: z.object({}),
    askedBy: ['validator'],
    ...validatorMethodOptions,
  },
  'delivery.list': {
    summary: 'Lists deliveries, newest first. The reply includes the history if a single delivery is selected.',
    request: z.object({
      id: hex(16).optional().describe('A delivery ID or backup ID.'),
      client_id: clientNameSchema.optional(),
      status: statusSchema.optional(),
      overdue: z.boolean().optional().describe('Lists only deliveries with an outstanding proof request.'),
      usability: z.boolean().optional().describe('Also counts the usable shares, of one backup if `id` is given.'),
      before: z.int().min(0).optional().describe('The `next` value from the previous reply.'),
      limit: z.int().min(1).max(deliveriesPerReplyMax).optional(),
    }),
    reply: z.object({
      counts: deliveryCountsSchema,
      overdue: z.int().min(0).optional().describe('Number of shares with an outstanding proof request.'),
      ...shareUsabilitySchema.partial().shape,
      deliveries: z.array(deliveryRecordSchema),
      names: backupNamesSchema,
      history: z.array(deliveryStepSchema).optional(),
      next: z.int().min(0).optional().describe('The cursor for the next page. Absent on the last page.'),
      client: z
        .object({
          public_key: fixedBase64Schema(publicKeyBytes).optional().describe('Absent if the client is not registered.'),
          challenge: fixedBase64Schema(16).describe(
            'A single-use challenge that an administrator must sign to change the key.',
          ),
        })
        .optional()
        .describe('The client specified in the request.'),
    }),
    ...observerMethodOptions,
  },
  'delivery.retry': {
    summary: 'Retries a failed delivery.',
    request: z.object({ delivery_id: deliveryId, by: callerSchema }),
    reply: deliveryRecordSchema,
    ...operatorMethodOptions,
  },
  'delivery.repair': {
    summary: 'Checks the stored deliveries for corruption and inconsistencies, and repairs them where possible.',
    request: z.object({
      check: z.boolean().optional().describe('Reports problems without repairing them.'),
      by: callerSchema,
    }),
    reply: z.object({
      found: z.array(z.object({ problem: z.string(), count: z.int().min(1), mended: z.boolean() })),
    }),
    ...operatorMethodOptions,
  },
  'delivery.restore': {
    summary: 'Lists the daily backups of the delivery database, newest first, or restores one.',
    request: z.object({
      backup: z.string().max(64).optional().describe('The backup to restore. Omit it to list the backups.'),
      by: callerSchema,
    }),
    reply: z.object({
      backups: z.array(z.string()),
      restored: z.string().optional(),
      saved: z.string().optional().describe('A backup of the data as it was before the restore.'),
      forgotten: z
        .array(z.object({ backup_id: backupId, next_backup_id: backupId }))
        .optional()
        .describe(
          'Backups that were reshared after the restore point. Their new shares are missing from the restored data.',
        ),
      names: backupNamesSchema,
    }),
    ...operatorMethodOptions,
  },
  'delivery.name': {
    summary: 'Sets the display name of a backup.',
    request: z.object({
      backup_id: backupId,
      name: backupName.describe('The new name. An empty string removes the name.'),
      by: callerSchema,
    }),
    reply: z.object({ backup_id: backupId }),
    ...operatorMethodOptions,
  },
  'delivery.log': {
    summary: 'Returns the secret-sharing audit log, oldest first.',
    request: z.object({
      after: deliveryEventSchema
        .partial()
        .optional()
        .describe('The last event from the previous reply, or a start time.'),
      client_id: clientNameSchema.optional(),
      backup_id: backupId.optional(),
      limit: z.int().min(1).max(deliveriesPerReplyMax).optional(),
    }),
    reply: z.object({
      events: z.array(deliveryEventSchema).describe('The events. An empty list marks the end of the log.'),
    }),
    ...observerMethodOptions,
  },
  'delivery.follow': {
    summary: 'Asks another validator to catch up with the delivery log and report its position.',
    request: z.object({
      to: z.string().optional().describe('The log position to catch up to. Default: the end of the log.'),
      copy: z
        .boolean()
        .optional()
        .describe(
          'Also makes the validator copy its tables to the log. Use this when the tables contain data that the log lacks.',
        ),
      forget: z
        .boolean()
        .optional()
        .describe('Also makes the validator delete any backups that contain readable shares.'),
    }),
    reply: z.object({
      position: z.string().optional().describe("The validator's latest log entry and known terms."),
      commands: z
        .boolean()
        .optional()
        .describe('Tells a validator of version 0.10 that it can write command names to the log, instead of SQL.'),
    }),
    askedBy: ['validator'],
    ...validatorMethodOptions,
  },
  'delivery.profile': {
    summary: 'Returns the time spent in each delivery step.',
    request: z.object({}),
    reply: z.object({
      curve: z.string().describe('The secp256k1 implementation: native, node or noble.'),
      counts: deliveryCountsSchema,
      bytes: z.int().min(0).describe('Size of the tables in bytes.'),
      seen: z
        .array(backupId)
        .describe('Current secrets that were exposed to a validator because an older client shared them.'),
      kept: z.int().min(0).describe('Number of shares and resharing parts that validators can read.'),
      steps: z.array(z.object({ step: z.string(), count: z.int().min(0), mean: secondsSchema, p99: secondsSchema })),
    }),
    ...observerMethodOptions,
  },
} as const satisfies RpcMethodTable;
