/**
 * The in-memory form of an activated actor's record. The machine's state, the outbox, the deduplication tables and the
 * newest history steps are committed in one write, which is what makes event handling exactly-once.
 *
 * There are three kinds of deduplication: `senders` recognises retried batches, `origins` recognises events from other
 * actors' outboxes, and `requests` recognises requests with an id.
 */
import type { AnyEventObject } from 'xstate';
import type { Ownership, PageChanges } from '../../../storage/actorStorage.ts';
import { decodeEntry, encodeValidEntry } from '../../../storage/entries.ts';
import { shortLivedSlabs } from '../../../storage/slabs.ts';
import type { StoreValue } from '../../../storage/store.ts';
import type { EventOutcome } from '../../core/messaging/deadLetterQueue.ts';
import type { EventResult } from '../../core/messaging/keyedActors.ts';
import type { HandledBatch, KeyedRecord, RecordSnapshot } from '../record.ts';
import { ActorStore, recordKeyOf } from './actorStore.ts';
import { DeduplicationTable } from './deduplication.ts';
import { EmittedEventLog, emittedEventsKeySuffix } from './emittedEvents.ts';
import { type ActorHistory, historySuffix } from './history.ts';
import { Outbox, type OutboxOptions } from './outbox.ts';
import { decodeOutcomes, expiredReply, isRequest } from './outcomes.ts';
import { CrashMarks, crashMarksSuffix } from './quarantine.ts';
import { RequestTable } from './requests/requestTable.ts';
import { type PageStorage, StoredRequests } from './requests/storedRequests.ts';

export interface RecordOptions {
  /** The actor's id: `<process>/<name>`, followed by `/<token>` for a keyed actor. */
  readonly id: string;
  readonly key: string;
  readonly ownership: Ownership;
  readonly onChange: () => void;
  readonly outbox: Omit<OutboxOptions, 'onChange'>;
  /** Separate storage for a request table that outgrows the record. Singletons receive too few requests to need it. */
  readonly pages?: PageStorage;
  readonly entryBytesMax?: number | undefined;
  /** How many outbox senders stay in the deduplication table after they have confirmed that they will not retry. */
  readonly settledOriginsMax?: number | undefined;
  /** Whether the record is stored even if no event has been handled, and is committed after every batch. */
  readonly isPermanent?: boolean;
  /** Opens the actor's history from its stored entry. Undefined if the definition keeps no history. */
  readonly openHistory?: ((stored: StoreValue | undefined) => ActorHistory) | undefined;
}

/**
 * The content of one commit. An undefined `record` deletes the actor, and `erases` also wipes its older versions from
 * disk.
 */
export interface PendingRecord<RecordType = KeyedRecord> {
  readonly record: RecordType | undefined;
  readonly erases: boolean;
  readonly pages?: PageChanges | undefined;
}

export const outboxSuffix = '.outbox';
/** The key suffix of the table that deduplicates events from other actors' outboxes. */
export const deduplicationKeySuffix = '.heard';
/**
 * The size limit for the stored replies of one batch. It is low, because a request without an id needs its stored reply
 * only if it is retried across a failover.
 */
const batchRepliesBytesMax = 4_000;

/** How long a sender's last batch is remembered for deduplication. A sender retries for only a few seconds. */
const senderLifetimeMs = 300_000;
/** This many recent senders are remembered regardless of their age, because the owners' clocks may differ. */
const retainedSendersMin = 16;

export class ActorRecord {
  readonly key: string;
  readonly store: ActorStore;
  readonly crashMarks: CrashMarks;
  readonly outbox: Outbox;
  readonly requests: StoredRequests;
  readonly history: ActorHistory | undefined;
  /** The last batch of each sender, with the most recent sender last. */
  senders: Map<string, HandledBatch>;
  /** Whether the actor exists. Merely reading an actor leaves no record behind. */
  exists: boolean;
  /** Why this process cannot use the stored state. Such a record is never written. */
  unreadableReason: string | undefined;
  /** A counter that increases whenever a keyed actor saves a new state. */
  version: number;
  readonly #options: RecordOptions;
  /** The results of the batches in `senders` that this process has handled. */
  #results: Map<string, readonly EventResult[]> | undefined;
  #emittedLog: EmittedEventLog | undefined;
  #finalState: KeyedRecord['done'];
  #deduplicationTable: DeduplicationTable | undefined;
  #isChanged = false;
  #isStored: boolean;
  #erasesOldVersions = false;

  /** @param predecessor the record of a deleted actor, whose outbox and deduplication tables live on */
  constructor(options: RecordOptions, stored: KeyedRecord | undefined, predecessor?: ActorRecord) {
    const { id, onChange, entryBytesMax, settledOriginsMax, isPermanent = false } = options;
    this.#options = options;
    this.#isStored = stored !== undefined;
    this.key = stored?.key ?? options.key;
    this.#finalState = stored?.done;
    this.version = predecessor?.version ?? stored?.version ?? 0;
    this.senders = predecessor?.senders ?? new Map(Object.entries(stored?.senders ?? {}));
    if (predecessor !== undefined) this.#results = predecessor.#results;
    const entries = new Map(Object.entries(stored?.entries ?? {}));
    const takeEntry = (suffix: string): StoreValue | undefined => {
      if (entries.size === 0) return undefined;
      const key = recordKeyOf(id) + suffix;
      const entry = entries.get(key);
      entries.delete(key);
      return entry && decodeEntry(key, entry, () => {});
    };
    this.outbox = predecessor?.outbox ?? new Outbox({ onChange, ...options.outbox }, takeEntry(outboxSuffix));
    const origins = takeEntry(deduplicationKeySuffix);
    const emitted = takeEntry(emittedEventsKeySuffix);
    if (predecessor !== undefined) this.#deduplicationTable = predecessor.#deduplicationTable;
    else if (origins !== undefined) this.#deduplicationTable = new DeduplicationTable(origins, settledOriginsMax);
    this.requests = predecessor?.requests ?? new StoredRequests(options.pages, takeEntry);
    if (predecessor !== undefined) this.#emittedLog = predecessor.#emittedLog;
    else if (emitted !== undefined) this.#emittedLog = new EmittedEventLog(options.ownership.clock, emitted);
    this.history = options.openHistory?.(takeEntry(historySuffix));
    this.store = new ActorStore(id, entries, () => this.#markChanged(), entryBytesMax);
    this.crashMarks = new CrashMarks(this.store, this.stateKey, options.ownership);
    const hasActorData = [...entries.keys()].some((key) => !key.endsWith(crashMarksSuffix));
    this.exists = isPermanent || this.#finalState !== undefined || hasActorData;
  }

  /** The key of the machine's state in `store`. */
  get stateKey(): string {
    return this.store.stateKey;
  }

  /** The final state of a keyed actor that has finished. */
  get finalState(): KeyedRecord['done'] {
    return this.#finalState;
  }

  set finalState(done: KeyedRecord['done']) {
    this.#finalState = done;
    this.version++;
    this.#markChanged();
  }

  /** The deduplication table for events from other actors' outboxes. */
  get origins(): DeduplicationTable {
    this.#deduplicationTable ??= new DeduplicationTable(undefined, this.#options.settledOriginsMax);
    return this.#deduplicationTable;
  }

  get isChanged(): boolean {
    const hasHistoryChanged = this.exists && this.history?.isChanged === true;
    return (this.#isChanged || this.outbox.isChanged || hasHistoryChanged) && this.unreadableReason === undefined;
  }

  /** Returns the outcomes of a batch that has already been handled. */
  findOutcomes(sender: string, number: number): readonly EventOutcome[] | undefined {
    const lastBatch = this.senders.get(sender);
    if (lastBatch !== undefined && lastBatch.number >= number) return decodeOutcomes(lastBatch);
    const outcome = isRequest(sender) ? this.requests.table?.outcomeOf(sender) : undefined;
    return outcome === undefined ? undefined : [outcome];
  }

  /** Returns the results of the last batch of a sender, as far as they are still known. */
  findResults(sender: string): readonly EventResult[] {
    const lastBatch = this.senders.get(sender);
    const cachedResults = this.#results?.get(sender);
    if (cachedResults !== undefined) return cachedResults;
    if (isRequest(sender)) return [{ reply: this.requests.table?.detailsOf(sender).reply }];
    return lastBatch?.answer.map((_, index) => ({ reply: lastBatch.replies?.[index] })) ?? [];
  }

  /** Whether this request id was already used for an event with a different fingerprint. */
  isRequestIdReused(sender: string, fingerprint: number): boolean {
    const storedFingerprint = this.requests.table?.detailsOf(sender).fingerprint;
    return storedFingerprint !== undefined && storedFingerprint !== fingerprint;
  }

  /** @throws if the event cannot be stored */
  emit(event: AnyEventObject): void {
    this.#emittedLog ??= new EmittedEventLog(this.#options.ownership.clock, undefined);
    this.#emittedLog.add(event);
  }

  /** Adds the events that a successful dispatch has sent and emitted to the next commit. */
  acceptDispatch(): void {
    this.outbox.acceptDispatch();
    if (this.#emittedLog?.acceptDispatch() === true) this.#markChanged();
  }

  /** Discards what a failed dispatch has sent and emitted. */
  discardDispatch(): void {
    this.outbox.discardDispatch();
    this.#emittedLog?.discardDispatch();
  }

  recordBatch(
    sender: string,
    handledBatch: HandledBatch,
    results?: readonly EventResult[],
    fingerprint?: number,
  ): void {
    const batch = results === undefined || isRequest(sender) ? handledBatch : withReplies(handledBatch, results);
    if (isRequest(sender)) this.#evictLastRequest();
    // Deleting and re-inserting moves the sender to the end of the map. Skip the deletion in the common case of a
    // single sender, where it would only reallocate the map.
    if (this.senders.size > 1) this.senders.delete(sender);
    if (results === undefined) this.#results?.delete(sender);
    else {
      this.#results ??= new Map();
      this.#results.set(sender, results);
    }
    this.senders.set(sender, batch);
    if (this.#options.isPermanent || batch.answer.includes(true)) {
      this.exists = true;
      this.#isChanged = true;
    }
    if (!isRequest(sender)) return;
    this.requests.table ??= new RequestTable();
    this.requests.table.add(sender, decodeOutcomes(batch)[0] ?? false, { fingerprint, reply: results?.[0]?.reply });
    // Commit even a refused request, so that its retry gets the same outcome.
    if (this.exists) this.#isChanged = true;
  }

  /** Returns the record of a new actor with the same key. Events that the deleted one has sent are still delivered. */
  createSuccessor(erases: boolean): ActorRecord {
    this.history?.deleteSegments();
    this.requests.clear();
    const successor = new ActorRecord({ ...this.#options, key: this.key }, undefined, this);
    // On a broker, an erasure always writes a tombstone. The record may look absent only because `forcedDeletion.ts`
    // removed it without writing a tombstone.
    successor.#isStored = this.#isStored || (erases && this.#options.ownership.fence !== undefined);
    successor.#isChanged = true;
    const hasDataToErase = this.#isStored || !this.outbox.isEmpty;
    successor.#erasesOldVersions = (erases && hasDataToErase) || this.#erasesOldVersions;
    return successor;
  }

  /**
   * Begins a commit: later changes belong to the next one. It returns undefined if there is nothing to write.
   * @param hasDueTime whether the machine has a timer or a task that must outlive this activation
   */
  beginCommit(hasDueTime: boolean): PendingRecord<RecordSnapshot> | undefined {
    const { outbox, history, senders } = this;
    this.#isChanged = false;
    outbox.beginCommit();
    if (history !== undefined) history.isChanged = false;
    // An actor with outgoing events must be stored too, or it would start from scratch and send them again.
    this.exists ||= this.#finalState !== undefined || hasDueTime || (!outbox.isEmpty && this.store.has(this.stateKey));
    const wasStored = this.#isStored;
    const erases = this.#erasesOldVersions;
    this.#isStored = this.exists || !outbox.isEmpty;
    // A deleted actor's record remains until its outbox has drained, so keep erasing old versions until then.
    this.#erasesOldVersions &&= this.#isStored && !this.exists;
    if (this.exists) this.requests.updatePages();
    const pages = this.requests.takePageChanges();
    // Store the crash marks even if the actor does not exist yet, because its very first event may be a poison message.
    if (!this.#isStored && this.crashMarks.hasSuspects)
      return { record: this.withCrashMarks({ key: this.key, entries: new Map(), senders: new Map() }), erases, pages };
    if (!this.#isStored) return wasStored || pages !== undefined ? { record: undefined, erases, pages } : undefined;
    if (senders.size > retainedSendersMin) this.#evictOldSenders();
    return { record: this.snapshot(), erases, pages };
  }

  /** Completes a commit, and releases the outbox events that it made durable. */
  onCommitted(): void {
    this.outbox.onCommitted();
    void this.history?.onCommitted();
  }

  /**
   * Returns the record for writing. The result shares `senders` with this object, so it must be encoded or copied
   * before the next batch.
   */
  snapshot(): RecordSnapshot {
    const { id } = this.#options;
    const entries = this.store.encodeEntries();
    const addEntry = (suffix: string, value: StoreValue | undefined): void => {
      if (value === undefined) return;
      const key = recordKeyOf(id) + suffix;
      // The size limit applies to the whole record, and is checked when that is written.
      entries.set(key, encodeValidEntry(id, key, value, Number.POSITIVE_INFINITY, shortLivedSlabs));
    };
    addEntry(outboxSuffix, this.outbox.serialize());
    addEntry(deduplicationKeySuffix, this.#deduplicationTable?.serialize());
    addEntry(historySuffix, this.history?.serialize());
    this.requests.serialize(addEntry);
    addEntry(emittedEventsKeySuffix, this.#emittedLog?.serialize());
    const { key, senders, version } = this;
    return { key, entries, senders, done: this.#finalState, version };
  }

  /**
   * Adds the current crash marks to an earlier snapshot, so that they can be committed without a half-handled batch.
   */
  withCrashMarks(snapshot: RecordSnapshot): RecordSnapshot {
    this.#isStored = true;
    const marks = [...this.store.encodeEntries()].filter(([key]) => key.endsWith(crashMarksSuffix));
    return { ...snapshot, entries: new Map([...snapshot.entries, ...marks]) };
  }

  /**
   * Removes the previous request from `senders`. The request table deduplicates requests, so `senders` needs only the
   * newest request, for its timestamp and its results.
   */
  #evictLastRequest(): void {
    for (const sender of this.senders.keys()) {
      if (!isRequest(sender)) continue;
      if (this.senders.size > 1) this.#evictSender(sender);
      else {
        // Deleting from a long-lived map reallocates it in V8's old generation, which costs more than a new map.
        this.senders = new Map();
        this.#results = undefined;
      }
    }
  }

  #evictOldSenders(): void {
    const oldestMs = this.#options.ownership.clock.now() - senderLifetimeMs;
    for (const [sender, { atMs }] of this.senders)
      if (this.senders.size > retainedSendersMin && atMs < oldestMs) this.#evictSender(sender);
  }

  #evictSender(sender: string): void {
    if (this.senders.delete(sender)) this.#results?.delete(sender);
  }

  #markChanged(): void {
    this.#isChanged = true;
    this.#options.onChange();
  }
}

const withReplies = (batch: HandledBatch, results: readonly EventResult[]): HandledBatch => {
  const replies: Record<string, Uint8Array> = {};
  let bytes = 0;
  for (const [index, { reply }] of results.entries()) {
    if (reply === undefined) continue;
    bytes += reply.length;
    replies[index] = bytes > batchRepliesBytesMax ? expiredReply : reply;
  }
  return bytes === 0 ? batch : { ...batch, replies };
};
