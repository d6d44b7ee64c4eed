/**
 * A holder's key: the private key file, optionally protected by a passphrase, and the one-line public key.
 *
 * `isochron delivery key` and `register` write the file. Its format is the JSON object `{client_id,
 * cluster, secret_key, validators, system_key}`. Only `secret_key` is required.
 * With a passphrase, `locked_key` (base64, see protocol/passphrase.ts) replaces `secret_key`.
 */
import { z } from 'zod';
import { concatBytes, fromBase64, fromHex, toBase64, toHex, utf8 } from '../../protocol/bytes.ts';
import { equalBytes, sha256 } from '../../protocol/crypto.ts';
import { base64, hex } from '../../protocol/declaration.ts';
import { nodeCurve } from '../../protocol/delivery/curve.ts';
import { clientNameSchema } from '../../protocol/delivery/fields.ts';
import { keyBytes, publicKeyBytes } from '../../protocol/delivery/limits.ts';
import { errorText, IsochronError } from '../../protocol/errors.ts';
import { decodeNkeyPublic, fromBase32, toBase32 } from '../../protocol/nkeys.ts';
import { decryptWithPassphrase, encryptWithPassphrase } from '../../protocol/passphrase.ts';
import { parseJson, unwrapPastedText } from '../../protocol/text.ts';

export interface DeliveryKey {
  /** The client's registered name. If empty, it is learned from the server. */
  readonly clientId: string;
  /** The cluster ID. If empty, it is learned from the server. */
  readonly cluster: string;
  /** The 32-byte private key. Anyone who has it can read this client's shares (docs/delivery.md). */
  readonly secret: Uint8Array;
  /**
   * The validators' member keys (`U…`). One of them must certify every reply. If empty, only the share itself is
   * verified.
   */
  readonly validators: readonly string[];
  /**
   * The cluster's public system key (`U…`). `contribute` trusts only administrators authorised by this key. If absent,
   * it is learned with the first share.
   */
  readonly systemKey?: string | undefined;
}

/** A passphrase for a key file, and a source of random bytes for the salt. */
export interface KeyLock {
  /** The passphrase that encrypts the key file. */
  readonly passphrase: string;
  /** Returns this many cryptographically secure random bytes. */
  readonly random: (length: number) => Uint8Array;
}

/** Serialises a key file, encrypting the private key if a passphrase is given. */
export const keyToText = (
  { clientId, cluster, secret, systemKey, validators }: DeliveryKey,
  keyLock?: KeyLock,
): string => {
  const file: z.input<typeof fileSchema> = {
    ...(clientId === '' ? {} : { client_id: clientId, cluster }),
    ...(keyLock === undefined
      ? { secret_key: toHex(secret) }
      : { locked_key: toBase64(encryptWithPassphrase(keyLock.passphrase, secret, keyLock.random)) }),
    ...(validators.length === 0 ? {} : { validators: [...validators] }),
    ...(systemKey === undefined ? {} : { system_key: systemKey }),
  };
  return `${JSON.stringify(file, null, 2)}\n`;
};

/** Checks whether `keyFromText` needs a passphrase for this file. */
export const isLockedKey = (text: string): boolean => text.includes('"locked_key"');

/**
 * Parses a key file.
 * @throws DeliveryKeyError, whose message never includes the text; PassphraseError
 */
export const keyFromText = (text: string, name = 'key', passphrase?: string): DeliveryKey => {
  const errorMessage = `${name}: expected a client key, as written by isochron delivery key`;
  let json: unknown;
  try {
    json = parseJson(text);
  } catch (error) {
    // Only the line number is taken from the parser's message, because the rest could quote the private key.
    const line = /line \d+/.exec(errorText(error))?.[0];
    throw new DeliveryKeyError(`${errorMessage} (invalid JSON on ${line})`);
  }
  const parseResult = fileSchema.safeParse(json);
  if (!parseResult.success)
    throw new DeliveryKeyError(`${errorMessage} (${parseResult.error.issues[0]?.path.join('.')})`);
  const { client_id: clientId, cluster, secret_key, locked_key, system_key: systemKey, validators } = parseResult.data;
  if (locked_key !== undefined && passphrase === undefined)
    throw new DeliveryKeyError(`${name}: this key is protected by a passphrase`);
  const secret =
    locked_key === undefined
      ? fromHex(secret_key ?? '')
      : decryptWithPassphrase(passphrase ?? '', fromBase64(locked_key));
  try {
    nodeCurve.publicKey(secret);
    for (const nkey of [...validators, ...(systemKey === undefined ? [] : [systemKey])]) decodeNkeyPublic(nkey);
  } catch (cause) {
    throw new DeliveryKeyError(`${errorMessage} (${cause instanceof Error ? cause.message : ''})`, cause);
  }
  return { clientId, cluster, secret, validators, ...(systemKey === undefined ? {} : { systemKey }) };
};

const fileSchema = z.object({
  client_id: clientNameSchema.default(''),
  cluster: z.string().default(''),
  secret_key: hex(keyBytes).optional(),
  locked_key: base64.optional(),
  validators: z.array(z.string()).default([]),
  system_key: z.string().optional(),
});

/** Adds the cluster's system key to the text of a key file. No passphrase is needed. */
export const withSystemKey = (text: string, systemKey: string): string =>
  `${JSON.stringify({ ...(parseJson(text) as object), system_key: systemKey }, null, 2)}\n`;

/** A file or text is not a valid client key. */
export class DeliveryKeyError extends IsochronError {
  constructor(message: string, cause?: unknown) {
    super('KEY_INVALID', 400, message, { cause });
  }
}

// ── The public key line, which a holder sends to be registered ──

const publicKeyPrefix = 'isochron-public-key-1:';
const checksumBytes = 4;
/** Finds a public key line anywhere in a text. Its length follows from base32, which encodes 5 bits per character. */
const linePattern = new RegExp(
  `${publicKeyPrefix}([a-z2-7]{0,${Math.ceil(((publicKeyBytes + checksumBytes) * 8) / 5)}})`,
  'i',
);

const computeChecksum = (publicKey: Uint8Array): Uint8Array =>
  sha256(utf8(publicKeyPrefix), publicKey).subarray(0, checksumBytes);

/** Encodes a public key as one line. It uses base32 because email clients and users may change the letter case. */
export const publicKeyToLine = (publicKey: Uint8Array): string =>
  `${publicKeyPrefix}${toBase32(concatBytes(publicKey, computeChecksum(publicKey))).toLowerCase()}`;

/** @throws DeliveryKeyError */
export const publicKeyFromLine = (text: string): Uint8Array => {
  const [, line] = linePattern.exec(unwrapPastedText(text)) ?? [];
  if (line === undefined)
    throw new DeliveryKeyError(
      `expected the line that begins with ${publicKeyPrefix}, as printed by isochron delivery key`,
    );
  const bytes = fromBase32(line.toUpperCase()) ?? new Uint8Array();
  const publicKey = bytes.subarray(0, publicKeyBytes);
  if (!equalBytes(bytes.subarray(publicKeyBytes), computeChecksum(publicKey)))
    throw new DeliveryKeyError('this public key has a missing or incorrect character: copy the whole line again');
  return publicKey;
};
