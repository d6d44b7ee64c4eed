/**
 * Accepts an administrator's authorisation to recover a ledger whose validator set has lost its quorum
 * (docs/disasters.md). The authorisation lets the current validators vote in place of that set. Every validator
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
import { currentMembership, recordedMembership } from './content.ts';
import type { KeyValueMachine } from './keyValue.ts';
import type { SyncContext } from './sync/context.ts';

const recoveryKey = 'ledger.recovery';
const nsPerMs = 1_000_000n;

type Chain = Pick<SyncContext, 'chain' | 'blocks' | 'sets'>;

/** Returns the reason why an administrator had no authority at a time and under a membership, if there is one. */
const findAuthorityFault = ({ adminProof }: RecoveryVoters, membership: Snapshot | undefined, atMs: number) => {
  const { generation = 0, peerId, validToNs } = adminProof;
  if (Number(validToNs / nsPerMs) < atMs) return "the administrator's authorisation has expired";
  const isRevoked = generation < (membership?.adminProof.generation ?? 0) || membership?.revoked?.includes(peerId);
  return isRevoked ? 'the authorisation was signed by a former administrator' : undefined;
};

/** Returns the reason why an authorisation does not apply now, or undefined if it does. */
const findAuthorisationMismatch = (
  world: NodeActorWorld,
  voters: RecoveryVoters,
  set: ValidatorSet,
): string | undefined => {
  const membership = currentMembership(world).snapshot;
  const currentValidators = ledgerValidatorsOf(membership);
  if (!needsRecovery(set, currentValidators)) return 'its validators still have a quorum';
  if (!equalBytes(voters.hash, new ValidatorSet(set.number, currentValidators).hash))
    return 'the authorisation does not list the current validators';
  return findAuthorityFault(voters, membership, clusterNow(world));
};

/**
 * Checks whether this validator may vote to commit under an authorisation. Every voter checks it, because the leader
 * may be the one who holds a former administrator's key, and the signer chooses the authorisation's date.
 */
export const isCurrentRecovery = (world: NodeActorWorld, voters: RecoveryVoters, set: ValidatorSet): boolean =>
  findAuthorisationMismatch(world, voters, set) === undefined;

/**
 * Checks that the local chain does not show an authorisation to be outdated at a height. Proofs of earlier blocks must
 * stay valid, but an administrator who had lost authority by the last local block cannot have authorised a later one.
 */
export const isAuthorisedAfterTip = (
  world: NodeActorWorld,
  { blocks, state }: Pick<Chain, 'blocks'> & { readonly state: KeyValueMachine },
  voters: RecoveryVoters,
  height: number,
): boolean =>
  blocks.last === undefined ||
  height <= blocks.height ||
  findAuthorityFault(voters, recordedMembership(world, state), blocks.last.timeMs) === undefined;

/**
 * Verifies and stores an authorisation.
 * @throws RecoveryError, StoreError
 */
export const acceptRecovery = (world: NodeActorWorld, { chain, blocks, sets }: Chain, envelope: Envelope): void => {
  const set = sets.following(blocks.last);
  if (set === undefined) throw new RecoveryError('this validator is still catching up');
  const voters = verifyRecovery(encodeRecovery(envelope), set, { chain, systemKey: world.config.systemKey });
  const mismatch = findAuthorisationMismatch(world, voters, set);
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
  return voters && isCurrentRecovery(world, voters, set) ? voters : undefined;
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
