/** The requester's end of a key request, for tests of a node's handlers. */

import { openSecrets } from '../../../protocol/identity/keyTransport.ts';
import type { KeyMaterialReply } from '../../../protocol/identity/verbs.ts';
import { getMemberByName } from '../../../protocol/membership/successor.ts';
import { oneTimeKey } from './replyKey.ts';
import { firstSnapshot, identityOf } from './testNode.ts';

export const linkSecretOf = (name: string, peer: string): Uint8Array =>
  identityOf(name).agree(getMemberByName(firstSnapshot, peer).kexKey);

/** Opens a validator's reply to a request with `replyKey`. */
export const openReply = (reply: KeyMaterialReply, requester = 'device-1', sealer = 'validator-2') =>
  openSecrets(oneTimeKey, reply.sealed, { linkSecret: linkSecretOf(requester, sealer), descriptions: [reply] })[0]!;
