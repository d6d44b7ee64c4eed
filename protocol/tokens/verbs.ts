/**
 * The RPC methods that issue, verify, revoke and sign admission tokens (docs/identity.md).
 *
 * `mat` stands for such a token, a short-lived proof that a device is admitted. It names the device by a pseudonym,
 * which is derived from the device's keys for one epoch (a numbered interval of cluster time). Several validators may
 * have to sign it together, each with its share of the group key (`groupKey.ts`).
 */

import {
  base64,
  callerSchema,
  epochSchema,
  hex,
  nodeName,
  operatorRoles,
  publicQueryOptions,
  type RpcMethodTable,
} from '../declaration.ts';
import * as z from '../lazyZod.ts';
import { matReasons } from './mats.ts';
import { verifierStateMethod } from './verifierState.ts';

const tokenSchema = z.object({
  matId: hex(16),
  issuers: z.array(nodeName).describe('The validators that signed the token.'),
  devicePseudonym: hex(12),
  epoch: epochSchema,
  ttlMs: z.int(),
  region: z.string(),
  issuedAtMs: z.number().describe('Cluster time, Unix ms.'),
});
const tokenReplySchema = z.object({ mat: tokenSchema, token: base64.describe('The encoded token (docs/wire.md).') });
export type TokenReply = z.infer<typeof tokenReplySchema>;

const issuedTokenSchema = tokenSchema.extend({
  device: nodeName
    .optional()
    .describe(
      "The device's name, or its MAC address if it is not a member. Absent if no validator knows the pseudonym.",
    ),
});
/** A token as validators record it. It has no signature, so it cannot be used for admission. */
export type IssuedToken = z.infer<typeof issuedTokenSchema>;
/** Maximum number of tokens per reply. A full reply takes about an eighth of the default NATS message size limit. */
export const tokensPerReplyMax = 400;

const revokeRequestSchema = z
  .object({
    matId: hex(16).optional().describe('Revokes this token.'),
    device: nodeName
      .optional()
      .describe('Revokes all tokens for this device, specified by name or by MAC address in hex.'),
    devicePseudonym: hex(12).optional().describe('Revokes all tokens for this pseudonym.'),
    by: callerSchema,
  })
  .refine(({ matId, device, devicePseudonym }) => [matId, device, devicePseudonym].filter(Boolean).length === 1, {
    path: ['matId'],
    message: 'expected exactly one of matId, device or devicePseudonym',
  });

const pseudonymSchema = z.object({ devicePseudonym: hex(12), epoch: epochSchema });
const deviceMacSchema = hex(6)
  .optional()
  .describe(
    'MAC address that belongs to this pseudonym, used to find its keys. Default: the sender, if it is a device.',
  );
const issueRequestSchema = pseudonymSchema.extend({
  deviceMac: deviceMacSchema,
  proof: hex(32).describe('HMAC-SHA256(K, "mat" | epoch u32 | pseudonym), which proves that the sender has the keys.'),
});

const commitmentSchema = z.object({ index: z.int().min(1).max(255), hiding: hex(32), binding: hex(32) });
export type CommitmentJson = z.infer<typeof commitmentSchema>;
/** Maximum number of commitments per reply, enough for a burst of tokens. */
const commitmentsMax = 64;

const signRequestSchema = z.object({
  token: base64.describe('The token with 64 zero bytes instead of its signature.'),
  /** The device's proof that it holds its keys. Absent if an operator has granted the token. */
  proof: hex(32).optional(),
  deviceMac: deviceMacSchema,
  commitments: z.array(commitmentSchema).min(2).max(255),
});
export type SignRequest = z.infer<typeof signRequestSchema>;
/** Maximum number of tokens that are signed in one round. Signing them blocks a signer for about 30 ms. */
export const tokensPerBatchMax = 32;

const validatorMethodOptions = { askedBy: ['validator'], answeredBy: ['validator'], any: false } as const;

export const tokenMethods = {
  'mat.issue': {
    summary: 'Issues a token to a device that proves it has its keys.',
    request: issueRequestSchema,
    reply: tokenReplySchema,
    askedBy: ['validator', 'device'],
    answeredBy: ['validator'],
    any: true,
    // Retrying is safe. If a retry issues a second token, the caller receives only one, and the other expires unused.
    repeats: true,
  },
  'mat.grant': {
    summary: "Issues a token on an operator's authority, without a proof.",
    request: pseudonymSchema
      .partial({ devicePseudonym: true })
      .extend({
        epoch: pseudonymSchema.shape.epoch.optional().describe('Default: the current epoch.'),
        device: nodeName.optional().describe("The device's name or MAC address, as an alternative to its pseudonym."),
        by: callerSchema,
      })
      .refine(({ device, devicePseudonym }) => (device === undefined) !== (devicePseudonym === undefined), {
        error: 'expected either devicePseudonym or device',
      }),
    reply: tokenReplySchema,
    askedBy: operatorRoles,
    answeredBy: ['validator'],
    any: true,
    audited: true,
  },
  'mat.verify': {
    summary: 'Checks whether a token is currently valid, and returns the reason if it is not.',
    request: z.object({
      token: z.string().describe('Base64'),
      forwarded: z.literal(true).optional().describe('Set by a validator that lacks the previous group key.'),
    }),
    reply: z.object({
      valid: z.boolean(),
      reason: z.enum(matReasons),
      revocationVersion: z
        .int()
        .optional()
        .describe('Grows with every revocation that the sender knows of. Only in replies to `forwarded` requests.'),
    }),
    ...publicQueryOptions,
    answeredBy: ['validator'],
  },
  'mat.state': verifierStateMethod,
  'mat.list': {
    summary: 'Lists the valid tokens known to this validator, including tokens issued by other validators.',
    request: z.object({
      after: z
        .int()
        .min(0)
        .optional()
        .describe('Lists only tokens recorded after this cursor (the `last` value from an earlier reply).'),
      fresh: z.boolean().optional().describe('Queries the other validators first.'),
      pseudonymsOf: hex(6).optional().describe('The MAC address of a device whose pseudonyms the reply should list.'),
    }),
    reply: z.object({
      tokens: z.array(issuedTokenSchema.extend({ revoked: z.boolean() })).max(tokensPerReplyMax),
      last: z.int().min(0),
      more: z.boolean().describe('Whether more tokens follow `last`.'),
      pseudonyms: z.array(hex(12)).describe('The known pseudonyms of the device in `pseudonymsOf`.'),
      unreachable: z
        .array(nodeName)
        .optional()
        .describe('With `fresh`, the validators whose tokens may be missing. Absent if all replied.'),
    }),
    askedBy: ['validator', ...operatorRoles],
    answeredBy: ['validator'],
    any: true,
    reads: true,
  },
  'mat.revoke': {
    summary: 'Revokes one token, or all tokens for a device or pseudonym, on all validators.',
    request: revokeRequestSchema,
    reply: z.object({
      revoked: z
        .boolean()
        .describe(
          'Whether a valid token was revoked. False if no validator knows a valid token with that ID, or if it was already revoked. In either case, the ID is rejected from now on.',
        ),
      already: z
        .boolean()
        .optional()
        .describe('For a `matId` with `revoked: false`, whether the token had already been revoked.'),
      matIds: z.array(hex(16)).optional().describe('IDs of the tokens issued to the device or pseudonym.'),
      cutoffs: z
        .int()
        .optional()
        .describe('Number of pseudonyms whose earlier tokens are all revoked, even those missing from `matIds`.'),
    }),
    askedBy: ['validator', ...operatorRoles],
    answeredBy: ['validator'],
    any: true,
    repeats: true,
    audited: true,
  },
  'signer.prepare': {
    summary: 'Returns nonce commitments for threshold signing (RFC 9591, round one).',
    request: z.object({ count: z.int().min(1).max(commitmentsMax) }),
    reply: z.object({
      groupKey: hex(32).describe(
        "The group key that this validator's share belongs to. Only signers with the same group key can sign together.",
      ),
      commitments: z.array(commitmentSchema),
      batches: z
        .literal(true)
        .optional()
        .describe('Tells a validator of version 0.10 that `signer.sign` accepts `more`.'),
    }),
    ...validatorMethodOptions,
  },
  'signer.sign': {
    summary: "Returns this validator's share of a token signature (RFC 9591, round two).",
    request: signRequestSchema.extend({
      more: z
        .array(signRequestSchema)
        .max(tokensPerBatchMax - 1)
        .optional()
        .describe('Further tokens to sign in the same round.'),
    }),
    reply: z.union([
      z.object({ part: hex(32).describe('The signature share, if the request has no `more`.') }),
      z.object({
        parts: z
          .array(z.union([hex(32), z.object({ refused: z.string() })]))
          .describe('If the request has `more`, the signature share of every token, or the reason for refusing it.'),
      }),
    ]),
    ...validatorMethodOptions,
  },
} as const satisfies RpcMethodTable;
