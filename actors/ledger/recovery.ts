/**
 * Accepts an administrator's authorisation to recover a ledger whose validator set has lost its quorum
 * (docs/ledger-recovery.md). The authorisation lets the current validators vote in place of that set. Every validator
 * stores it, so that the recovery continues after a restart or under another leader.
 */

import { toHex } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { ValidatorSet } from '../../protocol/ledger/certificate.ts';
import {
  encodeRecovery,
  ledgerValidatorsOf,
  needsRecovery,
  RecoveryError,
  type RecoveryVoters,
  verifyRecovery,
} from '../../protocol/ledger/recovery.ts';
import type { LedgerStatus } from '../../protocol/ledger/verbs.ts';
import type { Envelope } from '../../protocol/membership/envelope.ts';
import type { Snapshot } from '../../protocol/membership/types.ts';
import { clusterNow } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import { currentMembership } from './content.ts';
import type { SyncContext } from './sync/context.ts';

const recoveryKey = 'ledger.recovery';
const nsPerMs = 1_000_000n;

type Chain = Pick<SyncContext, 'chain' | 'blocks' | 'sets'>;

/** Returns the reason why an authorisation does not apply under this membership, or undefined if it does. */
const findAuthorisationMismatch = (voters: RecoveryVoters, set: ValidatorSet, membership: Snapshot): string | undefined => {
  const currentValidators = ledgerValidatorsOf(membership);
  if (!needsRecovery(set, currentValidators)) return 'its validators still have a quorum';
  if (!equalBytes(voters.hash, new ValidatorSet(set.number, currentValidators).hash))
    return 'the authorisation does not list the current validators';
  const { generation = 0, peerId } = voters.adminProof;
  const isRevoked = generation < (membership.adminProof.generation ?? 0) || membership.revoked?.includes(peerId);
  return isRevoked ? 'the authorisation was signed by a former administrator' : undefined;
};

/**
 * Verifies and stores an authorisation.
 * @throws RecoveryError, StoreError
 */
export const acceptRecovery = (world: NodeActorWorld, { chain, blocks, sets }: Chain, envelope: Envelope): void => {
  const set = sets.following(blocks.last);
  if (set === undefined) throw new RecoveryError('this validator is still catching up');
  const voters = verifyRecovery(encodeRecovery(envelope), set, { chain, systemKey: world.config.systemKey });
  if (Number(voters.adminProof.validToNs / nsPerMs) < clusterNow(world))
    throw new RecoveryError("the administrator's authorisation has expired");
  const mismatch = findAuthorisationMismatch(voters, set, currentMembership(world).snapshot);
  if (mismatch !== undefined) throw new RecoveryError(mismatch);
  world.store.put(recoveryKey, voters.authorisation);
};

/** Returns the voters that an administrator has authorised to replace `set`, or undefined if no recovery is active. */
export const activeRecovery = (
  world: NodeActorWorld,
  { blocks, sets }: Chain,
  set: ValidatorSet,
): RecoveryVoters | undefined => {
  const authorisation = world.store.get(recoveryKey);
  if (!(authorisation instanceof Uint8Array)) return undefined;
  const voters = sets.recoveryVoters(authorisation, set, blocks.height + 1);
  return voters && findAuthorisationMismatch(voters, set, currentMembership(world).snapshot) === undefined ? voters : undefined;
};

/** Describes the set that votes on the next block, or returns null until it is known. */
export const describeNextSet = (world: NodeActorWorld, { blocks, sets }: Chain): LedgerStatus['nextSet'] => {
  const set = sets.following(blocks.last);
  if (set === undefined) return null;
  return {
    number: set.number,
    keys: set.validators.map(({ key }) => toHex(key)),
    needsRecovery: needsRecovery(set, ledgerValidatorsOf(currentMembership(world).snapshot)),
  };
};
