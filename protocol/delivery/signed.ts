/**
 * What administrators sign about secrets, and how others check it: which key a holder has, who gets the shares of a new
 * secret, and who gets new shares of an old one. The chain goes back to the system key of the cluster (docs/wire.md).
 */
import { z } from 'zod';
import { fromBase64, fromUtf8, toBase64, utf8 } from '../bytes.ts';
import { ed25519Verify, sha256 } from '../crypto.ts';
import type { Signer } from '../cryptoTypes.ts';
import { base64, hex } from '../declaration.ts';
import { type Envelope, envelopeSchema, openEnvelope, signEnvelope } from '../membership/envelope.ts';
import type { AdminProof } from '../membership/types.ts';
import { verifyAdminProof } from '../membership/verify.ts';
import { decodeNkeyPublic, toBase32 } from '../nkeys.ts';
import type { SignedKey } from './dealerVerbs.ts';
import { clientName } from './fields.ts';
import { DeliveryError, sharesMax, sharesMin } from './limits.ts';
import { approvalBytes } from './seal.ts';

/** For people who compare a key by phone: 80 bits of its digest, in groups of four letters. */
export const fingerprintOf = (publicKey: Uint8Array): string =>
  toBase32(sha256(publicKey).subarray(0, 10))
    .toLowerCase()
    .replace(/.{4}(?!$)/g, '$&-');

const recipient = z.object({ client_id: clientName, public_key: base64 });
const threshold = z.int().min(sharesMin).max(sharesMax);
const unixMs = z.int().min(0);

/** Who gets a new secret, and what it is checked against later. Shares are in the order of their places. */
const manifest = z.object({
  cluster: z.string(),
  backup_id: hex(16),
  threshold,
  /** When the shares were sealed. */
  sealed_at: unixMs,
  /** What new shares are checked against, and the secret, encrypted with the key that only its holders can put together. */
  points: base64,
  sealed: base64,
  shares: z
    .array(
      recipient.extend({
        delivery_id: hex(16),
        /** SHA-256 of the proof with which the holder confirms this share. */
        digest: base64,
        /** Tells the holder which system key to believe (`originTagOf`). */
        origin: base64,
        /** SHA-256 of the sealed share. */
        seal: base64,
      }),
    )
    .min(sharesMin)
    .max(sharesMax),
  admin_proof: envelopeSchema.optional(),
});
export type Manifest = z.infer<typeof manifest>;

/** Who gets new shares of a secret. */
const circle = z.object({
  cluster: z.string(),
  reshare_id: hex(16),
  /** Whose shares are split. */
  backup_id: hex(16),
  /** New shares that will give the secret. */
  threshold,
  to: z.array(recipient).min(sharesMin).max(sharesMax),
  /** Of the secret as it is shared now: new shares must have the same first point. */
  points: base64,
  /** SHA-256 of the encrypted secret. */
  sealed: base64,
  signed_at: unixMs,
  admin_proof: envelopeSchema.optional(),
});
export type SignedCircle = z.infer<typeof circle>;

const kinds = {
  manifest: ['application/vnd.isochron.delivery-manifest+json', manifest],
  circle: ['application/vnd.isochron.delivery-circle+json', circle],
} as const;
type DocumentKind = keyof typeof kinds;
type Document<K extends DocumentKind> = z.infer<(typeof kinds)[K][1]>;

export const signDocument = <K extends DocumentKind>(kind: K, document: Document<K>, signer: Signer): Envelope =>
  signEnvelope(kinds[kind][0], utf8(JSON.stringify(document)), signer);

export interface OpenedDocument<T> {
  readonly document: T;
  /** `U…`: who signed it. */
  readonly signer: string;
  /** The mandate of the administrator; undefined if an operator signed it. */
  readonly admin: AdminProof | undefined;
}

/**
 * Reads what somebody has signed for this cluster.
 * @throws DeliveryError when the signature, the cluster or the mandate is wrong
 */
export const openDocument = <K extends DocumentKind>(
  kind: K,
  envelope: unknown,
  { cluster, systemKey }: { readonly cluster: string; readonly systemKey: string },
): OpenedDocument<Document<K>> => {
  const [payloadType, schema] = kinds[kind];
  const refuse = (reason: string, cause?: unknown): never => {
    throw new DeliveryError(
      'SIGNATURE_INVALID',
      `what an administrator has signed cannot be used: ${reason}`,
      {},
      cause,
    );
  };
  try {
    const read = envelopeSchema.parse(envelope);
    const { payload, signers } = openEnvelope(read);
    const [signer] = signers;
    if (read.payloadType !== payloadType || signer === undefined) return refuse('its signature does not fit');
    const document = schema.parse(JSON.parse(fromUtf8(payload))) as Document<K>;
    if (document.cluster !== cluster) return refuse(`it is of cluster ${document.cluster}`);
    const admin = document.admin_proof && verifyAdminProof(document.admin_proof, { systemKey });
    if (admin !== undefined && (!signers.includes(admin.peerId) || admin.clusterId !== cluster))
      return refuse('its administrator did not sign it');
    return { document, signer: admin?.peerId ?? signer, admin };
  } catch (error) {
    if (error instanceof DeliveryError) throw error;
    return refuse(error instanceof Error ? error.message : 'it is malformed', error);
  }
};

// ── Keys of holders ─────────────────────────────────────────────────────────

/**
 * The mandate of the administrator who signed that a holder has this key. Undefined when nobody did.
 * @param known Mandates that the reader has already: earlier programs did not send theirs.
 */
export const adminOfKey = (
  { cluster, systemKey, known = [] }: KeyTrust,
  { clientId, publicKey }: { readonly clientId: string; readonly publicKey: Uint8Array },
  { admin_proof, challenge, replaced, signature }: SignedKey,
): AdminProof | undefined => {
  try {
    const signed = approvalBytes(cluster, clientId, publicKey, fromBase64(replaced), fromBase64(challenge));
    const given = admin_proof === undefined ? known : [verifyAdminProof(admin_proof, { systemKey })];
    return given.find(
      ({ clusterId, peerId }) =>
        clusterId === cluster && ed25519Verify(decodeNkeyPublic(peerId), signed, fromBase64(signature)),
    );
  } catch {
    return undefined;
  }
};

export interface KeyTrust {
  readonly cluster: string;
  /** `U…` */
  readonly systemKey: string;
  readonly known?: readonly AdminProof[];
}

export const recipientOf = (clientId: string, publicKey: Uint8Array): z.infer<typeof recipient> => ({
  client_id: clientId,
  public_key: toBase64(publicKey),
});
