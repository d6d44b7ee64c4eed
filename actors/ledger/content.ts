/**
 * Drafts and validates the blocks of the cluster's own ledger. A block is a set of changes to a key-value state, which
 * records the leader (`head`), the radio settings (`config`), the membership and the revoked admission tokens
 * (`revoked.<token ID>`). The leader writes a block only if one of them has changed, and at most one per epoch.
 */
import { z } from 'zod';
import { fromUtf8, toHex, utf8 } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { type Block, payloadBytesMax } from '../../protocol/ledger/block.ts';
import { type LedgerValidator, ValidatorSet } from '../../protocol/ledger/certificate.ts';
import { ledgerValidatorsOf, validatorsWithKeys } from '../../protocol/ledger/recovery.ts';
import { decodeDelta, encodeDelta, type StateDelta } from '../../protocol/ledger/state.ts';
import { envelopeSchema } from '../../protocol/membership/envelope.ts';
import { Members, type Snapshot } from '../../protocol/membership/types.ts';
import { verifySnapshot } from '../../protocol/membership/verify.ts';
import { oldestRetainedEpoch } from '../../protocol/tokens/mats.ts';
import { clusterNow, configFact, currentEpoch, leaderFact } from '../facts.ts';
import { currentSnapshot, loadSnapshot, type SignedSnapshot } from '../membership/currentSnapshot.ts';
import { revocations } from '../tokens/revocations.ts';
import type { NodeActorWorld } from '../world.ts';
import type { KeyValueMachine } from './keyValue.ts';
import type { BlockDraft } from './rounds.ts';

/** An upper bound for the encoded size of an entry that adds or deletes a revocation. */
const revocationEntryBytes = 56;
/** Maximum difference between the leader's clock and this node's. */
const clockSkewMaxMs = 60_000;
const revokedPrefix = 'revoked.';
/**
 * Maximum size of a membership envelope in a block. For a larger one (hundreds of members), only its hash is recorded.
 */
const envelopeBytesMax = 400_000;

/**
 * Returns this node's current membership.
 * @throws MembershipError
 */
export const currentMembership = (world: NodeActorWorld): SignedSnapshot =>
  currentSnapshot(world) ?? loadSnapshot(world);

/**
 * Verifies a membership of this cluster from another source, regardless of its age.
 * @throws MembershipError
 */
export const verifyReceivedMembership = ({ config, identity }: NodeActorWorld, envelope: unknown): SignedSnapshot => ({
  envelope,
  snapshot: verifySnapshot(envelope, { systemKey: config.systemKey, clusterId: identity.cluster }),
});

/** Returns the last membership that the ledger has recorded in full, if any. */
export const recordedMembership = (world: NodeActorWorld, state: KeyValueMachine): Snapshot | undefined => {
  const entry = state.get('membership.envelope');
  return entry && verifyReceivedMembership(world, JSON.parse(fromUtf8(entry))).snapshot;
};

const encode = (value: object | number): Uint8Array => utf8(JSON.stringify(value));

/** Returns the entries whose values differ from the ledger state, except for the epoch and the revocations. */
const computeChangedEntries = (
  world: NodeActorWorld,
  state: KeyValueMachine,
  { envelope, snapshot }: SignedSnapshot,
): Map<string, Uint8Array | null> => {
  const changes = new Map<string, Uint8Array | null>();
  const putIfChanged = (key: string, value: Uint8Array): void => {
    const currentValue = state.get(key);
    if (currentValue === undefined || !equalBytes(currentValue, value)) changes.set(key, value);
  };
  const leader = world.facts.get(leaderFact);
  if (leader != null) putIfChanged('head', encode({ name: leader.name, term: leader.term }));
  const config = world.facts.get(configFact);
  if (config != null)
    putIfChanged(
      'config',
      encode({ version: config.version, id: toHex(config.configId), digest: toHex(config.digest) }),
    );
  putIfChanged('membership', encode({ seq: snapshot.seq, hash: toHex(snapshot.hash) }));
  putIfChanged(
    'validators',
    encode(new Members(snapshot).validators.map(({ name, peerKey }) => ({ name, key: toHex(peerKey) }))),
  );
  if (changes.has('membership')) {
    // Parsing gives the fields a fixed order, because all validators must produce the same bytes.
    const envelopeBytes = encode(envelopeSchema.parse(envelope));
    if (envelopeBytes.length <= envelopeBytesMax) changes.set('membership.envelope', envelopeBytes);
  }
  return changes;
};

/** Keeps revocations from expiring before this state has recorded them. */
export const retainUnrecordedRevocations = (world: NodeActorWorld, state: KeyValueMachine): void => {
  revocations.of(world).isRecorded = (id) => state.get(revokedPrefix + id) !== undefined;
};

/** Returns the entries for the revocations that the ledger lacks. */
const newRevocationEntries = (world: NodeActorWorld, state: KeyValueMachine, epoch: number) =>
  revocations
    .of(world)
    .inMemory.entries(epoch)
    .filter(([matId]) => state.get(revokedPrefix + matId) === undefined)
    .map(([matId, tokenEpoch]) => [revokedPrefix + matId, encode(tokenEpoch)] as const);

/**
 * Returns the entries that delete revocations which no validator needs any more. A validator rejects the deletion of
 * one that it still retains, so it is not enough that this leader lacks it.
 */
const expiredRevocationEntries = (world: NodeActorWorld, state: KeyValueMachine, epoch: number) => {
  const { inMemory: revocationList } = revocations.of(world);
  const oldestEpoch = oldestRetainedEpoch(epoch, world.config.parameters.epochTolerance);
  const hasExpired = (key: string): boolean => Number(fromUtf8(state.get(key) ?? new Uint8Array())) < oldestEpoch;
  return state
    .keys(revokedPrefix)
    .filter((key) => !revocationList.has(key.slice(revokedPrefix.length)) && hasExpired(key))
    .map((key) => [key, null] as const);
};

/** Builds the contents of the next block, or returns undefined if nothing has changed or the epoch is unknown. */
export const draftBlock = (
  world: NodeActorWorld,
  state: KeyValueMachine,
  set: ValidatorSet,
): BlockDraft | undefined => {
  const epoch = currentEpoch(world);
  if (epoch === undefined) return undefined;
  const membership = currentMembership(world);
  const changes = computeChangedEntries(world, state, membership);
  const newRevocations = newRevocationEntries(world, state, epoch);
  if (changes.size === 0 && newRevocations.length === 0) return undefined;
  changes.set('epoch', encode(epoch));
  // An oversized block could never be committed, so the revocations that do not fit are left for later blocks.
  const capacity = Math.floor((payloadBytesMax - encodeDelta(changes).length) / revocationEntryBytes);
  const revocationEntries = [...newRevocations, ...expiredRevocationEntries(world, state, epoch)];
  for (const [key, value] of revocationEntries.slice(0, Math.max(0, capacity))) changes.set(key, value);
  const payload = encodeDelta(changes);
  return {
    payload,
    stateRoot: state.rootAfter(payload),
    timeMs: Math.floor(clusterNow(world)),
    nextSet: nextValidatorSet(set, ledgerValidatorsOf(membership.snapshot)),
  };
};

/** Checks whether the last block was drafted in the current epoch. */
export const hasBlockInEpoch = (world: NodeActorWorld, state: KeyValueMachine): boolean => {
  const epochEntry = state.get('epoch');
  return epochEntry !== undefined && Number(fromUtf8(epochEntry)) === currentEpoch(world);
};

const validatorsSchema = z.array(z.object({ name: z.string(), key: z.string() }));

/** Reads the `validators` entry of a block or of the state. Returns undefined if there is none. */
export const readValidatorsEntry = (entries: {
  get(key: string): Uint8Array | null | undefined;
}): readonly LedgerValidator[] | undefined => {
  const entry = entries.get('validators');
  if (entry == null) return undefined;
  return validatorsWithKeys(validatorsSchema.parse(JSON.parse(fromUtf8(entry))).map(({ key }) => key));
};

/** Returns the current set, or a new one if the membership lists different validators. */
export const nextValidatorSet = (currentSet: ValidatorSet, validators: readonly LedgerValidator[]): ValidatorSet => {
  const set = new ValidatorSet(currentSet.number + 1, validators);
  return equalBytes(set.hash, currentSet.hash) ? currentSet : set;
};

/** Returns the reason why this validator rejects a block, or undefined if it agrees with all of its contents. */
export const validateBlock = (
  world: NodeActorWorld,
  state: KeyValueMachine,
  set: ValidatorSet,
  block: Block,
): string | undefined => {
  const { header, payload } = block;
  try {
    if (Math.abs(header.timeMs - clusterNow(world)) > clockSkewMaxMs) return 'wrong_time';
    const delta = decodeDelta(payload);
    if (!equalBytes(state.rootAfter(payload), header.stateRoot)) return 'wrong_state';
    const fault = findContentMismatch(world, state, delta);
    if (fault !== undefined) return fault;
    // The next set can be computed from the local membership, because `findContentMismatch` has compared it with the
    // leader's.
    const nextSet = nextValidatorSet(set, ledgerValidatorsOf(currentMembership(world).snapshot));
    // Validators learn a new set from the block's entries, so the block must list it.
    const isNextSetListed = nextSet === set || delta.has('validators');
    return isNextSetListed && equalBytes(nextSet.hash, header.nextSet) ? undefined : 'wrong_validators';
  } catch (error) {
    if (error instanceof IsochronError) return 'malformed';
    throw error;
  }
};

/**
 * Compares a block's entries with this validator's own view, and returns the reason if they differ. Rejecting the block
 * is harmless if this validator is merely out of date, because it catches up within an epoch.
 */
const findContentMismatch = (world: NodeActorWorld, state: KeyValueMachine, delta: StateDelta): string | undefined => {
  const changes = computeChangedEntries(world, state, currentMembership(world));
  const { inMemory: revocationList } = revocations.of(world);
  for (const [key, value] of delta) {
    const expectedValue = changes.get(key);
    const isRevocation = key.startsWith(revokedPrefix);
    // A block may add a revocation only if it is in the local list, and may delete a revocation only if it is not.
    if (isRevocation && (value === null) === revocationList.has(key.slice(revokedPrefix.length)))
      return 'other_revocations';
    if (isRevocation || key === 'epoch') continue;
    if (value == null || expectedValue == null || !equalBytes(value, expectedValue))
      return `other_${key.split('.')[0]}`;
  }
  return undefined;
};
