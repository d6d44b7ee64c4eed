/**
 * The inbound side of replication: joins the share, and fetches and merges remote changes.
 *
 * A `share` is a sync group, and a `region` is the name of one replica in it.
 */

import { decodeCbor } from '../../../bus/codec.ts';
import { ed25519Verify } from '../../../protocol/crypto.ts';
import { errorText } from '../../../protocol/errors.ts';
import { decodeNkeyPublic } from '../../../protocol/nkeys.ts';
import type { ActorWorld } from '../../../runtime/core/definition/define.ts';
import { verifyBody } from '../../messages/change.ts';
import { ReplicationError } from '../../messages/errors.ts';
import type { ShareEntry, StoredMessage, StreamState } from '../../server/coordinator.ts';
import { checkNotEncrypted, registrationPrefix } from '../../server/coordinatorEncrypted.ts';
import type { ConflictDetectionResult, StepResult } from '../../statecharts/replication.ts';
import { type ReplicaContext, strategyName } from '../context.ts';
import { caughtUpAtKey, recordProgress } from '../history/dating.ts';
import { clockConfirmedKey } from '../history/retention.ts';
import { clockSkewMaxMs, type ReceivedChanges, type Replica, type StreamPosition } from '../replica.ts';
import { checkHostDisk, exchangeState, refreshHostState } from '../stateExchange.ts';
import { isReadOnlyReplica } from '../status.ts';
import { setPlan } from './collectionPlan.ts';

/** Number of messages fetched per round. Each can be up to 1 MB. */
const messagesPerRound = 32;
/** After a read that takes longer than this, fewer messages are read at once. */
const slowReadMs = 10_000;

/** Returns the key of the entry that holds a replica's public key. */
export const replicaEntryKey = (region: string): string => registrationPrefix + region;
const strategyEntryKey = 'strategy';

/**
 * Creates the sync group on the server if necessary, and registers this replica under its name.
 * @throws ReplicationError `REGION_TAKEN`, `KEY_DIFFERS`, `STRATEGY_DIFFERS`, `CLOCK_AHEAD`
 */
export const joinShare = async (world: ActorWorld, context: ReplicaContext): Promise<void> => {
  const { coordinator, replica, strategy } = context;
  const { hasLostBlobs = false } = await coordinator.open();
  // Clear the stored stream ID, so that the next fetch detects the server's data loss and resends all local changes.
  if (hasLostBlobs && replica.position !== undefined)
    await replica.tables.write(() => replica.records.setMetadata('position', { stream: '', sequence: 0 }));
  await refreshHostState(context);
  if (isReadOnlyReplica(context)) await checkJoinable(context);
  else {
    checkStrategy(context, await getOrCreateEntry(context, strategyEntryKey, strategyName(strategy)));
    const key = await getOrCreateEntry(context, replicaEntryKey(replica.region), world.identity.peerId);
    if (key.text !== world.identity.peerId)
      throw new ReplicationError(
        'REGION_TAKEN',
        `another folder has joined as '${replica.region}': check that this folder's disk is mounted. If this is a new computer, move .isochron/ out of its folder, and choose another --region`,
      );
  }
  context.link.serverFullError = undefined;
  // Discard everything cached about the server, which may have been restored from a backup and be reusing sequence
  // numbers.
  context.garbageCollection.plan = undefined;
  context.sending.uploads.clear();
  context.backgroundUploads.verifiedHashes.clear();
  const publishInitialState = async (): Promise<void> => {
    checkHostDisk(context);
    if (!isReadOnlyReplica(context)) await renewRegistration(world, context);
    await checkClock(world, context);
    // Publish this replica's state first, so that other replicas do not garbage-collect data that it is about to use.
    await exchangeState(world, context, { isJoining: true });
  };
  await publishInitialState().catch((error: unknown) => {
    if (!(error instanceof ReplicationError) || error.code !== 'STORE_FULL') throw error;
    context.link.serverFullError = error;
  });
};

/**
 * Registers this replica again if it was removed and then reinvited. Its registration still uses an old key, which does
 * not prove that it is a member.
 */
const renewRegistration = async ({ identity }: ActorWorld, { coordinator, replica }: ReplicaContext): Promise<void> => {
  if ((await coordinator.members?.())?.has(replica.region) === false)
    await coordinator.setEntry(replicaEntryKey(replica.region), identity.peerId);
};

type JoinContext = Pick<ReplicaContext, 'coordinator' | 'share' | 'strategy'>;

/**
 * Checks that this replica's key and strategy match the sync group's.
 * @throws ReplicationError `KEY_DIFFERS`, `STRATEGY_DIFFERS`
 */
export const checkJoinable = async (context: JoinContext): Promise<void> => {
  const storedStrategy = await context.coordinator.getEntry(strategyEntryKey);
  if (storedStrategy !== undefined) checkStrategy(context, storedStrategy);
};

/** Throws unless the conflict strategy stored on the server (`text`) is the one that this replica uses. */
const checkStrategy = ({ share, strategy }: JoinContext, { text }: Pick<ShareEntry, 'text'>): void => {
  if (text === strategyName(strategy)) return;
  checkNotEncrypted(share, text);
  throw new ReplicationError(
    'STRATEGY_DIFFERS',
    `the other computers resolve conflicts with --strategy ${text}, and all must use the same strategy`,
  );
};

/** Creates an entry if it does not exist, and returns the stored entry. */
const getOrCreateEntry = async ({ coordinator }: ReplicaContext, key: string, text: string) => {
  const existingEntry = await coordinator.getEntry(key);
  if (existingEntry !== undefined) return existingEntry;
  let failure: unknown;
  // The write fails if another replica creates the entry first, so its error matters only if the entry is still
  // missing.
  await coordinator.setEntry(key, text, 0).catch((error: unknown) => {
    failure = error;
  });
  const storedEntry = await coordinator.getEntry(key);
  if (storedEntry === undefined) throw failure ?? new Error(`entry ${key} was deleted right after it was created`);
  return storedEntry;
};

/** A clock step larger than this counts as a jump rather than a normal correction. */
const clockJumpMs = 60_000;

/**
 * Rechecks the clock if it has been set, or the machine was suspended, since the replica joined.
 * @throws ReplicationError `CLOCK_AHEAD`
 */
export const checkClockJump = async (world: ActorWorld, context: ReplicaContext): Promise<void> => {
  const { clock } = world;
  if (Math.abs(clock.now() - clock.elapsed() - context.link.clockOffsets.fromMonotonicMs) > clockJumpMs)
    await checkClock(world, context);
};

/**
 * Compares the local clock with the server's. Other replicas reject changes from a clock that is far ahead, because
 * they would win every conflict.
 */
const checkClock = async ({ clock }: ActorWorld, context: ReplicaContext): Promise<void> => {
  const { coordinator, replica } = context;
  const key = `clock.${replica.region}`;
  const sentAtMs = clock.now();
  await coordinator.setEntry(key, String(Math.floor(sentAtMs)));
  const aheadMs = sentAtMs - ((await coordinator.getEntry(key))?.storedMs ?? sentAtMs);
  context.link.clockOffsets = { aheadMs, fromMonotonicMs: sentAtMs - clock.elapsed() };
  if (aheadMs > clockSkewMaxMs)
    throw new ReplicationError(
      'CLOCK_AHEAD',
      `this machine's clock is ${Math.round(aheadMs / 60_000)} minutes ahead of the server's: nothing is sent until it is corrected`,
      { aheadMs },
    );
  await replica.tables.write(() => replica.records.setMetadata(clockConfirmedKey, sentAtMs));
};

// ── Fetching

/** Reads as many messages as the link can carry, because a failure loses the whole batch. `to` is the batch's end. */
export const readMessageBatch = async (
  { clock }: ActorWorld,
  { coordinator, link }: ReplicaContext,
  from: number,
  lastSequence: number,
): Promise<{ readonly messages: readonly StoredMessage[]; readonly to: number }> => {
  const count = link.readCount ?? messagesPerRound;
  const to = Math.min(lastSequence, from + count - 1);
  if (from > to) return { messages: [], to };
  const startMs = clock.elapsed();
  link.readCount = 1;
  const messages = await coordinator.read(from, to);
  if (clock.elapsed() - startMs < slowReadMs) link.readCount = Math.min(messagesPerRound, 2 * count);
  return { messages, to };
};

/** Fetches the next batch of unread messages. */
export const fetchMessages = async (world: ActorWorld, context: ReplicaContext): Promise<StepResult> => {
  const { coordinator } = context;
  const startMs = world.clock.now();
  const state = await coordinator.state();
  const position = await resolveStartPosition(world, context, state);
  const firstSequence = Math.max(position.sequence + 1, state.first);
  const { messages: storedMessages, to: lastSequence } = await readMessageBatch(
    world,
    context,
    firstSequence,
    state.last,
  );
  const messages: ReceivedChanges[] = [];
  for (const message of storedMessages) {
    const { isFromFormerMember, region, sequence } = message;
    // This is not recorded as a problem, because the user has nothing to fix.
    if (isFromFormerMember === true) world.log.warn('former_member_ignored', { region, sequence });
    const batch = await verifyAndDecodeMessage(world, context, message);
    if (batch !== undefined) messages.push(batch);
  }
  context.link.unmergedBatch = {
    messages,
    ...(lastSequence === state.last && { completeAtMs: startMs }),
    position: {
      stream: state.id,
      sequence: Math.max(position.sequence, lastSequence),
      ...(lastSequence < state.last && { hasBacklog: true }),
    },
  };
  // Record whether unread messages remain for the next round. The timestamp is used to report the replication lag.
  context.link.backlogSinceMs =
    lastSequence < state.last
      ? (storedMessages.at(-1)?.storedMs ?? context.link.backlogSinceMs ?? world.clock.now())
      : undefined;
  const isUnknownSender = ({ region }: ReceivedChanges): boolean =>
    region !== context.replica.region && !context.peers.has(region);
  // Force a state exchange, because a previously unknown replica has joined.
  if (lastSequence === state.last && messages.some(isUnknownSender))
    context.lastPublished.atMs = Number.NEGATIVE_INFINITY;
  return { hasMoreWork: lastSequence < state.last };
};

/**
 * Returns the position to read from. If the stream was recreated or restored from a backup, all local changes are
 * requeued.
 */
const resolveStartPosition = async (
  { log }: ActorWorld,
  context: ReplicaContext,
  state: StreamState,
): Promise<StreamPosition> => {
  const { onDataLost, replica, share } = context;
  const { position } = replica;
  if (position !== undefined && position.stream === state.id && position.sequence <= state.last) return position;
  await setPlan(context, undefined);
  if (position !== undefined) await replica.requeueOwnVersions();
  // An empty ID means that the stream does not exist. Report the server's data loss only once the stream is recreated.
  if (position !== undefined && state.id !== '') {
    log.warn('share_data_lost', { share });
    onDataLost?.();
  }
  return { stream: state.id, sequence: 0 };
};

/** Verifies and decodes a message. Returns undefined, and records the error, if it is forged or malformed. */
export const verifyAndDecodeMessage = async (
  world: ActorWorld,
  context: ReplicaContext,
  message: StoredMessage,
): Promise<ReceivedChanges | undefined> => {
  const { region, data, sequence, storedMs } = message;
  if (message.isFromFormerMember === true) return undefined;
  const key = await fetchReplicaPublicKey(context, region);
  const verify = (bytes: Uint8Array, signature: Uint8Array): boolean =>
    key !== undefined && ed25519Verify(key, bytes, signature);
  const body = verifyBody(context.share, region, data, verify);
  try {
    if (body === undefined) throw new ReplicationError('SIGNATURE_INVALID', `not signed with ${region}'s key`);
    const changes = decodeCbor(body);
    if (!Array.isArray(changes))
      throw new ReplicationError('CHANGE_INVALID', 'the message does not contain a list of changes');
    return { region, changes, storedMs };
  } catch (error) {
    const reason = `message ${sequence} from ${region}: ${errorText(error)}`;
    const code = error instanceof ReplicationError ? error.code : 'CHANGE_INVALID';
    world.log.warn('message_refused', { region, sequence, code });
    await context.replica.recordRejection({ region, path: `#${sequence}`, code, reason });
    return undefined;
  }
};

const fetchReplicaPublicKey = async (
  { coordinator, link: { publicKeys } }: ReplicaContext,
  region: string,
): Promise<Uint8Array | undefined> => {
  const cachedKey = publicKeys.get(region);
  if (cachedKey !== undefined) return cachedKey;
  const entry = await coordinator.getEntry(replicaEntryKey(region));
  if (entry === undefined) return undefined;
  const key = parsePublicKey(entry.text);
  if (key !== undefined) publicKeys.set(region, key);
  return key;
};

/** Parses a public key. Returns undefined if it is malformed, in which case that replica's messages are rejected. */
const parsePublicKey = (text: string): Uint8Array | undefined => {
  try {
    return decodeNkeyPublic(text);
  } catch {
    return undefined;
  }
};

// ── Merging

/** Merges the fetched changes into the replica, keeping both sides of each conflict. */
export const mergeFetchedChanges = async (
  world: ActorWorld,
  context: ReplicaContext,
): Promise<ConflictDetectionResult> => {
  const { link, replica } = context;
  const { unmergedBatch: batch } = link;
  link.unmergedBatch = undefined;
  if (batch === undefined) return { hasMoreWork: true, conflicts: 0 };
  const { region } = replica;
  const hasAdvanced =
    batch.messages.length > 0 ||
    replica.position?.sequence !== batch.position.sequence ||
    replica.position.hasBacklog !== batch.position.hasBacklog ||
    replica.position.stream !== batch.position.stream;
  const outcome = hasAdvanced ? await replica.receive(batch.messages, batch.position) : { changes: [], refused: 0 };
  await recordCatchUp(replica, batch.completeAtMs);
  const countsByType = new Map<string, number>();
  for (const { type } of outcome.changes) countsByType.set(type, (countsByType.get(type) ?? 0) + 1);
  for (const [type, count] of countsByType) world.metrics.count('sync_events_total', { region, type }, count);
  if (outcome.refused > 0) world.metrics.count('sync_failures_total', { region }, outcome.refused);
  if (outcome.changes.length > 0) world.log.info('changes_received', { changes: outcome.changes.length });
  return { hasMoreWork: false, conflicts: replica.records.undecidedConflicts(1).length };
};

/** Rounds can follow each other within milliseconds, and each record costs a disk sync. */
const catchUpRecordIntervalMs = 1_000;

const recordCatchUp = async (replica: Replica, atMs: number | undefined): Promise<void> => {
  const recordedMs = Number(replica.records.metadata(caughtUpAtKey) ?? 0);
  if (atMs !== undefined && Math.abs(atMs - recordedMs) >= catchUpRecordIntervalMs)
    await recordProgress(replica, caughtUpAtKey, atMs);
};
