/**
 * Sends device keys with forward secrecy (docs/wire.md). The keys and their nonce are sealed with HPKE for a reply key
 * that exists only in the receiver's memory, so a recording stays closed when either end is stolen later. The link
 * secret, which is the long-term secret of the two ends, supplies HPKE's pre-shared key and so authenticates both.
 */
import { concatBytes, fromBase64, fromHex, lengthPrefixed, toBase64, toHex, u32Bytes, utf8 } from '../bytes.ts';
import { createKeyAgreement, hmacSha256 } from '../crypto.ts';
import { DecryptionError } from '../cryptoTypes.ts';
import { IsochronError } from '../errors.ts';
import type { RandomBytes } from './identity.ts';
import { type KeySecretName, keySecretFields, mapKeySecrets } from './keySecrets.ts';
import { openSealed, type SealContext, type SealRecipient, sealFor } from './seal.ts';
import type { GetRequest, KeyDescription, KeyMaterialReply } from './verbs.ts';

export type KeySecrets = Readonly<Record<KeySecretName, Uint8Array>>;
export type OpenedKeyReply = KeyMaterialReply & { readonly secrets: KeySecrets };

/** The public fields that a sealed message authenticates. The receiver checks the pseudonym against the keys. */
type BoundFields = Pick<KeyDescription, 'channel' | 'counter' | 'deviceMac' | 'epoch' | 'validator'>;

/** What the sender and the receiver of sealed keys must agree on. */
export interface KeyBinding {
  readonly linkSecret: Uint8Array;
  readonly descriptions: readonly BoundFields[];
}

const info = utf8('isochron/keys/v2');
const secretNames = Object.keys(keySecretFields) as KeySecretName[];
const entryBytes = secretNames.reduce((sum, name) => sum + keySecretFields[name].bytes, 0);

const encodeBoundFields = ({ channel, counter, deviceMac, epoch, validator }: BoundFields): Uint8Array =>
  lengthPrefixed([u32Bytes(epoch), fromHex(deviceMac), utf8(validator), u32Bytes(counter), utf8(channel)]);

const sealContextOf = ({ descriptions, linkSecret }: KeyBinding): SealContext => ({
  info,
  psk: { id: info, key: hmacSha256(linkSecret, info) },
  aad: concatBytes(...descriptions.map(encodeBoundFields)),
});

/**
 * Seals one set of keys for each description. The reply key is in hex, and the result in base64.
 * @throws KeyAgreementError
 */
export const sealSecrets = (
  replyKey: string,
  secrets: readonly KeySecrets[],
  binding: KeyBinding,
  random: RandomBytes,
): string => {
  const plaintext = concatBytes(...secrets.flatMap((keys) => secretNames.map((name) => keys[name])));
  return toBase64(sealFor(fromHex(replyKey), plaintext, sealContextOf(binding), random));
};

/** @throws DecryptionError if the keys were sealed for another key, by another sender or with other descriptions */
export const openSecrets = (replyKey: SealRecipient, sealed: string, binding: KeyBinding): KeySecrets[] => {
  const plaintext = openSealed(fromBase64(sealed), replyKey, sealContextOf(binding));
  if (plaintext.length !== entryBytes * binding.descriptions.length) throw new DecryptionError();
  let end = 0;
  return binding.descriptions.map(() =>
    mapKeySecrets(({ bytes }) => {
      end += bytes;
      return plaintext.slice(end - bytes, end);
    }),
  );
};

/** The receiving end of a key request. */
export interface KeyRequester {
  readonly random: RandomBytes;
  /** Returns the link secret with the validator that has this public key (hex). It throws if there is none. */
  readonly linkSecretWith: (sealerKey: string) => Uint8Array | Promise<Uint8Array>;
}

type KeySelector = Pick<GetRequest, 'deviceMac' | 'epoch' | 'pseudonym'>;

/** Requests are not authenticated, so a server could otherwise obtain a valid reply with another device's keys. */
const assertAnswers = (request: KeySelector, reply: KeyMaterialReply): void => {
  const field = (['deviceMac', 'epoch', 'pseudonym'] as const).find(
    (name) => (request[name] ?? reply[name]) !== reply[name],
  );
  if (field !== undefined)
    throw new IsochronError('REPLY_INVALID', 502, `the reply has the keys for another ${field} than was requested`);
};

/**
 * Sends a key request with a new reply key, and opens the reply.
 * @throws DecryptionError, REPLY_INVALID, and the errors of `send` and of the requester
 */
export const requestKeys = async <Request extends KeySelector>(
  { linkSecretWith, random }: KeyRequester,
  request: Request,
  send: (request: Request & { readonly replyKey: string }) => Promise<KeyMaterialReply>,
): Promise<OpenedKeyReply> => {
  const replyKey = createKeyAgreement(random(32));
  const reply = await send({ ...request, replyKey: toHex(replyKey.publicKey) });
  assertAnswers(request, reply);
  if (reply.sealerKey === undefined) throw new IsochronError('REPLY_INVALID', 502, 'the reply has no sealerKey');
  const binding = { linkSecret: await linkSecretWith(reply.sealerKey), descriptions: [reply] };
  const [secrets] = openSecrets(replyKey, reply.sealed, binding) as [KeySecrets];
  return { ...reply, secrets };
};
