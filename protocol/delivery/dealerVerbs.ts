/** The verbs of whoever shares secrets: keys of holders, shares that are sealed for them, and what earlier versions have kept. */
import { z } from 'zod';
import { base64, by, hex, operators, type Verbs } from '../declaration.ts';
import { envelopeSchema } from '../membership/envelope.ts';
import { backupId, base64Bytes, byOperators, charsOf, clientName, deliveryId, ofValidator, time } from './fields.ts';
import { publicKeyBytes, sharesMax, sharesMin } from './limits.ts';

/** What an administrator signed when a key was registered (`approvalBytes`), so that others can check it later. */
const signedKey = z.object({
  replaced: base64.max(charsOf(publicKeyBytes)).describe('The key before; empty if there was none.'),
  challenge: base64Bytes(16),
  signature: base64Bytes(64),
  admin_proof: envelopeSchema.optional().describe('Missing if the program of the administrator did not send it.'),
});
export type SignedKey = z.infer<typeof signedKey>;

const clientKey = z.object({
  client_id: clientName,
  public_key: base64Bytes(publicKeyBytes),
  approved: z.boolean().describe('Whether the validators say that an administrator has signed the key.'),
  signed: signedKey.optional().describe('With which anybody can check that; missing for keys of earlier versions.'),
});
export type ClientKey = z.infer<typeof clientKey>;

export const dealerVerbs = {
  'delivery.keys': {
    summary: 'The keys of clients, with what administrators have signed.',
    request: z.object({ clients: z.array(clientName).min(1).max(sharesMax) }),
    reply: z.object({ clients: z.array(clientKey).describe('In the order of the request; unknown ones are missing.') }),
    askedBy: operators,
    ...ofValidator,
  },
  'delivery.deposit': {
    summary:
      'Takes a secret that was split and sealed elsewhere, in one part or several; it counts when all are there.',
    request: z.object({
      backup_id: backupId,
      manifest: envelopeSchema.optional().describe('Who gets which share, signed; with the first part.'),
      from: z.int().min(0).max(sharesMax).describe('Place of the first of these shares, from 0.'),
      shares: z.array(base64).max(sharesMax).describe('Sealed for their holders.'),
      by,
    }),
    reply: z.object({ missing: z.int().min(0).describe('Shares that have not arrived yet.') }),
    ...byOperators,
  },
  'delivery.reseal': {
    summary: 'Takes a share again, sealed for the key that its client has now.',
    request: z.object({
      delivery_id: deliveryId,
      public_key: base64Bytes(publicKeyBytes),
      sealed_at: time,
      share: base64,
      by,
    }),
    reply: z.object({ delivery_id: deliveryId }),
    ...byOperators,
  },
  'delivery.secret': {
    summary: 'What is known of a shared secret, so that an administrator can sign who gets new shares of it.',
    request: z.object({ backup_id: backupId }),
    reply: z.object({
      threshold: z.int().min(sharesMin).max(sharesMax),
      points: base64.describe('What new shares are checked against, 33 bytes each.'),
      sealed: base64Bytes(32).describe('SHA-256 of the encrypted secret.'),
      manifest: envelopeSchema.optional().describe('With which it was shared.'),
      circle: envelopeSchema.optional().describe('With which its holders made it.'),
      reshare: z
        .object({ reshare_id: hex(16), threshold: z.int(), to: z.array(clientName), signed: z.boolean() })
        .optional()
        .describe('New shares that are being made.'),
    }),
    askedBy: operators,
    ...ofValidator,
  },
  'delivery.upgrade': {
    summary:
      'Seals the shares that earlier versions kept so that validators can open them, and deletes log and backups that have them.',
    request: z.object({ by }),
    reply: z.object({
      sealed: z.int().min(0).describe('Shares that the validators could open until now.'),
      away: z.array(z.string()).describe('Validators that did not answer, and still have backups.'),
      seen: z.array(backupId).describe('Secrets that a validator has seen: change them.'),
    }),
    ...byOperators,
  },
} as const satisfies Verbs;
