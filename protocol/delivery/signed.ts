/**
 * Signs and verifies administrators' documents about secrets: a holder's key, the recipients of a new secret, and the
 * new holders for a resharing. The chain of trust ends at the cluster's system key (docs/wire.md).
 *
 * A backup is one secret with its shares, and each holder (client) keeps one share. Resharing gives new holders their
 * own shares without reconstructing the secret. Sealed means encrypted. The document kind `circle` is the holder set.
 */
import { z } from 'zod';
import { fromBase64, fromUtf8, utf8 } from '../bytes.ts';
import { ed25519Verify, sha256 } from '../crypto.ts';
import type { Signer } from '../cryptoTypes.ts';
import { base64, hex } from '../declaration.ts';
import { type Envelope, envelopeSchema, openEnvelope, signEnvelope } from '../membership/envelope.ts';
import type { AdminProof } from '../membership/types.ts';
import { verifyAdminProof } from '../membership/verify.ts';
import { decodeNkeyPublic, toBase32 } from '../nkeys.ts';
import type { SignedKey } from './dealerVerbs.ts';
import { clientNameSchema } from './fields.ts';
import { DeliveryError, sharesMax, sharesMin } from './limits.ts';
import { approvalSigningInput } from './seal.ts';

/** Returns a fingerprint for comparing keys by phone: 80 bits of the digest, in groups of four characters. */
export const fingerprintOf = (publicKey: Uint8Array): string =>
  toBase32(sha256(publicKey).subarray(0, 10))
    .toLowerCase()
    .replace(/.{4}(?!$)/g, '$&-');

const recipientSchema = z.object({ client_id: clientNameSchema, public_key: base64 });
const thresholdSchema = z.int().min(sharesMin).max(sharesMax);
const unixMsSchema = z.int().min(0);

/** The recipients of a new secret and the data needed to verify it later. Shares are listed in index order. */
const manifestSchema = z.object({
  cluster: z.string(),
  backup_id: hex(16),
  threshold: thresholdSchema,
  /** When the shares were sealed. */
  sealed_at: unixMsSchema,
  /** The Feldman commitments. The next field, `sealed`, is the secret encrypted with the key that the holders share. */
  points: base64,
  sealed: base64,
  shares: z
    .array(
      recipientSchema.extend({
        delivery_id: hex(16),
        /** SHA-256 of the proof with which the holder confirms this share. */
        digest: base64,
        /** Authenticates the system key to the holder (`computeSystemKeyTag`). */
        origin: base64,
        /** SHA-256 of the sealed share. */
        seal: base64,
      }),
    )
    .min(sharesMin)
    .max(sharesMax),
  admin_proof: envelopeSchema.optional(),
});
export type Manifest = z.infer<typeof manifestSchema>;

/** The holder set: the recipients of new shares of a secret. */
const holderSetSchema = z.object({
  cluster: z.string(),
  reshare_id: hex(16),
  /** The backup whose shares are reshared. */
  backup_id: hex(16),
  /** Number of new shares needed to recover the secret. */
  threshold: thresholdSchema,
  to: z.array(recipientSchema).min(sharesMin).max(sharesMax),
  /** The current Feldman commitments. The first one commits to the shared key, so the new shares must preserve it. */
  points: base64,
  /** SHA-256 of the encrypted secret. */
  sealed: base64,
  signed_at: unixMsSchema,
  admin_proof: envelopeSchema.optional(),
});
export type SignedHolderSet = z.infer<typeof holderSetSchema>;

const documentKinds = {
  manifest: { payloadType: 'application/vnd.isochron.delivery-manifest+json', schema: manifestSchema },
  circle: { payloadType: 'application/vnd.isochron.delivery-circle+json', schema: holderSetSchema },
} as const;
type DocumentKind = keyof typeof documentKinds;
type Document<K extends DocumentKind> = z.infer<(typeof documentKinds)[K]['schema']>;

export const signDocument = <K extends DocumentKind>(kind: K, document: Document<K>, signer: Signer): Envelope =>
  signEnvelope(documentKinds[kind].payloadType, utf8(JSON.stringify(document)), signer);

export interface VerifiedDocument<T> {
  readonly document: T;
  /** The signer's public key (`U…`). */
  readonly signer: string;
  /** The administrator's authorisation, or undefined if an operator signed the document. */
  readonly admin: AdminProof | undefined;
}

/**
 * Verifies and parses a document signed for this cluster.
 * @throws DeliveryError if the signature, the cluster or the authorisation is invalid
 */
export const verifyDocument = <K extends DocumentKind>(
  kind: K,
  envelope: unknown,
  { cluster, systemKey }: { readonly cluster: string; readonly systemKey: string },
): VerifiedDocument<Document<K>> => {
  const { payloadType, schema } = documentKinds[kind];
  const reject = (reason: string, cause?: unknown): never => {
    throw new DeliveryError('SIGNATURE_INVALID', `the signed document cannot be used: ${reason}`, {}, cause);
  };
  try {
    const parsedEnvelope = envelopeSchema.parse(envelope);
    const { payload, signers } = openEnvelope(parsedEnvelope);
    const [signer] = signers;
    if (parsedEnvelope.payloadType !== payloadType || signer === undefined) return reject('its signature is invalid');
    const document = schema.parse(JSON.parse(fromUtf8(payload))) as Document<K>;
    if (document.cluster !== cluster) return reject(`it belongs to cluster ${document.cluster}`);
    const admin = document.admin_proof && verifyAdminProof(document.admin_proof, { systemKey });
    if (admin !== undefined && (!signers.includes(admin.peerId) || admin.clusterId !== cluster))
      return reject('it was not signed by the administrator that it names');
    return { document, signer: admin?.peerId ?? signer, admin };
  } catch (error) {
    if (error instanceof DeliveryError) throw error;
    return reject(error instanceof Error ? error.message : 'it is malformed', error);
  }
};

// ── Holder keys ──

/**
 * Returns the authorisation of the administrator who approved this holder's key, or undefined if none did. Approvals
 * from version 0.2 or earlier include no authorisation, so they are checked against the `known` administrators.
 */
export const findApprovingAdmin = (
  { cluster, systemKey, known: knownAdmins = [] }: KeyTrustOptions,
  { clientId, publicKey }: { readonly clientId: string; readonly publicKey: Uint8Array },
  { admin_proof, challenge, replaced: replacedKey, signature }: SignedKey,
): AdminProof | undefined => {
  try {
    const signedBytes = approvalSigningInput(
      cluster,
      clientId,
      publicKey,
      fromBase64(replacedKey),
      fromBase64(challenge),
    );
    const candidates = admin_proof === undefined ? knownAdmins : [verifyAdminProof(admin_proof, { systemKey })];
    return candidates.find(
      ({ clusterId, peerId }) =>
        clusterId === cluster && ed25519Verify(decodeNkeyPublic(peerId), signedBytes, fromBase64(signature)),
    );
  } catch {
    // A malformed or untrusted approval counts as no approval.
    return undefined;
  }
};

export interface KeyTrustOptions {
  readonly cluster: string;
  /** The cluster's public system key (`U…`). */
  readonly systemKey: string;
  readonly known?: readonly AdminProof[];
}
