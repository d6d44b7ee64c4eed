/** The one-time key with which tests request device keys. */
import { fromHex, toHex } from '../../../protocol/bytes.ts';
import { createKeyAgreement, x25519Agree } from '../../../protocol/crypto.ts';
import { openSecrets } from '../../../protocol/identity/keyTransport.ts';
import type { KeyMaterialReply } from '../../../protocol/identity/verbs.ts';
import type { SimulatedCluster } from '../../../simulation/index.ts';

export const oneTimeKey = createKeyAgreement(new Uint8Array(32).fill(0x51));
export const replyKey = toHex(oneTimeKey.publicKey);

export type WithOptionalReplyKey<Request> = Request extends { readonly replyKey: string }
  ? Omit<Request, 'replyKey'> & { readonly replyKey?: string }
  : Request;

/** Adds the reply key to a key request, unless the request has that field. */
export const withReplyKey = <Request>(verb: string, request: Request): Request =>
  /^keys\.(get|derive|confirm)$/.test(verb) ? { replyKey, ...request } : request;

/** Opens the reply that a simulated node has received. */
export const openSimulatedReply = (cluster: SimulatedCluster, requester: string, reply: KeyMaterialReply) => {
  const linkSecret = x25519Agree(fromHex(cluster.member(requester).kex.secret), fromHex(reply.sealerKey!));
  return openSecrets(oneTimeKey, reply.sealed, { linkSecret, descriptions: [reply] })[0]!;
};
