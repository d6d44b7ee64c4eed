/**
 * The RPC methods that derive and fetch a device's keys for an epoch, which is a numbered interval of cluster time
 * (docs/identity.md). Validators, the nodes that can become the leader, serve them.
 *
 * Keys are derived from a link secret, which the device and a validator share, and from channel bits, which both
 * extract from radio measurements (`featureKeys.ts`). A pseudonym identifies a device's keys without revealing the
 * device. K is the feature key, and Ks the session key. Sealed means encrypted for one recipient. A validator's fleet
 * is the devices that are enrolled with it without being members of the cluster.
 */

import {
  base64,
  callerSchema,
  epochSchema,
  hex,
  nodeName,
  nodeRoles,
  operatorRoles,
  type RpcMethodTable,
} from '../declaration.ts';
import * as z from '../lazyZod.ts';
import { agreeReplySchema, agreeRequestSchema, confirmRequestSchema } from '../radio/agreement.ts';
import { subcarriersMax } from '../time/featureConfig.ts';

/** Maximum size of the channel bits in a request, in bytes: 16 antenna pairs with 512 subcarriers each. */
const featureBytesMax = 1_024;

const replyKeyText = 'A new X25519 public key, for which the reply is sealed (docs/wire.md).';
const replyKeySchema = hex(32).describe(replyKeyText);

const keyRequestSchema = z.object({
  deviceMac: hex(6).describe("The device's MAC address: 6 bytes, lower-case hex."),
  epoch: epochSchema,
  own: z
    .literal(true)
    .optional()
    .describe(
      "Set by validators to query only the receiver's local keys. By default, the receiver may query other validators.",
    ),
});
export type KeyRequest = z.infer<typeof keyRequestSchema>;

/** Requires either a pseudonym, or a device and an epoch. */
export const requireKeySelector = (
  request: Readonly<Partial<Record<'deviceMac' | 'epoch' | 'pseudonym', unknown>>>,
  context: z.RefinementCtx,
): void => {
  const missingField = (['deviceMac', 'epoch'] as const).find((field) => request[field] === undefined);
  if (request.pseudonym === undefined && missingField !== undefined)
    context.addIssue({ code: 'custom', path: [missingField], message: 'expected deviceMac and epoch, or a pseudonym' });
};

const getRequestSchema = keyRequestSchema
  .partial()
  .extend({
    pseudonym: hex(12)
      .optional()
      .describe(
        'Selects the keys with this pseudonym, even if they have been replaced. Without it, `deviceMac` and `epoch` are required.',
      ),
    announce: z
      .literal(true)
      .optional()
      .describe('Set by nodes that only want the receiver to fetch the keys. The reply then contains none.'),
    replyKey: replyKeySchema.optional().describe(`${replyKeyText} Required without \`announce\`.`),
  })
  .superRefine(requireKeySelector)
  .refine(({ announce, replyKey }) => announce || replyKey !== undefined, {
    path: ['replyKey'],
    message: 'expected a new X25519 public key',
  });
export type GetRequest = z.infer<typeof getRequestSchema>;

const prefetchSchema = z
  .literal(true)
  .optional()
  .describe(
    "Set by a device's node when it prepares keys in the background. Such a request does not count as use by an application, and never replaces keys that are in use.",
  );

const deriveRequestSchema = keyRequestSchema.extend({
  prefetch: prefetchSchema,
  nonce: hex(16)
    .optional()
    .describe(
      "Must be unique for each derivation. Default: the validator generates one. A member's keys always get a secret nonce, and this one only detects replays.",
    ),
  features: z
    .object({
      count: z
        .int()
        .min(1)
        .max(featureBytesMax * 8),
      bits: z.base64().max(Math.ceil(featureBytesMax / 3) * 4),
    })
    .optional()
    .describe("The channel bits that both ends agreed on. Default: the bits from the validator's channel source."),
  featureVector: z
    .array(z.number('expected a number'))
    .max(subcarriersMax)
    .optional()
    .describe('An alternative to `features`: one raw value per subcarrier, which the validator quantises.'),
  channel: z
    .literal('test')
    .optional()
    .describe(
      'Requests only keys that do not depend on a measured channel. Used when the sender no longer has the channel bits.',
    ),
});
export type DeriveRequest = z.infer<typeof deriveRequestSchema>;

/**
 * Enrolling a device with this public key removes it. The key is the SHA-256 of `isochron/removed-device/v1`, so no
 * private key is known for it.
 */
export const removedDeviceKey = '7868b53893766fa3d482bc40367fec46fc6ef0b37464774c8aa41733a624fbb1';

/** Maximum number of devices per request. Computing their shared secrets takes the validator about 20 ms. */
export const enrolDevicesMax = 256;
const enrolRequestSchema = z.object({
  devices: z
    .array(z.object({ deviceMac: hex(6), kexKey: hex(32).describe("The device's public X25519 key.") }))
    .min(1)
    .max(enrolDevicesMax),
  by: callerSchema,
});
export type EnrolRequest = z.infer<typeof enrolRequestSchema>;

/** Sources of channel bits. The `test` bits are public, so only the link secret protects keys derived from them. */
export const channelSources = ['sampler', 'test', 'request'] as const;

export const keyMaterialReplySchema = z.object({
  epoch: epochSchema,
  deviceMac: hex(6),
  validator: nodeName.describe('The validator that derived the keys. Its MAC address is an input to the derivation.'),
  counter: epochSchema.describe('Ci: the number of times keys were already derived for the device in this epoch.'),
  planDigest: hex(32).describe('Digest of the feature configuration that was used in the derivation.'),
  pseudonym: hex(12),
  digest: hex(32).describe('A check value that matches on both ends if they derived the same keys.'),
  validFromMs: z.number().describe('Cluster time, Unix ms.'),
  validUntilMs: z
    .number()
    .describe('When the keys expire. Old and new keys overlap for `epochTolerance` epochs, and for at least one.'),
  channel: z.enum(channelSources).describe('Source of the channel bits.'),
  measurement: z
    .enum(['used', 'ignored', 'unknown'])
    .optional()
    .describe(
      "Whether the keys were derived from this request's `features` or `featureVector`. It is `unknown` if the validator that derived them is unreachable. Absent if the request had no measurement.",
    ),
  revocationVersion: z
    .int()
    .describe(
      'Grows with every revocation that the sender knows of. Nodes reject keys from a sender that is behind them.',
    ),
  deviceKey: hex(32).optional().describe("The device's public X25519 key, if the sender knows it."),
  sealerKey: hex(32).optional().describe('The `kex_key` of the validator that sealed the reply.'),
  sealed: base64.describe("K, Ks and the nonce, sealed for the request's `replyKey` (docs/wire.md)."),
});
export type KeyMaterialReply = z.infer<typeof keyMaterialReplySchema>;

/** The forms of a reply. */
const keyReplyFormsSchema: z.ZodType<KeyMaterialReply> = z.union([
  keyMaterialReplySchema.required({ sealerKey: true }).describe('The reply to a request with `replyKey`.'),
  keyMaterialReplySchema
    .omit({ sealerKey: true })
    .extend({ sealed: z.literal('') })
    .describe('The reply to an announcement.'),
]);

/** The public part of a device's keys. */
const keyDescriptionSchema = keyMaterialReplySchema.pick({
  epoch: true,
  deviceMac: true,
  validator: true,
  counter: true,
  planDigest: true,
  pseudonym: true,
  digest: true,
  channel: true,
  revocationVersion: true,
  deviceKey: true,
});
export type KeyDescription = z.infer<typeof keyDescriptionSchema>;
/** Maximum number of key sets per `keys.replicate` request (140 KB). */
export const keysPerBatchMax = 256;

type Measurement = Pick<DeriveRequest, 'features' | 'featureVector'>;

export const hasMeasurement = ({ features, featureVector }: Measurement): boolean =>
  features !== undefined || featureVector !== undefined;

/**
 * Returns a reply's `measurement` field, which tells whether the keys used the request's measurement. If the field is
 * missing, as in cached keys, it is inferred from `channel`.
 */
export const measurementField = (
  request: Measurement,
  { channel, measurement }: Pick<KeyMaterialReply, 'channel' | 'measurement'>,
): { readonly measurement?: NonNullable<KeyMaterialReply['measurement']> } => {
  if (!hasMeasurement(request)) return {};
  return { measurement: measurement ?? (channel === 'request' ? 'unknown' : 'ignored') };
};

const memberMethodOptions = { askedBy: nodeRoles, answeredBy: ['validator'], any: true } as const;
/** Settings for methods that a device calls on its home validator, with which it derives its keys. */
const homeValidatorMethodOptions = { askedBy: ['device'], answeredBy: ['validator'], any: false } as const;

export const identityMethods = {
  'keys.derive': {
    summary: "Returns a device's keys for an epoch, deriving them if they do not exist.",
    request: deriveRequestSchema.extend({ replyKey: replyKeySchema }),
    reply: keyReplyFormsSchema,
    ...memberMethodOptions,
    repeats: true,
  },
  'keys.get': {
    summary: 'Returns existing keys, selected by device and epoch or by pseudonym.',
    request: getRequestSchema,
    reply: keyReplyFormsSchema,
    ...memberMethodOptions,
    reads: true,
  },
  'keys.replicate': {
    summary: 'Copies keys that applications are using to another validator, so that they outlive the sender.',
    request: z.object({
      keys: z.array(keyDescriptionSchema).min(1).max(keysPerBatchMax),
      replyKey: hex(32).optional().describe("The receiver's key for this epoch. Required with `sealed`."),
      sealed: base64
        .optional()
        .describe(
          "The secrets of all entries, sealed together (docs/wire.md). Absent while the receiver's key is unknown.",
        ),
    }),
    reply: z.object({
      accepted: z.int().describe('The number of entries that no known revocation contradicts.'),
      replyKey: hex(32).optional().describe('Present if the batch must be sealed for this key and sent again.'),
    }),
    askedBy: ['validator'],
    answeredBy: ['validator'],
    any: false,
  },
  'keys.enrol': {
    summary:
      'Enrols fleet devices: non-members that get their keys from this validator. Re-enrolling a device replaces its key, and ends the keys and tokens of the previous one.',
    request: enrolRequestSchema,
    reply: z.object({
      enrolled: z.int(),
      unknown: z.array(hex(6)).optional().describe('If the request removes devices, those that were not enrolled.'),
    }),
    askedBy: operatorRoles,
    answeredBy: ['validator'],
    any: false,
    audited: true,
  },
  'keys.enrolled': {
    summary:
      "Returns a page of enrolled devices that are missing from the calling validator's list or have a different key there.",
    request: z.object({
      sums: base64.describe(
        "A 4-byte checksum for each partition of the caller's fleet. Empty if no device is enrolled.",
      ),
      from: z.int().min(0).describe('The first partition to compare.'),
    }),
    reply: z.object({
      devices: z.array(
        z.object({
          deviceMac: hex(6),
          kexKey: hex(32),
          enrolledAtMs: z
            .int()
            .min(0)
            .describe('Cluster time in Unix ms, or 0 if an older version enrolled the device.'),
        }),
      ),
      next: z.int().nullable().describe('The partition to continue from, or null on the last page.'),
    }),
    askedBy: ['validator'],
    answeredBy: ['validator'],
    any: false,
    reads: true,
  },
  'keys.agree': {
    summary: 'Determines which measured windows and channel positions a device and a validator have in common.',
    request: agreeRequestSchema.extend({ prefetch: prefetchSchema }),
    reply: agreeReplySchema,
    ...homeValidatorMethodOptions,
  },
  'keys.confirm': {
    summary: 'Derives new keys for a device from the radio channel bits shared by the device and this validator.',
    request: confirmRequestSchema.extend({ prefetch: prefetchSchema, replyKey: replyKeySchema }),
    reply: keyReplyFormsSchema,
    ...homeValidatorMethodOptions,
  },
} as const satisfies RpcMethodTable;
