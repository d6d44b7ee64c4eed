/** Both ends of a key request on a node (`protocol/identity/keyTransport.ts`). */
import { toHex } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { type OpenedKeyReply, requestKeys, sealSecrets } from '../../protocol/identity/keyTransport.ts';
import type { SealRecipient } from '../../protocol/identity/seal.ts';
import type { GetRequest, KeyDescription, KeyMaterialReply } from '../../protocol/identity/verbs.ts';
import type { Member } from '../../protocol/membership/types.ts';
import { membersFact } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import type { KeyMaterial } from './epochKeys.ts';
import { linkSecret } from './fleet.ts';

export type KeyExchangeWorld = Pick<NodeActorWorld, 'identity' | 'memory' | 'random'> & {
  readonly facts: Pick<NodeActorWorld['facts'], 'get'>;
};

/** Returns this node's long-term key-exchange key, in the form that decrypts data that was sealed for it. */
const ownRecipient = ({ facts, identity }: Pick<KeyExchangeWorld, 'facts' | 'identity'>): SealRecipient => ({
  publicKey: facts.get(membersFact)?.byName(identity.name)?.kexKey ?? new Uint8Array(),
  agree: (key) => identity.agree(key),
});

/** The error is retryable, because this node or the sender soon learns of the membership change. */
const linkSecretWithValidator = (world: KeyExchangeWorld, sealerKey: string): Uint8Array => {
  const sealer = world.facts.get(membersFact)?.validators.find(({ kexKey }) => toHex(kexKey) === sealerKey);
  if (sealer !== undefined) return linkSecret(world, sealer);
  const message =
    "the keys were rejected, because their sender is not a validator in this node's membership; retry in a moment";
  throw new IsochronError('KEYS_OUTDATED', 503, message);
};

/**
 * Sends a key request with a one-time reply key, and opens the reply. Every key request of a node passes through here.
 * @throws KEYS_OUTDATED, and the errors of `requestKeys`
 */
export const askForKeys = <Request extends Pick<GetRequest, 'deviceMac' | 'epoch' | 'pseudonym'>>(
  world: KeyExchangeWorld,
  request: Request,
  send: (request: Request & { readonly replyKey: string }) => Promise<KeyMaterialReply>,
): Promise<OpenedKeyReply> =>
  requestKeys(
    {
      random: (length) => world.random.bytes(length),
      linkSecretWith: (sealerKey) => linkSecretWithValidator(world, sealerKey),
    },
    request,
    send,
  );

/** The member that receives a reply. */
export interface KeyRecipient {
  /** It is undefined for an announcement, whose reply has no keys. */
  readonly replyKey: string | undefined;
  readonly member: Member;
}

/** Returns the fields of a reply that carry the keys. */
export const sealForRecipient = (
  world: KeyExchangeWorld,
  { member, replyKey }: KeyRecipient,
  keys: KeyMaterial,
  description: KeyDescription,
): Pick<KeyMaterialReply, 'sealed' | 'sealerKey'> => {
  const random = (length: number): Uint8Array => world.random.bytes(length);
  if (replyKey === undefined) return { sealed: '' };
  const binding = { linkSecret: linkSecret(world, member), descriptions: [description] };
  return { sealerKey: toHex(ownRecipient(world).publicKey), sealed: sealSecrets(replyKey, [keys], binding, random) };
};
