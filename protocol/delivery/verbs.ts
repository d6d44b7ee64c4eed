/**
 * The verbs of delivery (docs/delivery.md). REST and gRPC have the same messages for clients, so their fields are called
 * as there, in snake_case; bytes are base64 and times Unix milliseconds.
 */
import { z } from 'zod';
import { base64, by, everyone, hex, people, type Verbs } from '../declaration.ts';
import { envelopeSchema } from '../membership/envelope.ts';
import { dealerVerbs } from './dealerVerbs.ts';
import { backupId, base64Bytes, byOperators, charsOf, clientName, deliveryId, ofValidator, time } from './fields.ts';
import {
  batchMax,
  curveSignatureBytes,
  publicKeyBytes,
  reasonCharsMax,
  resharePartBytes,
  sealAlgorithm,
  secretBytesMax,
  sharesMax,
  sharesMin,
} from './limits.ts';

const statuses = ['PENDING', 'DELIVERED', 'CONFIRMED', 'FAILED'] as const;
const status = z.enum(statuses, `expected one of ${statuses.join(', ')}`);
const reason = z.string().max(reasonCharsMax);

const signed = {
  nonce: base64Bytes(16).describe('New for each request.'),
  timestamp: time.describe('When it was signed.'),
  signature: base64Bytes(curveSignatureBytes).describe('By the key of the client, over what docs/wire.md says.'),
};

const algorithm = z
  .literal(sealAlgorithm, `expected ${sealAlgorithm}, the only one so far`)
  .optional()
  .describe('How the share is sealed.');

const shareRequest = z.object({
  client_id: clientName,
  backup_id: backupId,
  client_public_key: base64Bytes(publicKeyBytes).describe('Must be the registered one.'),
  ...signed,
  algorithm,
});
export type ShareRequest = z.infer<typeof shareRequest>;

const shareReply = z.object({
  delivery_id: deliveryId,
  encrypted_share: base64,
  signature: base64Bytes(64).describe('By `server_key`, Ed25519.'),
  timestamp: time.describe('When the share was sealed.'),
  share: z.int().min(1).max(sharesMax).describe('Place of the share in its backup.'),
  server_key: base64Bytes(32),
  server_key_until: time,
  server_key_proof: base64Bytes(64).describe('The member key of the validator vouches for `server_key`.'),
  algorithm,
  system_key: z.string().max(64).optional().describe('Public system key of the cluster, `U…`.'),
  system_key_proof: base64Bytes(32).optional().describe('Whoever made the share says that this is the system key.'),
});
export type ShareReply = z.infer<typeof shareReply>;

const batchRequest = z.object({
  client_id: clientName,
  backup_ids: z.array(backupId).min(1).max(batchMax),
  client_public_key: base64Bytes(publicKeyBytes).describe('Must be the registered one.'),
  ...signed,
  algorithm,
});
export type BatchRequest = z.infer<typeof batchRequest>;

const refusedShare = z.object({ backup_id: backupId, code: z.string(), message: z.string() });
const batchReply = z.object({
  shares: z.array(shareReply.extend({ backup_id: backupId })),
  refused: z
    .array(refusedShare)
    .describe(
      'Those that the client does not get, each with the code that it would get alone; or with `BATCH_FULL`, to be asked for again.',
    ),
});
export type BatchReply = z.infer<typeof batchReply>;

const confirmation = z.object({
  delivery_id: deliveryId,
  client_id: clientName,
  received_successfully: z.boolean(),
  proof: base64Bytes(32).optional().describe('That the client has read the share; needed if it was received.'),
  reason: reason.optional().describe('Why it was not received.'),
  ...signed,
  evidence: base64Bytes(curveSignatureBytes)
    .optional()
    .describe('For a share that holders made: a signature that only its value can give.'),
});
export type Confirmation = z.infer<typeof confirmation>;
const confirmationReply = z.object({ confirmed: z.boolean(), message: z.string() });
export type ConfirmationReply = z.infer<typeof confirmationReply>;

const statusQuery = z.object({ delivery_id: deliveryId, client_id: clientName, ...signed });
export type StatusQuery = z.infer<typeof statusQuery>;

const record = z.object({
  delivery_id: deliveryId,
  client_id: clientName,
  backup_id: backupId,
  status,
  created_at: time,
  delivered_at: time.optional(),
  confirmed_at: time.optional(),
  retry_count: z.int().min(0),
  last_error: z.string(),
  asked_at: time.optional().describe('When the client was asked to prove again that it can read the share.'),
  proven_at: time.optional().describe('When it last did, after the confirmation.'),
  is_replaced: z.boolean().optional().describe('Other shares have taken the place of this one.'),
});
export type DeliveryRecord = z.infer<typeof record>;

const contribution = z.object({
  client_id: clientName,
  reshare_id: hex(16),
  points: base64.describe('What the parts are checked against, 33 bytes each.'),
  parts: z
    .array(base64Bytes(resharePartBytes))
    .min(sharesMin)
    .max(sharesMax)
    .describe('One for each new client, sealed for its key.'),
  ...signed,
  marks: base64.optional().describe('16 bytes for each new client: which system key to believe.'),
});
export type Contribution = z.infer<typeof contribution>;
const contributionReply = z.object({
  taken: z.int().min(0).max(sharesMax).describe('Clients that have taken part.'),
  needed: z.int().min(0).max(sharesMax),
});
export type ContributionReply = z.infer<typeof contributionReply>;

const holder = z.object({
  client_id: clientName,
  since: time.describe('When its key was registered, or it was removed.'),
  state: z.enum(['approved', 'registered', 'removed']).describe('Approved: an administrator has signed its key.'),
  held: z.int().min(0).describe('Shares that it has confirmed.'),
  waiting: z.int().min(0).describe('Shares that the server still has for it.'),
  overdue: z.int().min(0).describe('Shares for which it owes a proof.'),
  seen_at: time.optional().describe('When it last got, confirmed or proved a share.'),
  admin: z.string().optional().describe('The administrator who signed its key (`U…`).'),
  is_former: z
    .boolean()
    .optional()
    .describe('That administrator has handed over since: it gets nothing new until another one signs its key.'),
});
export type Holder = z.infer<typeof holder>;

const step = z.object({ at: time, status, retry_count: z.int().min(0), error: z.string() });
export type DeliveryStep = z.infer<typeof step>;

const event = z.object({
  at: time,
  did: z.string().describe('Such as shared, delivered, confirmed, removed or restored.'),
  client_id: z.string().describe('To whom; empty if to nobody.'),
  backup_id: z.string().describe('Empty if it was about no backup.'),
  who: z.string().describe('A client, or a person as her program names her, which nobody verifies.'),
  more: z.string(),
});
export type DeliveryEvent = z.infer<typeof event>;

/** What people call backups, by their ids. */
const names = z.record(z.string(), z.string()).optional().describe('Names of backups, by their ids.');
/** One line that people can read. */
const backupName = z
  .string()
  .max(100)
  .regex(/^[^\p{Cc}\p{Cf}\p{Zl}\p{Zp}]*$/u, 'expected one line of text');

/** Most deliveries in one answer. */
export const deliveriesListedMax = 500;

const counts = z.object({
  PENDING: z.int().min(0),
  DELIVERED: z.int().min(0),
  CONFIRMED: z.int().min(0),
  FAILED: z.int().min(0),
});
export type DeliveryCounts = z.infer<typeof counts>;

const seconds = z.number().min(0);

const approval = z.object({
  signature: base64Bytes(64).describe('Over what docs/wire.md says.'),
  admin_proof: z
    .unknown()
    .optional()
    .describe('The mandate of the administrator, if it is not the one in the membership.'),
});
export type Approval = z.infer<typeof approval>;

/** Those who hold shares sign what they ask. */
const byClients = { askedBy: everyone, ...ofValidator } as const;
const byPeople = { askedBy: people, ...ofValidator } as const;

export const deliveryVerbs = {
  ...dealerVerbs,
  'delivery.register': {
    summary: 'Registers the public key of a client, which is to hold shares.',
    request: z.object({
      client_id: clientName,
      public_key: base64Bytes(publicKeyBytes),
      replace: z.boolean().optional().describe('Whether it may replace another key of this client; needs `approval`.'),
      approval: approval.optional().describe('The signature of an administrator.'),
      by,
    }),
    reply: z.object({
      client_id: clientName,
      held: z
        .array(backupId)
        .optional()
        .describe('Where another key was replaced: the backups of which it had a share.'),
      names,
    }),
    ...byOperators,
  },
  'delivery.create': {
    summary: 'Splits a secret into shares and keeps one for each client.',
    request: z.object({
      threshold: z.int().min(sharesMin).max(sharesMax).describe('Shares that give the secret.'),
      to: z.array(clientName).min(sharesMin).max(sharesMax),
      secret: z
        .base64()
        .max(charsOf(secretBytesMax + 64))
        .describe('Sealed for the `kex_key` of the validator: HPKE, info `isochron/backup/v1`.'),
      approved: z.boolean().optional().describe('Refuse clients whose key no administrator has signed.'),
      by,
    }),
    reply: z.object({
      backup_id: backupId,
      deliveries: z.array(z.object({ client_id: clientName, delivery_id: deliveryId })),
      unapproved: z.array(clientName).optional().describe('Clients whose key no administrator has signed.'),
    }),
    ...byOperators,
  },
  'delivery.request': {
    summary: 'The share of a client, sealed for its key.',
    request: shareRequest,
    reply: shareReply,
    ...byClients,
  },
  'delivery.batch': {
    summary: 'The shares of a client in several backups, with one signature.',
    request: batchRequest,
    reply: batchReply,
    ...byClients,
  },
  'delivery.confirm': {
    summary: 'Says whether a client could read its share, and proves it.',
    request: confirmation,
    reply: confirmationReply,
    ...byClients,
  },
  'delivery.status': {
    summary: 'How far a delivery is, for its client.',
    request: statusQuery,
    reply: record,
    ...byClients,
  },
  'delivery.contribute': {
    summary: 'What a client gives to new shares for other clients.',
    request: contribution,
    reply: contributionReply,
    ...byClients,
  },
  'delivery.reshare': {
    summary: 'Begins to make new shares of a backup for other clients, without the secret; or says how far that is.',
    request: z.object({
      backup_id: backupId,
      threshold: z.int().min(sharesMin).max(sharesMax).optional().describe('New shares that give the secret.'),
      to: z.array(clientName).min(sharesMin).max(sharesMax).optional().describe('Who gets them.'),
      cancel: z.boolean().optional().describe('Give up what was begun.'),
      circle: envelopeSchema.optional().describe('Names and keys of who gets them, signed by an administrator.'),
      by,
    }),
    reply: z.object({
      backup_id: backupId,
      state: z
        .enum(['splitting', 'delivering', 'replaced', 'cancelled'])
        .describe('Splitting: clients of the old shares have to take part. Delivering: the new ones get theirs.'),
      next_backup_id: backupId.optional().describe('The backup of the new shares.'),
      threshold: z.int().min(sharesMin).max(sharesMax).optional(),
      to: z.array(clientName).optional(),
      needed: z.int().min(0).optional().describe('Clients that have to take part.'),
      from: z.array(clientName).optional().describe('Those that can.'),
      taken: z.array(clientName).optional().describe('Those that have.'),
      refused: z.array(clientName).optional().describe('Those whose part did not come from their share.'),
      unproven: z
        .array(clientName)
        .optional()
        .describe('Those that have confirmed their new shares with earlier programs, which cannot prove it.'),
    }),
    ...byOperators,
  },
  'delivery.verify': {
    summary: 'Asks the clients of a backup, or of all, to prove again that they can read their shares.',
    request: z.object({ backup_id: backupId.optional(), by }),
    reply: z.object({
      asked: z.int().min(0),
      waiting: z.int().min(0).describe('Shares that nobody has confirmed yet.'),
    }),
    ...byOperators,
  },
  'delivery.remove': {
    summary: 'Gives a client no more shares. Its name stays taken: only an administrator can register it again.',
    request: z.object({ client_id: clientName, by }),
    reply: z.object({
      client_id: clientName,
      held: z.array(backupId).describe('Backups in force of which it has a share.'),
      waiting: z.array(backupId).describe('Backups whose share it does not get any more.'),
      names,
    }),
    ...byOperators,
  },
  'delivery.holders': {
    summary: 'The clients by name.',
    request: z.object({ after: clientName.optional().describe('`next` of the previous answer.') }),
    reply: z.object({
      holders: z.array(holder),
      next: clientName.optional().describe('Missing when there are no more.'),
    }),
    ...byPeople,
  },
  'delivery.ready': {
    summary: 'Whether a holder would get its share now; refused if not.',
    request: z.object({}),
    reply: z.object({}),
    askedBy: ['validator'],
    ...ofValidator,
  },
  'delivery.list': {
    summary: 'Deliveries, newest first; with their history if it is a single one.',
    request: z.object({
      id: hex(16).optional().describe('A delivery or a backup.'),
      client_id: clientName.optional(),
      status: status.optional(),
      overdue: z.boolean().optional().describe('Only those whose client owes a proof.'),
      before: z.int().min(0).optional().describe('`next` of the previous answer.'),
      limit: z.int().min(1).max(deliveriesListedMax).optional(),
    }),
    reply: z.object({
      counts,
      overdue: z.int().min(0).optional().describe('Shares whose client owes a proof.'),
      deliveries: z.array(record),
      names,
      history: z.array(step).optional(),
      next: z.int().min(0).optional().describe('Missing when there are no more.'),
      client: z
        .object({
          public_key: base64Bytes(publicKeyBytes).optional().describe('Missing when it is not registered.'),
          challenge: base64Bytes(16).describe('Part of what an administrator signs to change the key.'),
        })
        .optional()
        .describe('The one that the request names.'),
    }),
    ...byPeople,
  },
  'delivery.retry': {
    summary: 'Begins another attempt of a failed delivery.',
    request: z.object({ delivery_id: deliveryId, by }),
    reply: record,
    ...byOperators,
  },
  'delivery.repair': {
    summary: 'Looks for damage and contradictions in the stored deliveries, and mends what can be mended.',
    request: z.object({ check: z.boolean().optional().describe('Only look.'), by }),
    reply: z.object({
      found: z.array(z.object({ problem: z.string(), count: z.int().min(1), mended: z.boolean() })),
    }),
    ...byOperators,
  },
  'delivery.restore': {
    summary: 'Lists the daily backups of the deliveries, newest first, or puts one in the place of what is stored.',
    request: z.object({ backup: z.string().max(64).optional().describe('Only list them without it.'), by }),
    reply: z.object({
      backups: z.array(z.string()),
      restored: z.string().optional(),
      saved: z.string().optional().describe('The backup of what was stored before.'),
      forgotten: z
        .array(z.object({ backup_id: backupId, next_backup_id: backupId }))
        .optional()
        .describe('Backups whose holders have got new shares since; the restored tables do not know these.'),
      names,
    }),
    ...byOperators,
  },
  'delivery.name': {
    summary: 'Gives a backup a name for people.',
    request: z.object({ backup_id: backupId, name: backupName.describe('Empty: no name any more.'), by }),
    reply: z.object({ backup_id: backupId }),
    ...byOperators,
  },
  'delivery.log': {
    summary: 'Who did what with secrets, when and to whom; the oldest first.',
    request: z.object({
      after: event.partial().optional().describe('The last event of the previous answer, or a time to begin with.'),
      client_id: clientName.optional(),
      backup_id: backupId.optional(),
      limit: z.int().min(1).max(deliveriesListedMax).optional(),
    }),
    reply: z.object({ events: z.array(event).describe('None: that was the end.') }),
    ...byPeople,
  },
  'delivery.follow': {
    summary: 'Another validator takes over what the log of the deliveries has, and says how far it is.',
    request: z.object({
      to: z.string().optional().describe('The position that was just written; otherwise the end of the log.'),
      copy: z.boolean().optional().describe('It also puts a copy of its tables into the log, because they have more.'),
      forget: z.boolean().optional().describe('It also deletes its backups, in which shares can be opened.'),
    }),
    reply: z.object({
      position: z.string().optional().describe('Its newest entry, and the terms that it knows.'),
      commands: z
        .boolean()
        .optional()
        .describe('It knows the commands of the log; missing in versions that write SQL.'),
    }),
    askedBy: ['validator'],
    ...ofValidator,
  },
  'delivery.profile': {
    summary: 'Where the time of deliveries goes.',
    request: z.object({}),
    reply: z.object({
      curve: z.string().describe('Implementation of secp256k1: native, node or noble.'),
      counts,
      bytes: z.int().min(0).describe('Size of the tables.'),
      seen: z
        .array(backupId)
        .optional()
        .describe('Secrets in force that a validator has seen, because an earlier program shared them.'),
      kept: z.int().min(0).optional().describe('Shares that the validators can open, or parts of new ones.'),
      steps: z.array(z.object({ step: z.string(), count: z.int().min(0), mean: seconds, p99: seconds })),
    }),
    ...byPeople,
  },
} as const satisfies Verbs;
