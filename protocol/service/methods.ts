/**
 * The methods that a node serves to applications on its own machine (docs/client.md). Most wrap one of the node's RPC
 * methods. Request validation and docs/openapi.yaml are derived from this table.
 *
 * An epoch is a numbered interval of cluster time. A device has new keys for each epoch, and a pseudonym that
 * identifies them. `mat` stands for a token that admits a device to the cluster. It is unrelated to the bearer token
 * with which applications call these methods.
 */

import { base64, emptySchema, epochSchema, hex } from '../declaration.ts';
import { localHealthReportSchema } from '../health.ts';
import { mapKeySecrets } from '../identity/keySecrets.ts';
import { keyMaterialReplySchema, requireKeySelector } from '../identity/verbs.ts';
import * as z from '../lazyZod.ts';
import { verbs } from '../verbs.ts';

export interface ServiceMethod {
  readonly summary: string;
  readonly request: z.ZodType;
  readonly reply: z.ZodType;
  /** Whether the method works without the bearer token. Only the time methods do, because the time is not secret. */
  readonly isOpen: boolean;
}

const deviceMacSchema = z
  .string()
  .regex(/^([0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}|[0-9a-fA-F]{12})$/, 'expected a MAC such as 02:00:00:00:00:01')
  .transform((text) => text.replaceAll(':', '').toLowerCase())
  .describe("The device's MAC address, with or without colons.");
const getKeysRequestSchema = z
  .object({ deviceMac: deviceMacSchema, epoch: epochSchema, pseudonym: verbs['keys.get'].request.shape.pseudonym })
  .partial()
  .superRefine(requireKeySelector);
const deriveKeysRequestSchema = verbs['keys.derive'].request
  .omit({ channel: true, prefetch: true, replyKey: true })
  .extend({ deviceMac: deviceMacSchema });
const issueTokenRequestSchema = z
  .object({
    pseudonym: hex(12),
    epoch: epochSchema,
    sessionKey: hex(32).describe('The session key Ks, which proves ownership of the pseudonym.'),
  })
  .describe('A reply that contains keys can be passed back unchanged.');

const keysReplySchema = keyMaterialReplySchema
  .omit({ sealed: true, sealerKey: true, planDigest: true, revocationVersion: true })
  .extend({
    ...mapKeySecrets(({ bytes, description }) => hex(bytes).describe(description)),
    channel: keyMaterialReplySchema.shape.channel.describe(
      'Source of the channel bits. The `test` source is not secret.',
    ),
  });
export type ServiceKeys = z.infer<typeof keysReplySchema>;

export const serviceMethods = {
  get_current_epoch: { ...verbs['epoch.get'], isOpen: true },
  is_epoch_valid: { ...verbs['epoch.valid'], isOpen: true },
  get_feature_config: { ...verbs['config.get'], isOpen: true },
  get_servers: {
    summary: "Returns the current addresses of the cluster's NATS servers.",
    request: emptySchema,
    reply: z.object({
      servers: z
        .array(z.string())
        .describe("Addresses as `host:port`. This node's server comes first, followed by the members' servers."),
    }),
    isOpen: false,
  },
  get_health: {
    summary: 'Returns the cluster health as seen by this node. It works even without a NATS connection.',
    request: emptySchema,
    reply: localHealthReportSchema,
    isOpen: false,
  },
  get_key_material: {
    summary: 'Returns the keys for a device and epoch or for a pseudonym, or status 404 if there are none.',
    request: getKeysRequestSchema,
    reply: keysReplySchema,
    isOpen: false,
  },
  generate_or_get_key_material: {
    summary: "Returns a device's keys for an epoch, deriving them if they do not exist.",
    request: deriveKeysRequestSchema,
    reply: keysReplySchema,
    isOpen: false,
  },
  issue_mat_token: {
    summary: 'Issues a token for a device that got its keys from this node.',
    request: issueTokenRequestSchema,
    reply: verbs['mat.issue'].reply,
    isOpen: false,
  },
  verify_mat_token: { ...verbs['mat.verify'], isOpen: false, request: z.object({ token: base64 }) },
  revoke_mat_token: {
    ...verbs['mat.revoke'],
    isOpen: false,
    request: z.object({ matId: hex(16) }),
  },
} as const satisfies Readonly<Record<string, ServiceMethod>>;

export type ServiceMethodName = keyof typeof serviceMethods;
export type ServiceRequest<M extends ServiceMethodName> = z.output<(typeof serviceMethods)[M]['request']>;
export type ServiceReply<M extends ServiceMethodName> = z.output<(typeof serviceMethods)[M]['reply']>;

/** Returns a method's path, such as `/v1/get_current_epoch`. */
export const servicePath = (method: string): string => `/v1/${method}`;
/** Methods without arguments use GET, and all others use POST. */
export const httpMethodOf = ({ request }: ServiceMethod): 'GET' | 'POST' => (request === emptySchema ? 'GET' : 'POST');

/** Maximum request body size. The largest valid request, which includes channel bits, is 2 kB. */
export const serviceBodyBytesMax = 65_536;
/** The reply timeout. A threshold-signed token can take several seconds. */
export const serviceTimeoutMs = 10_000;
/** A health report needs several kilobytes from each validator, which may have to cross a narrowband link. */
export const healthTimeoutMs = 28_000;
