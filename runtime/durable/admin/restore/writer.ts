/**
 * Writes the items of a backup to a database or a server, and deletes what they replace. Every step can be repeated, so
 * an interrupted restore simply runs again.
 *
 * Here, `actor` is the name of an actor definition, and a *token* is one actor's escaped key. A record can be written
 * only by the owner of its *partition* (a group of keys), so the writer acquires partitions as an application would.
 */
import { randomId } from '../../../../protocol/bytes.ts';
import type {
  ActorStorage,
  DeadLetterLog,
  PageChanges,
  Partition,
  Placement,
  PlacementListener,
  StoredItem,
} from '../../../../storage/actorStorage.ts';
import { inParallel } from '../../../../storage/distributed/readAll.ts';
import { canHavePages, pageToken } from '../../../../storage/tokens.ts';
import { findStoredSlots, mayReferToPages } from '../../activation/requests/storedRequests.ts';
import { tryDecodeRecord } from '../../record.ts';
import { hashOf } from './inventory.ts';
import type { Comparison } from './plan.ts';
import { ignore, type RestoreSettings, type RestoreTarget, waitForOwnership } from './target.ts';

const batchSize = 500;
const concurrentRemovals = 16;

/** The restore owns partitions like any other process, but activates no actor. */
const noopPlacementListener: PlacementListener = {
  acquired: ignore,
  releasing: async () => {},
  lost: ignore,
  paused: ignore,
  resumed: ignore,
  requested: (_partition, _request, respond) => respond(),
};

/**
 * Returns deletions for the request table pages of the record that is being replaced. The restored record does not
 * refer to those pages, so they would otherwise outlive the actor. The record's own restored pages are spared.
 */
const findPageDeletions = async (
  partition: Partition,
  { name: token, pages = [] }: RecordWrite,
): Promise<PageChanges | undefined> => {
  const oldRecord = canHavePages(partition, token) ? await partition.get(token) : undefined;
  if (oldRecord === undefined) return undefined;
  // Only an intact record can prove that it has no pages. For a damaged record, probe every slot.
  if (!mayReferToPages(oldRecord.data) && tryDecodeRecord(oldRecord.data) !== undefined) return undefined;
  const deletions = new Map<number, undefined>();
  for (const slot of await findStoredSlots((slot) => partition.get(pageToken(token, slot))))
    deletions.set(slot, undefined);
  for (const [slot] of pages) deletions.delete(slot);
  return deletions.size > 0 ? deletions : undefined;
};

interface RecordWrite extends Pick<StoredItem, 'actor' | 'name' | 'dueMs' | 'pages'> {
  /** The encoded record, or undefined to delete it. */
  readonly data: Uint8Array | undefined;
}

const memoized =
  <T>(create: (actor: string) => Promise<T>, cache: Map<string, Promise<T>>) =>
  (actor: string): Promise<T> => {
    const result = cache.get(actor) ?? create(actor);
    cache.set(actor, result);
    return result;
  };

export class RestoreWriter {
  /** How many dead letters did not fit into the target. */
  excessLetterCount = 0;
  readonly #target: RestoreTarget;
  readonly #settings: RestoreSettings;
  readonly #comparison: Comparison;
  readonly #placements = new Map<string, Promise<Placement>>();
  readonly #storageOf: (actor: string) => Promise<ActorStorage>;
  readonly #deadLettersOf: (actor: string) => Promise<DeadLetterLog>;
  readonly #placementOf: (actor: string) => Promise<Placement>;
  #pendingRecords: RecordWrite[] = [];
  #pendingItems: StoredItem[] = [];

  constructor(target: RestoreTarget, settings: RestoreSettings, comparison: Comparison) {
    this.#target = target;
    this.#settings = settings;
    this.#comparison = comparison;
    this.#storageOf = memoized(async (actor) => target.openStorage(actor), new Map());
    this.#deadLettersOf = memoized(
      async (actor) => (await target.openSingletonDeadLetters?.(actor)) ?? (await this.#storageOf(actor)).deadLetters,
      new Map(),
    );
    const joinOptions = { ownsPartitions: true, version: 1, listener: noopPlacementListener };
    this.#placementOf = memoized(async (actor) => (await this.#storageOf(actor)).join(joinOptions), this.#placements);
  }

  /** Opens definitions together, because acquiring the partitions of each takes seconds. */
  async open(actors: readonly string[]): Promise<void> {
    const hasRecords = (actor: string): boolean => this.#comparison.backupOf(actor).records.size > 0;
    await Promise.all(
      actors.map((actor) => (hasRecords(actor) ? this.#placementOf(actor) : this.#deadLettersOf(actor))),
    );
  }

  /** Deletes what the backup will not overwrite: further actors, and all dead letters and history. */
  async deleteExtra(): Promise<void> {
    for (const [actor, { records, singletons, letters, histories }] of this.#comparison.stored.definitions) {
      const backup = this.#comparison.backupOf(actor);
      for (const name of singletons.keys())
        if (!backup.singletons.has(name)) await this.#target.deleteSingleton(actor, name);
      for (const name of records.keys())
        if (!backup.records.has(name)) await this.#queueRecord({ actor, name, data: undefined });
      const removeLetters = async (token: string) => (await this.#deadLettersOf(actor)).removeAll(token);
      await inParallel([...letters.keys()], concurrentRemovals, removeLetters);
      letters.clear();
      await this.#removeHistories(actor, [...histories]);
    }
  }

  /** Removes the history of the actors that are about to get the backup's. */
  async clearHistories(actor: string, tokens: ReadonlySet<string>): Promise<void> {
    const { histories } = this.#comparison.stored.get(actor);
    await this.#removeHistories(
      actor,
      [...histories].filter((token) => tokens.has(token)),
    );
  }

  #removeHistories(actor: string, tokens: readonly string[]): Promise<void> {
    return inParallel(tokens, concurrentRemovals, async (token) =>
      (await this.#storageOf(actor)).history.removeAll(token),
    );
  }

  /** Buffers an item until `flush`. */
  async write(item: StoredItem): Promise<void> {
    if (item.kind === 'record') await this.#queueRecord({ ...item, actor: this.#target.nameOf(item.actor) });
    else if (this.#pendingItems.push(item) >= batchSize) await this.flush();
  }

  /** Writes a singleton, a history segment (`past`), or a dead letter that the target lacks. */
  async #writeItem(item: StoredItem): Promise<void> {
    const { kind, name, data } = item;
    const actor = this.#target.nameOf(item.actor);
    const id = randomId(this.#settings.random);
    if (kind === 'singleton') await this.#target.writeSingleton(item, id);
    else if (kind === 'past') await (await this.#storageOf(actor)).history.add(name, data);
    else if (kind === 'letter' && !this.#comparison.stored.get(actor).letters.get(name)?.has(hashOf(data))) {
      const { refused, evictedCount } = await (await this.#deadLettersOf(actor)).add(name, [{ id, data }]);
      this.excessLetterCount += refused.length + evictedCount;
    }
  }

  /** Returns the record that the target currently has for the key of a backup's record. */
  async readRecord({ actor, name: token }: StoredItem): Promise<Uint8Array | undefined> {
    return (await (await this.#partitionOf(this.#target.nameOf(actor), token)).get(token))?.data;
  }

  async #partitionOf(actor: string, token: string): Promise<Partition> {
    const placement = await this.#placementOf(actor);
    return waitForOwnership(this.#settings, actor, () => placement.owned(token));
  }

  async #queueRecord(record: RecordWrite): Promise<void> {
    if (this.#pendingRecords.push(record) >= batchSize) await this.flush();
  }

  async flush(): Promise<void> {
    await Promise.all(this.#pendingRecords.splice(0).map((record) => this.#commit(record)));
    const concurrency = this.#target.keepsWriteOrder ? batchSize : 1;
    await inParallel(this.#pendingItems.splice(0), concurrency, (item) => this.#writeItem(item));
  }

  async #commit(record: RecordWrite): Promise<void> {
    const { actor, name: token, data, dueMs } = record;
    const partition = await this.#partitionOf(actor, token);
    const isStored = this.#comparison.stored.get(actor).records.has(token);
    const pages = isStored ? await findPageDeletions(partition, record) : undefined;
    // The pages do not fit into one commit. They go first, because a repeated repair skips a record that is stored.
    const pageWrites = record.pages?.map(([slot, data]) => ({ token: pageToken(token, slot), data, dueMs: undefined }));
    if (pageWrites !== undefined) await Promise.all(partition.commit(pageWrites));
    await Promise.all(partition.commit([{ token, data, pages, dueMs }]));
  }

  async close(): Promise<void> {
    // A definition that could not be opened has already failed the restore.
    await Promise.all(
      [...this.#placements.values()].map((joined) => joined.then((placement) => placement.close(), ignore)),
    );
  }
}
