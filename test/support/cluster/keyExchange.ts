/** The requester's end of a key request, and the forms of version 0.7, for tests of a node's handlers. */
import { concatBytes, toBase64, toHex, utf8 } from '../../../protocol/bytes.ts';
import { createKeyAgreement } from '../../../protocol/crypto.ts';
import { openSecrets } from '../../../protocol/identity/keyTransport.ts';
import { sealFor, type TransferredKeys } from '../../../protocol/identity/seal.ts';
import type { KeyMaterialReply } from '../../../protocol/identity/verbs.ts';
import { getMemberByName } from '../../../protocol/membership/successor.ts';
import { filled, firstSnapshot, identityOf } from './testNode.ts';

const oneTimeKey = createKeyAgreement(filled(32, 0x51));
export const replyKey = toHex(oneTimeKey.publicKey);

export const linkSecretOf = (name: string, peer: string): Uint8Array =>
  identityOf(name).agree(getMemberByName(firstSnapshot, peer).kexKey);

/** Opens a validator's reply to a request with `replyKey`. */
export const openReply = (reply: KeyMaterialReply, requester = 'device-1', sealer = 'validator-2') =>
  openSecrets(oneTimeKey, reply.sealed, { linkSecret: linkSecretOf(requester, sealer), descriptions: [reply] })[0]!;

/** Seals a batch as version 0.7 does. */
export const sealOldFormBatch = (receiver: string, batch: readonly TransferredKeys[]): string => {
  const plaintext = concatBytes(...batch.flatMap(({ featureKey, sessionKey }) => [featureKey, sessionKey]));
  const { kexKey } = getMemberByName(firstSnapshot, receiver);
  return toBase64(sealFor(kexKey, plaintext, { info: utf8('isochron/key-batch/v1') }, (length) => filled(length, 9)));
};
