/** The client's end of a key request: it authenticates the validator that sealed a reply, and reports the old form. */
import { fromHex, toHex } from '../protocol/bytes.ts';
import { createKeyAgreement } from '../protocol/crypto.ts';
import { type KeyRequester, OldFormRefusedError } from '../protocol/identity/keyTransport.ts';
import { compareSnapshots } from '../protocol/membership/successor.ts';
import type { Snapshot } from '../protocol/membership/types.ts';
import { verifySnapshot } from '../protocol/membership/verify.ts';
import { emitWarningOnce } from '../protocol/warnings.ts';
import { createRandom } from '../runtime/world/random.ts';
import { NoSealKeyError, ReplyError } from './errors.ts';
import type { ClientCredentials } from './login.ts';

/**
 * @param fetchMembership returns a validator's signed membership. It is called when a reply comes from a validator that
 * the client does not know yet.
 * @throws NoSealKeyError
 */
export const createKeyRequester = (
  { cluster, kexSecret, membership, name, onlyForwardSecretKeys, systemKey }: ClientCredentials,
  fetchMembership: () => Promise<unknown>,
): KeyRequester => {
  if (kexSecret === undefined) throw new NoSealKeyError(name);
  const ownKey = createKeyAgreement(fromHex(kexSecret, 32, 'kexSecret'));
  const random = createRandom();
  const linkSecrets = new Map<string, Uint8Array>();
  let snapshot: Snapshot | undefined;
  const adopt = (envelope: unknown, trustedKey: string): void => {
    const next = verifySnapshot(envelope, { systemKey: trustedKey, clusterId: cluster });
    if (snapshot !== undefined && compareSnapshots(next, snapshot) <= 0) return;
    snapshot = next;
    linkSecrets.clear();
  };
  const isValidator = (key: string): boolean =>
    snapshot?.members.some(({ kexKey, role }) => role === 'validator' && toHex(kexKey) === key) === true;
  const assertValidator = async (key: string, trustedKey: string): Promise<void> => {
    if (snapshot === undefined && membership !== undefined) adopt(membership, trustedKey);
    if (!isValidator(key)) adopt(await fetchMembership(), trustedKey);
    if (!isValidator(key)) throw new ReplyError('keys', 'the sender is not a validator of this cluster');
  };
  return {
    random: (length) => random.bytes(length),
    linkSecretWith: async (sealerKey) => {
      const knownSecret = linkSecrets.get(sealerKey);
      if (knownSecret !== undefined) return knownSecret;
      // Without the system key, no membership could be verified.
      if (systemKey !== undefined) await assertValidator(sealerKey, systemKey);
      const secret = ownKey.agree(fromHex(sealerKey));
      linkSecrets.set(sealerKey, secret);
      return secret;
    },
    acceptOldForm: () => {
      if (onlyForwardSecretKeys) throw new OldFormRefusedError(`a validator of ${cluster}`);
      const problem = 'sent device keys without forward secrecy; upgrade it, and then set onlyForwardSecretKeys';
      emitWarningOnce('ISOCHRON_NO_FORWARD_SECRECY', `A validator of ${cluster}`, problem);
      return ownKey;
    },
  };
};
