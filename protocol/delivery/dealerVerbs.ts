/**
 * RPC methods for the dealer, who splits a secret into shares for its holders: reading holders' keys, depositing sealed
 * shares and upgrading shares stored by older versions.
 *
 * A holder is also called a client, and a backup is one secret with its shares. Sealed means encrypted for one holder.
 * Validators are the nodes that store the sealed shares and deliver them. Resharing gives new holders their own shares
 * without reconstructing the secret.
 */

import { base64, callerSchema, hex, operatorRoles, type RpcMethodTable } from '../declaration.ts';
import * as z from '../lazyZod.ts';
import { envelopeSchema } from '../membership/envelope.ts';
import {
  backupId,
  base64Length,
  clientNameSchema,
  fixedBase64Schema,
  operatorMethodOptions,
  validatorMethodOptions,
} from './fields.ts';
import { publicKeyBytes, sharesMax, sharesMin } from './limits.ts';

/** An administrator's approval of a key (`approvalSigningInput`), stored so that others can verify it later. */
const signedKeySchema = z.object({
  replaced: base64.max(base64Length(publicKeyBytes)).describe('The previous key, or empty if there was none.'),
  challenge: fixedBase64Schema(16),
  signature: fixedBase64Schema(64),
  admin_proof: envelopeSchema.optional().describe("Absent if the administrator's client did not send it."),
});
export type SignedKey = z.infer<typeof signedKeySchema>;

const clientKeySchema = z.object({
  client_id: clientNameSchema,
  public_key: fixedBase64Schema(publicKeyBytes),
  approved: z.boolean().describe('Whether the validators report the key as signed by an administrator.'),
  signed: signedKeySchema
    .optional()
    .describe('The approval, which anyone can verify. Absent for keys registered by older versions.'),
});
export type ClientKey = z.infer<typeof clientKeySchema>;

export const dealerMethods = {
  'delivery.keys': {
    summary: "Returns the clients' public keys and their administrator approvals.",
    request: z.object({ clients: z.array(clientNameSchema).min(1).max(sharesMax) }),
    reply: z.object({
      clients: z.array(clientKeySchema).describe('The keys in request order. Unknown clients are omitted.'),
    }),
    askedBy: operatorRoles,
    ...validatorMethodOptions,
  },
  'delivery.deposit': {
    summary:
      'Stores shares that the caller has split and sealed. The shares can span several requests and take effect once all have arrived.',
    request: z.object({
      backup_id: backupId,
      manifest: envelopeSchema
        .optional()
        .describe('The signed assignment of shares to holders. Send it with the first request.'),
      from: z.int().min(0).max(sharesMax).describe('Zero-based index of the first share in this request.'),
      shares: z.array(base64).max(sharesMax).describe('The shares, each sealed for its holder.'),
      by: callerSchema,
    }),
    reply: z.object({ missing: z.int().min(0).describe('Number of shares still missing.') }),
    ...operatorMethodOptions,
  },
  'delivery.secret': {
    summary: 'Returns the public data of a shared secret, which an administrator needs to sign a new holder set.',
    request: z.object({ backup_id: backupId }),
    reply: z.object({
      threshold: z.int().min(sharesMin).max(sharesMax),
      points: base64.describe('Commitments that new shares are verified against, 33 bytes each.'),
      sealed: fixedBase64Schema(32).describe('SHA-256 of the encrypted secret.'),
      manifest: envelopeSchema.optional().describe('The signed manifest from when the secret was first shared.'),
      circle: envelopeSchema.optional().describe('The signed holder set, if the backup was created by resharing.'),
      reshare: z
        .object({ reshare_id: hex(16), threshold: z.int(), to: z.array(clientNameSchema), signed: z.boolean() })
        .optional()
        .describe('The resharing in progress.'),
    }),
    askedBy: operatorRoles,
    ...validatorMethodOptions,
  },
  'delivery.upgrade': {
    summary:
      'Seals shares that older versions left readable by validators, and deletes the log entries and backups that contain them.',
    request: z.object({ by: callerSchema }),
    reply: z.object({
      sealed: z.int().min(0).describe('Number of shares that validators could read before this call.'),
      away: z.array(z.string()).describe('Validators that did not reply and therefore still have their backups.'),
      seen: z.array(backupId).describe('Secrets that were exposed to a validator and should be rotated.'),
    }),
    ...operatorMethodOptions,
  },
} as const satisfies RpcMethodTable;
