/**
 * The format of signed documents: DSSE envelopes (secure-systems-lab/dsse v1.0.2), which sign the payload together with
 * its type, and RFC 3339 timestamps.
 */
import { z } from 'zod';
import { concatBytes, fromBase64, toBase64, utf8 } from '../bytes.ts';
import { ed25519Verify } from '../crypto.ts';
import type { Signer } from '../cryptoTypes.ts';
import { IsochronError } from '../errors.ts';
import { decodeNkeyPublic, encodeNkeyPublic, isNkeyPublic } from '../nkeys.ts';

/** Maximum payload length in base64. 1,000 members take about 0.5 MB, and a NATS message is limited to 1 MiB. */
const payloadCharsMax = 1_048_576;
/**
 * Maximum number of signatures, which bounds verification time. An envelope may have several, for example from an old
 * and a new key.
 */
const signaturesMax = 8;

export const envelopeSchema = z.object({
  payloadType: z.string().max(256),
  payload: z.string().max(payloadCharsMax),
  signatures: z
    .array(
      z.object({ keyid: z.string().refine(isNkeyPublic, 'expected a public user nkey'), sig: z.string().max(128) }),
    )
    .min(1)
    .max(signaturesMax),
});
/** `keyid` is the signer's public key in nkey text; `payload` and `sig` are base64. */
export type Envelope = z.infer<typeof envelopeSchema>;

/** Returns the bytes to sign, in DSSE's pre-authentication encoding. */
export const preAuthEncoding = (payloadType: string, payload: Uint8Array): Uint8Array => {
  const type = utf8(payloadType);
  return concatBytes(utf8(`DSSEv1 ${type.length} `), type, utf8(` ${payload.length} `), payload);
};

export const signEnvelope = (payloadType: string, payload: Uint8Array, signer: Signer): Envelope => ({
  payloadType,
  payload: toBase64(payload),
  signatures: [
    {
      keyid: encodeNkeyPublic(signer.publicKey),
      sig: toBase64(signer.sign(preAuthEncoding(payloadType, payload))),
    },
  ],
});

interface OpenedEnvelope {
  readonly payload: Uint8Array;
  /** Keys with a valid signature, as nkeys. The caller decides which of them it trusts. */
  readonly signers: readonly string[];
}

/**
 * Verifies the signatures and returns the payload with its signers.
 * @throws BytesTextError if payload or signature is not base64.
 */
export const openEnvelope = (envelope: Envelope): OpenedEnvelope => {
  const payload = fromBase64(envelope.payload, 'payload');
  const signedBytes = preAuthEncoding(envelope.payloadType, payload);
  const isValid = ({ keyid, sig }: Envelope['signatures'][number]): boolean =>
    ed25519Verify(decodeNkeyPublic(keyid, 'keyid'), signedBytes, fromBase64(sig, 'sig'));
  return { payload, signers: envelope.signatures.filter(isValid).map(({ keyid }) => keyid) };
};

// ── Times ────────────────────────────────────────────────────────────────────

/** A malformed timestamp. `details.field` identifies the field. */
export class TimeTextError extends IsochronError {
  constructor(field: string) {
    super('TIME_INVALID', 400, `${field}: expected a UTC time such as 2025-11-19T08:30:00.123456789Z`, {
      details: { field },
    });
  }
}

const rfc3339Pattern = /^(\d{4}-\d{2}-\d{2}T\d{2}:\d{2}:\d{2})(?:\.(\d{1,9}))?Z$/;

/**
 * Parses a timestamp into nanoseconds since 1970, a precision that `Date.parse` would lose. Leap seconds (`:60`) are
 * rejected because Unix time has none.
 * @throws TimeTextError
 */
export const parseRfc3339Nano = (text: string, field = 'time'): bigint => {
  const [, seconds, fraction = ''] = rfc3339Pattern.exec(text) ?? [];
  const date = new Date(`${seconds}.000Z`);
  // `Date` rolls 30 February over into March, so compare the result with the input.
  if (seconds === undefined || Number.isNaN(date.getTime()) || !date.toISOString().startsWith(seconds))
    throw new TimeTextError(field);
  return BigInt(date.getTime()) * 1_000_000n + BigInt(fraction.padEnd(9, '0'));
};

/**
 * Formats nanoseconds since 1970 as an RFC 3339 timestamp. As in Go, there are no trailing zeros in the fraction.
 * @throws TimeTextError outside the years 0–9999.
 */
export const formatRfc3339Nano = (timeNs: bigint): string => {
  const fraction = ((timeNs % 1_000_000_000n) + 1_000_000_000n) % 1_000_000_000n;
  const date = new Date(Number((timeNs - fraction) / 1_000_000n));
  if (Number.isNaN(date.getTime()) || date.getUTCFullYear() < 0 || date.getUTCFullYear() > 9999)
    throw new TimeTextError('time');
  const digits = fraction.toString().padStart(9, '0').replace(/0+$/, '');
  return `${date.toISOString().slice(0, 19)}${digits === '' ? '' : `.${digits}`}Z`;
};
