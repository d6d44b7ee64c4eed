/** The client's end of a key request: it authenticates the validator that sealed a reply. */
import { fromHex, toHex } from '../protocol/bytes.ts';
import { createKeyAgreement } from '../protocol/crypto.ts';
import type { KeyRequester } from '../protocol/identity/keyTransport.ts';
import { compareSnapshots } from '../protocol/membership/successor.ts';
import type { Snapshot } from '../protocol/membership/types.ts';
import { verifySnapshot } from '../protocol/membership/verify.ts';
import { createRandom } from '../runtime/world/random.ts';
import { NoSealKeyError, ReplyError } from './errors.ts';
import { type ClientCredentials, requireSystemKey } from './login.ts';

/**
 * @param fetchMembership returns a validator's signed membership. It is called when a reply comes from a validator that
 * the client does not know yet.
 * @throws NoSealKeyError, LoginError
 */
export const createKeyRequester = (
  credentials: ClientCredentials,
  fetchMembership: () => Promise<unknown>,
): KeyRequester => {
  const { cluster, kexSecret, membership, name } = credentials;
  if (kexSecret === undefined) throw new NoSealKeyError(name);
  const systemKey = requireSystemKey(credentials);
  const ownKey = createKeyAgreement(fromHex(kexSecret, 32, 'kexSecret'));
  const random = createRandom();
  const linkSecrets = new Map<string, Uint8Array>();
  let snapshot: Snapshot | undefined;
  const adopt = (envelope: unknown): void => {
    const next = verifySnapshot(envelope, { systemKey, clusterId: cluster });
    if (snapshot !== undefined && compareSnapshots(next, snapshot) <= 0) return;
    snapshot = next;
    linkSecrets.clear();
  };
  const isValidator = (key: string): boolean =>
    snapshot?.members.some(({ kexKey, role }) => role === 'validator' && toHex(kexKey) === key) === true;
  const assertValidator = async (key: string): Promise<void> => {
    if (snapshot === undefined && membership !== undefined) adopt(membership);
    if (!isValidator(key)) adopt(await fetchMembership());
    if (!isValidator(key)) throw new ReplyError('keys', 'the sender is not a validator of this cluster');
  };
  return {
    random: (length) => random.bytes(length),
    linkSecretWith: async (sealerKey) => {
      const knownSecret = linkSecrets.get(sealerKey);
      if (knownSecret !== undefined) return knownSecret;
      await assertValidator(sealerKey);
      const secret = ownKey.agree(fromHex(sealerKey));
      linkSecrets.set(sealerKey, secret);
      return secret;
    },
  };
};
