/**
 * Reads everything that durable actors have stored on a broker, for example to back it up. That storage is called
 * *shared*, because many processes use it, unlike a local store. The data is grouped by definition, which is a named
 * kind of actor. The `actor` field of an item or a stream holds the definition's name.
 *
 * A *state copy* mirrors the current states of one definition's actors, and a *pass* brings every copy up to date.
 *
 * A point-in-time snapshot (consistent cut) uses the double-collect algorithm: it rereads all states until two
 * consecutive passes are identical. The states include outboxes and deduplication tables. Most data is copied while the
 * application runs, and commits are paused only for the last, short passes.
 */
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import type { StoredItem } from '../actorStorage.ts';
import { type Broker, isBrokerFailure, undefinedIfMissing } from '../broker.ts';
import { listLegacyStreams } from '../commitLog/legacyStreams.ts';
import * as commitLogNames from '../commitLog/names.ts';
import { checkIsMigrated, commitLogDefinitions } from '../commitLog/registry.ts';
import { retry } from '../retry.ts';
import { Bucket } from './bucket.ts';
import { encodeClaims, readClaims } from './claims.ts';
import { setCommitsPaused } from './commitPause.ts';
import { type ActorAddress, actorsBucket, heartbeatSubject, qualifiedName, shardCountOf } from './layout.ts';
import { findDataLosses } from './losses.ts';
import { subscribeToCombinedHeartbeats } from './ownership/combinedHeartbeats.ts';
import { inParallel, readMessages } from './readAll.ts';
import { inboxStream, stateKey } from './singleton/singletonRecord.ts';
import { createKeyedCopy, createSingletonCopy, type Spool, type StateCopy } from './stateCopies.ts';
import { listUsedStreams } from './watermarks.ts';

export interface ReadItemsOptions {
  /**
   * Requests a point-in-time snapshot, which briefly pauses a busy application's commits. If states keep changing,
   * `onMissed` is called. The states may then be from different moments during the read.
   */
  readonly cut?: { readonly onMissed: () => void } | undefined;
  /** Moves a copied state out of memory, and returns a function that reads it back. By default it stays in memory. */
  readonly spool?: Spool;
  /** Allows leaving out the keyed actors that are not due at once, and therefore have no outbox. */
  readonly needsOnlyOutboxes?: boolean;
  /** Selects definitions by their qualified name. Default: all. */
  readonly includes?: (definitionName: string) => boolean;
}

/** The passes before commits are paused: one copies everything, and one catches up with the changes made meanwhile. */
const passesBeforePause = 2;
/**
 * A point-in-time snapshot is attempted for at least this many passes and this much time, counted from when commits are
 * paused.
 */
const snapshotMinimumEffort = { passes: 8, ms: 3_000 };
/**
 * Maximum total time of pausing commits. On overloaded servers, the pause expires during each pass, so retrying is
 * futile.
 */
const snapshotTimeoutMs = 60_000;
/** A read is retried for as long as the election of a stream leader takes. */
const readRetryTimeoutMs = 10_000;
const concurrentCopies = 8;

const isTransient = (error: unknown): boolean => isBrokerFailure(error, 'timeout', 'unavailable');

const readWithRetries = <T>(clock: Clock, read: () => Promise<T>): Promise<T> =>
  retry(read, { clock, withinMs: readRetryTimeoutMs, isTransient });

/**
 * Returns a function that looks for definitions on the broker, and returns one state copy for each. A new definition
 * gets an empty copy, and a known one keeps the copy from the earlier calls.
 */
const createDefinitionDiscovery = async (
  broker: Broker,
  cluster: string,
  clock: Clock,
  { spool = (data) => () => data, includes = () => true, needsOnlyOutboxes = false }: ReadItemsOptions,
): Promise<() => Promise<readonly StateCopy[]>> => {
  const copies = new Map<string, StateCopy>();
  const contextOf = (name: string, storedShardCount?: number) => ({
    broker,
    clock,
    address: { cluster, name, shardCount: broker.shardCount, storedShardCount },
  });
  const addKeyed = (name: string, storedShardCount: number | undefined): void => {
    const id = `keyed ${name}`;
    if (!copies.has(id)) copies.set(id, createKeyedCopy(contextOf(name, storedShardCount), spool, needsOnlyOutboxes));
  };
  const addSingleton = (name: string): void => {
    const id = `singleton ${name}`;
    if (!copies.has(id)) copies.set(id, createSingletonCopy(contextOf(name)));
  };
  const inboxPrefix = inboxStream({ cluster, name: '' });
  // A stream that is deleted during the copy must fail it, instead of leaving its actors out.
  const usedStreams = await readWithRetries(clock, () => listUsedStreams(broker, cluster, clock));

  return async () => {
    await checkIsMigrated(broker, cluster, includes);
    const shardCounts = await commitLogDefinitions(broker, cluster, clock);
    for (const name of [...shardCounts.keys()].sort()) addKeyed(name, shardCounts.get(name));
    const streams = new Set([...(await broker.streamNames()), ...usedStreams]);
    for (const stream of [...streams].sort())
      if (stream.startsWith(inboxPrefix)) addSingleton(stream.slice(inboxPrefix.length));
    return [...copies.values()].filter(({ address }) => includes(address.name));
  };
};

/** Runs one pass, and returns whether any state has changed. If so, it rereads the singletons' queued events too. */
const updateCopies = async (copies: readonly StateCopy[], clock: Clock): Promise<boolean> => {
  let hasChanged = false;
  await inParallel(copies, concurrentCopies, async ({ update }) => {
    if (await readWithRetries(clock, update)) hasChanged = true;
  });
  if (!hasChanged) return false;
  await inParallel(copies, concurrentCopies, async ({ readInbox }) => {
    if (readInbox !== undefined) await readWithRetries(clock, readInbox);
  });
  return true;
};

/** Whether to stop trying for a point-in-time snapshot, after this many passes and this long with paused commits. */
const isSnapshotFutile = (pausedPasses: number, pausedMs: number): boolean =>
  pausedMs >= snapshotTimeoutMs ||
  (pausedPasses >= snapshotMinimumEffort.passes && pausedMs >= snapshotMinimumEffort.ms);

/** Copies all states. For a point-in-time snapshot, it repeats its pass until nothing has changed. */
const copyStates = async (
  broker: Broker,
  cluster: string,
  clock: Clock,
  options: ReadItemsOptions,
): Promise<readonly StateCopy[]> => {
  const { cut: snapshotRequest } = options;
  const discoverDefinitions = await createDefinitionDiscovery(broker, cluster, clock, options);
  let pausedCopies: readonly StateCopy[] = [];
  let pausedSinceMs: number | undefined;
  try {
    for (let pass = 1; ; pass++) {
      const copies = await readWithRetries(clock, discoverDefinitions);
      const hasChanged = await updateCopies(copies, clock);
      if (!hasChanged || snapshotRequest === undefined) return copies;
      if (pass < passesBeforePause) continue;

      pausedSinceMs ??= clock.elapsed();
      if (isSnapshotFutile(pass - passesBeforePause, clock.elapsed() - pausedSinceMs)) {
        snapshotRequest.onMissed();
        return copies;
      }
      pausedCopies = copies;
      for (const { address } of pausedCopies) setCommitsPaused(broker, address, /* isPaused */ true);
    }
  } finally {
    for (const { address } of pausedCopies) setCommitsPaused(broker, address, /* isPaused */ false);
  }
};

/**
 * Yields the stored states of all actors.
 * @throws StorageLostError if a stream has lost data, so that an incomplete backup cannot replace a complete one
 * @throws LayoutUnavailableError if a definition has not been migrated
 */
export async function* readSharedStates(
  broker: Broker,
  cluster: string,
  clock: Clock,
  options: ReadItemsOptions = {},
): AsyncGenerator<StoredItem> {
  const losses = await readWithRetries(clock, () => findDataLosses({ broker, cluster, clock }));
  const loss = losses.find(({ actor }) => options.includes?.(actor) !== false);
  if (loss !== undefined) throw loss.error;
  for (const copy of await copyStates(broker, cluster, clock, options)) yield* copy.items();
}

/**
 * Yields the states of all actors, and then their dead letters (kind `letter`) and history segments (kind `past`).
 * @throws StorageLostError
 */
export async function* readSharedItems(
  broker: Broker,
  cluster: string,
  clock: Clock,
  options: ReadItemsOptions = {},
): AsyncGenerator<StoredItem> {
  yield* readSharedStates(broker, cluster, clock, options);
  // Dead letters and history segments are read last, so they include all that the states refer to.
  const readItems = async (kind: StoredItem['kind'], definitionName: string, stream: string, filter?: string) => {
    if (options.includes?.(definitionName) === false) return [];
    const messages = await readWithRetries(clock, () =>
      readMessages(broker.stream(stream), { clock, filter }).catch(undefinedIfMissing),
    );
    return (messages ?? []).map(({ subject, data }) => ({
      kind,
      actor: definitionName,
      name: commitLogNames.tokenFromSubject(subject),
      data,
    }));
  };
  const definitionsInCommitLog = await readWithRetries(clock, () => commitLogDefinitions(broker, cluster, clock));
  const streams = await readWithRetries(clock, () => listLegacyStreams(broker, cluster));
  // A singleton has its own stream of dead letters.
  for (const { kind, actor, name } of streams.toSorted((a, b) => (a.name < b.name ? -1 : 1)))
    if (kind === 'letter' && !definitionsInCommitLog.has(actor)) yield* await readItems(kind, actor, name);
  for (const name of [...definitionsInCommitLog.keys()].sort()) {
    const letters = commitLogNames.describeDeadLetterStream({ cluster, name });
    const history = commitLogNames.historyOf({ cluster, name });
    yield* await readItems('letter', name, letters.config.name, `${letters.prefix}>`);
    yield* await readItems('past', name, history.config.name, `${history.prefix}>`);
  }
}

/**
 * Yields one item for each definition in the commit log. Its `name` field holds the definition's shard count,
 * and its data the claims of other namespaces that have adopted it.
 */
export async function* readShardCounts(broker: Broker, cluster: string, clock: Clock): AsyncGenerator<StoredItem> {
  const { claims } = await readWithRetries(clock, () => readClaims(new Bucket(broker, actorsBucket(cluster))));
  for (const [actor, storedShardCount] of await readWithRetries(clock, () =>
    commitLogDefinitions(broker, cluster, clock),
  )) {
    const count = shardCountOf({ storedShardCount });
    const adoptions = claims.filter(
      ({ kind, name, namespace, storedIn }) =>
        kind === 'keyed' && namespace !== storedIn && qualifiedName(storedIn, name) === actor,
    );
    yield { kind: 'shards', actor, name: String(count), data: encodeClaims(adoptions) };
  }
}

/** How long to listen for running processes. Each sends two heartbeats or lease renewals within this time. */
const listenMs = 1_300;

/** Listens for heartbeats and lease renewals, and returns the names of the definitions that some process is running. */
export const findRunningActors = async (
  broker: Broker,
  addresses: readonly ActorAddress[],
  clock: Clock,
): Promise<readonly string[]> => {
  const runningNames = new Set<string>();
  const subscriptions = addresses.flatMap((address) => {
    const leaseSubject = new Bucket(broker, actorsBucket(address.cluster)).subjectOf(
      stateKey(address).replace(/state$/, 'lease'),
    );
    const noteRunning = () => runningNames.add(address.name);
    return [
      broker.subscribe(leaseSubject, noteRunning),
      broker.subscribe(heartbeatSubject(address), noteRunning),
      subscribeToCombinedHeartbeats(broker, address, (name) => name === address.name && noteRunning()),
    ];
  });
  await delay(clock, listenMs);
  for (const subscription of subscriptions) subscription.unsubscribe();
  return [...runningNames];
};
