/**
 * The entry that distributes a new key to the members of an encrypted sync group (`share`).
 *
 * Storage format: the share's `keys` entry holds a 64-byte signature in base64, a space, and the signed JSON. Versions
 * up to 0.6 neither write nor read the optional fields.
 */
import { z } from 'zod';
import { BytesTextError, fromBase64, toBase64, utf8 } from '../../protocol/bytes.ts';
import { ed25519Sign, ed25519Verify } from '../../protocol/crypto.ts';
import { decodeNkeyPublic, NkeyError } from '../../protocol/nkeys.ts';
import { ownValue } from '../../protocol/ownValue.ts';
import { signedBytes } from '../../protocol/wire.ts';

const rotationSchema = z.object({
  /** The replica that signed the entry. */
  by: z.string(),
  /** The last stream sequence before the rotation. */
  sequence: z.number(),
  /** The ID of the stream that `sequence` refers to. */
  stream: z.string().optional(),
  /** A fingerprint of the new key. */
  mark: z.string(),
  /** All keys of the sync group, newest first, encrypted for each member, by replica name. */
  sealed: z.record(z.string(), z.string()),
  /** The public keys of current and former members, by replica name. */
  publicKeys: z.record(z.string(), z.string()).optional(),
  /** The last sequence before each former member's removal, by replica name. */
  removedAt: z.record(z.string(), z.number()).optional(),
  /** The last sequence before the first rotation. It applies to every sender that `removedAt` does not list. */
  firstSequence: z.number().optional(),
});
export type KeyRotation = z.infer<typeof rotationSchema>;

export interface MessagePosition {
  readonly stream: string;
  readonly sequence: number;
}

/**
 * Returns the last sequence at which a sender who is not a member now may have been one. A recreated stream reuses
 * sequence numbers, so none of its messages qualifies.
 */
export const lastValidSequence = (rotation: KeyRotation, stream: string, sender?: string): number => {
  const { firstSequence, removedAt = {}, sequence } = rotation;
  if ((rotation.stream ?? stream) !== stream) return 0;
  const removal = sender === undefined ? undefined : ownValue(removedAt, sender);
  return Math.min(sequence, removal ?? firstSequence ?? sequence);
};

/** Records new removals, and carries earlier ones forward so that a rotation never validates a rejected message. */
export const recordRemovals = (
  previous: KeyRotation | undefined,
  removedMembers: Iterable<string>,
  { sequence, stream }: MessagePosition,
): Pick<KeyRotation, 'firstSequence' | 'removedAt' | 'sequence' | 'stream'> => {
  const earlierSequence = (sender?: string): number =>
    previous === undefined ? sequence : lastValidSequence(previous, stream, sender);
  const removedAt = new Map(Object.keys(previous?.removedAt ?? {}).map((name) => [name, earlierSequence(name)]));
  for (const name of removedMembers) removedAt.set(name, sequence);
  return { sequence, stream, firstSequence: earlierSequence(), removedAt: Object.fromEntries(removedAt) };
};

/**
 * Applies the removals of two rotations that were created without knowledge of each other. Their sequence numbers are
 * not comparable, so no message of a former member remains valid.
 */
export const mergeRemovals = (saved: KeyRotation, stored: KeyRotation, ownName: string): KeyRotation => ({
  ...stored,
  sequence: 0,
  sealed: Object.fromEntries(
    Object.entries(stored.sealed).filter(([name]) => name === ownName || Object.hasOwn(saved.sealed, name)),
  ),
  publicKeys: { ...stored.publicKeys, ...saved.publicKeys },
});

export const signRotation = (rotation: KeyRotation, share: string, seed: Uint8Array): string => {
  const json = JSON.stringify(rotation);
  return `${toBase64(ed25519Sign(seed, bytesToSign(share, json)))} ${json}`;
};

/** Parses an entry without checking its signature. Returns undefined if it is malformed. */
export const parseRotation = (entry: string): KeyRotation | undefined =>
  unlessMalformed(() => rotationSchema.parse(JSON.parse(splitEntry(entry).json)));

export const isRotationSignedBy = (entry: string, share: string, publicKey: string): boolean => {
  const { json, signature } = splitEntry(entry);
  const verify = () => ed25519Verify(decodeNkeyPublic(publicKey), bytesToSign(share, json), fromBase64(signature));
  return unlessMalformed(verify) === true;
};

const bytesToSign = (share: string, json: string): Uint8Array => signedBytes('share keys', share, utf8(json));

const splitEntry = (entry: string) => {
  const separatorIndex = entry.indexOf(' ');
  return { signature: entry.slice(0, separatorIndex), json: entry.slice(separatorIndex + 1) };
};

const unlessMalformed = <T>(parse: () => T): T | undefined => {
  try {
    return parse();
  } catch (error) {
    if ([SyntaxError, z.ZodError, NkeyError, BytesTextError].some((errorClass) => error instanceof errorClass))
      return undefined;
    throw error;
  }
};
