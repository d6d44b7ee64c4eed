/**
 * Loads, verifies and stores this node's membership snapshot: one version of the signed list of the cluster's nodes.
 * A newer snapshot is persisted before anything acts on it, so that a crash cannot bring back an older one.
 *
 * Stored format: the entry `membership.snapshot` holds the signed envelope, which version 0.1 did not store. If it is
 * missing or older than `membership.json`, that file is used.
 */
import { type Envelope, envelopeSchema } from '../../protocol/membership/envelope.ts';
import { assertExtendsSnapshot, compareSnapshots, isSuccessor } from '../../protocol/membership/successor.ts';
import { Members, MembershipError, type Snapshot } from '../../protocol/membership/types.ts';
import { verifySnapshot, verifySuccessor } from '../../protocol/membership/verify.ts';
import { memo } from '../../runtime/world/memory.ts';
import { knownTime } from '../time/epochRecord.ts';
import type { NodeActorWorld } from '../world.ts';
import { applyInheritedRevocations, retainEvidence } from './inheritedRevocations.ts';

export interface SignedSnapshot {
  /** The envelope exactly as it was signed. */
  readonly envelope: unknown;
  readonly snapshot: Snapshot;
}

type SnapshotWorld = Pick<
  NodeActorWorld,
  'clock' | 'config' | 'facts' | 'identity' | 'log' | 'memory' | 'metrics' | 'store'
>;

export const snapshotKey = 'membership.snapshot';
const currentSnapshotMemo = memo('membership.held', (): SignedSnapshot | undefined => undefined);

/** The current snapshot as it was signed, without the revocations that a rebuilt cluster has inherited. */
const signedSnapshotMemo = memo('membership.signed', (): SignedSnapshot | undefined => undefined);

/** The snapshot with which this process started. */
export const snapshotAtStart = memo('membership.atStart', (): Snapshot | undefined => undefined);

/** The current snapshot, if this node adopted it without knowing the time and has not been synchronised since. */
export const uncheckedSnapshot = memo('membership.unchecked', (): Snapshot | undefined => undefined);

const setCurrentSnapshot = (world: SnapshotWorld, signed: SignedSnapshot): SignedSnapshot => {
  const current = { ...signed, snapshot: applyInheritedRevocations(world, signed.snapshot) };
  signedSnapshotMemo.set(world, signed);
  currentSnapshotMemo.set(world, current);
  return current;
};

/** Returns the current snapshot, or undefined before the first valid one. */
export const currentSnapshot = (world: Pick<NodeActorWorld, 'memory'>): SignedSnapshot | undefined =>
  currentSnapshotMemo.of(world);

const membersCache = new WeakMap<Snapshot, Members>();

/** Returns the members of a snapshot with their lookup tables, which are built only once. */
export const indexedMembers = (snapshot: Snapshot): Members => {
  const members = membersCache.get(snapshot) ?? new Members(snapshot);
  membersCache.set(snapshot, members);
  return members;
};

const trustOptions = ({ config, identity }: SnapshotWorld) => ({
  systemKey: config.systemKey,
  clusterId: identity.cluster,
});

/** Reads the stored snapshot. One that is corrupt or belongs to an earlier cluster is logged and ignored. */
const readStoredSnapshot = (world: SnapshotWorld): SignedSnapshot | undefined => {
  const envelope = world.store.get(snapshotKey);
  if (envelope === undefined) return undefined;
  try {
    return { envelope, snapshot: verifySnapshot(envelope, trustOptions(world)) };
  } catch (error) {
    if (!(error instanceof MembershipError)) throw error;
    world.log.warn('membership_ignored', { reason: error.message });
    return undefined;
  }
};

/**
 * Loads the snapshots from the node's files and its store, and adopts the newer one.
 * @throws MembershipError if neither is valid
 */
export const loadSnapshot = (world: SnapshotWorld): SignedSnapshot => {
  const storedSnapshot = signedSnapshotMemo.of(world) ?? readStoredSnapshot(world);
  const newestSnapshot = loadNewerSnapshot(world, storedSnapshot);
  if (storedSnapshot !== undefined) retainEvidence(world, newestSnapshot.snapshot, storedSnapshot);
  snapshotAtStart.set(world, snapshotAtStart.of(world) ?? newestSnapshot.snapshot);
  return setCurrentSnapshot(world, newestSnapshot);
};

/**
 * Returns the newer of the stored snapshot and the one in the membership file.
 * @throws MembershipError if the file is invalid and no snapshot is stored
 */
const loadNewerSnapshot = (world: SnapshotWorld, storedSnapshot: SignedSnapshot | undefined): SignedSnapshot => {
  const envelope = world.config.membership;
  try {
    const snapshot = verifySnapshot(envelope, trustOptions(world));
    return storedSnapshot === undefined || compareSnapshots(snapshot, storedSnapshot.snapshot) > 0
      ? { envelope, snapshot }
      : storedSnapshot;
  } catch (error) {
    if (storedSnapshot === undefined || !(error instanceof MembershipError)) throw error;
    return storedSnapshot;
  }
};

/**
 * Verifies, persists and adopts a received snapshot.
 * @param from `admin` for an administrator who changes the members, or `member` for a node that passes it on
 * @returns undefined if it is already the current snapshot
 * @throws MembershipError if it must not replace the current snapshot, or StoreError. Nothing changes in either case.
 */
export const adoptSnapshot = (
  world: SnapshotWorld,
  envelope: unknown,
  from: 'admin' | 'member',
): SignedSnapshot | undefined => {
  const previous = signedSnapshotMemo.of(world);
  const previousSnapshot = previous?.snapshot;
  const time = knownTime(world);
  const snapshot = verifySuccessor(envelope, { ...trustOptions(world), time }, previousSnapshot);
  if (previousSnapshot !== undefined) {
    if (from === 'admin') assertExtendsSnapshot(snapshot, previousSnapshot);
    if (!isSuccessor(snapshot, previousSnapshot)) return undefined;
  }
  const parsedEnvelope: Envelope = envelopeSchema.parse(envelope);
  if (previous !== undefined) retainEvidence(world, snapshot, previous);
  world.store.put(snapshotKey, parsedEnvelope);
  uncheckedSnapshot.set(world, time.isSynchronized ? undefined : snapshot);
  return setCurrentSnapshot(world, { envelope: parsedEnvelope, snapshot });
};

/** Applies the revocations of a membership that a rebuild has superseded. Returns undefined if none of them is new. */
export const inheritRevocations = (world: SnapshotWorld, superseded: SignedSnapshot): SignedSnapshot | undefined => {
  const signed = signedSnapshotMemo.of(world);
  return signed && retainEvidence(world, signed.snapshot, superseded) ? setCurrentSnapshot(world, signed) : undefined;
};
