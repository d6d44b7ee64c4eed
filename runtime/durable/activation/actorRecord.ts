/**
 * The in-memory form of an activated actor's record. The machine's state, the outbox, the deduplication tables and the
 * newest history steps are committed in one write, which is what makes event handling exactly-once.
 *
 * There are three kinds of deduplication: `batches` recognises retried batches, `origins` recognises events from other
 * actors' outboxes, and `requests` recognises requests with an id. The first two detect the runtime's own retries, so
 * they outlive a deleted actor in a record called its *remnant*, until no retry can arrive any more. The content of
 * these two tables is called *evidence*, because it proves that an event was already handled.
 */
import type { AnyEventObject } from 'xstate';
import type { Ownership, PageChanges } from '../../../storage/actorStorage.ts';
import { decodeEntry, encodeValidEntry } from '../../../storage/entries.ts';
import { shortLivedSlabs } from '../../../storage/slabs.ts';
import type { StoreValue } from '../../../storage/store.ts';
import { hasLifeEnded, type Life, unnumberedLife } from '../../core/machine/life.ts';
import { type EventOutcome, failed, handled, ignored, isHandled } from '../../core/messaging/envelope.ts';
import type { EventResult } from '../../core/messaging/keyedActors.ts';
import { deferredEventsSuffix } from '../../core/state/durable.ts';
import type { KeyedRecord, RecordSnapshot } from '../record.ts';
import { ActorStore, recordKeyOf } from './actorStore.ts';
import type { Awaitable } from './awaitable.ts';
import type { Batch, ReceivedBatch } from './batch.ts';
import { DeduplicationTable } from './deduplication.ts';
import { EmittedEventLog, emittedEventsKeySuffix } from './emittedEvents.ts';
import { isStoredReason } from './failedEvents.ts';
import { committedFailuresSuffix, HeldFailures } from './heldFailures.ts';
import { type ActorHistory, historySuffix } from './history.ts';
import { Outbox, type OutboxOptions } from './outbox.ts';
import { compactOutcome, expandOutcome } from './outcomes.ts';
import { CrashMarks, crashMarksSuffix } from './quarantine.ts';
import { RecentBatches, type SenderStatus } from './recentBatches.ts';
import { type PageStorage, StoredRequests } from './requests/storedRequests.ts';
import { evidenceClockOf } from './retryWindow.ts';
import { UnstoredLetters, type UnstoredLettersOptions, unstoredLettersSuffix } from './unstoredLetters.ts';

export interface RecordOptions {
  /** The actor's id: `<process>/<name>`, followed by `/<token>` for a keyed actor. */
  readonly id: string;
  readonly key: string;
  readonly ownership: Ownership;
  /** Called when the record has changed and must be committed. */
  readonly onChange: () => void;
  /** Returns the record of an oversized commit. Running tasks still use its store and its outbox, so they are reused. */
  readonly findRolledBack?: () => ActorRecord | undefined;
  readonly outbox: Omit<OutboxOptions, 'onChange' | 'checkSpace'>;
  readonly letters: UnstoredLettersOptions;
  /** Tells how long a deleted actor must keep its deduplication table (senderSweep.ts). */
  readonly senderSweep: { neededForMs(table: DeduplicationTable, ageMs: number): number };
  /** By default, every sender counts as remote. */
  readonly senderStatusOf?: (sender: string) => SenderStatus;
  /** The size limit that each event is checked against. It is needed if several events can share a commit. */
  readonly bytesMax?: number | undefined;
  /** Separate storage for a request table that outgrows the record. Singletons receive too few requests to need it. */
  readonly pages?: PageStorage;
  readonly entryBytesMax?: number | undefined;
  /** How many outbox senders stay in the deduplication table after they have confirmed that they will not retry. */
  readonly settledOriginsMax?: number | undefined;
  /** Whether the record is stored even if no event has been handled, and is committed after every batch. */
  readonly isPermanent?: boolean;
  /** What a singleton shows to others. Each commit releases the part that it covers. */
  readonly observations?: { prepareRelease(): () => void };
  /** Opens the actor's history from its stored entry. Undefined if the definition keeps no history. */
  readonly openHistory?: ((stored: StoreValue | undefined) => ActorHistory) | undefined;
  /** Returns the number of a new life (life.ts). Singletons and jobs have no lives. */
  readonly createLife?: (() => number) | undefined;
  /** Called for each event that has failed, whether or not the actor keeps a history. */
  readonly onFailure?: (event: AnyEventObject, error: string | undefined) => void;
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

/** Whether the entry with this key suffix counts towards `#tableBytes`. */
const countsAsTable = (suffix: string): boolean =>
  suffix !== outboxSuffix &&
  suffix !== historySuffix &&
  suffix !== unstoredLettersSuffix &&
  suffix !== emittedEventsKeySuffix;
/** Whether an entry of the store describes attempts at events, and so is kept even if the actor does not exist. */
const isAttemptEntry = (key: string): boolean =>
  key.endsWith(crashMarksSuffix) || key.endsWith(committedFailuresSuffix);
/** How often a remnant that its dead letters need checks whether they still exist. */
const lettersCheckMs = 3_600_000;
/** The dead letters in a record share one entry, and an entry may not be larger than 1 MB. */
const lettersBytesMax = 990_000;
const remoteStatus = (): SenderStatus => 'remote';

/** The outbox outlives a deleted actor. A closure from the constructor would retain that actor's whole state. */
const createSpaceCheck =
  (current: { readonly record: ActorRecord }) =>
  (bytes: number): void =>
    current.record.store.checkSpace(bytes);

export class ActorRecord {
  readonly key: string;
  readonly store: ActorStore;
  readonly crashMarks: CrashMarks;
  readonly heldFailures: HeldFailures;
  readonly outbox: Outbox;
  /** The dead letters that have not reached the dead-letter queue yet. */
  readonly letters: UnstoredLetters;
  readonly batches: RecentBatches;
  readonly requests: StoredRequests;
  history: ActorHistory | undefined;
  /** Whether the actor exists, which it does once it has handled an event. */
  exists: boolean;
  /** Why this process cannot use the stored state. Such a record is never written. */
  unreadableReason: string | undefined;
  /** A counter that increases whenever a keyed actor saves a new state. */
  version: number;
  /** Whether the actor has handled an event or changed its state since the last commit began. Restoring it does neither. */
  hasProgressed = false;
  readonly #options: RecordOptions;
  /**
   * Points to the newest record for this key, and is shared with successors. The outbox outlives a deleted actor, and
   * must count towards the size of the record that now holds it.
   */
  readonly #current: { record: ActorRecord };
  #emittedLog: EmittedEventLog | undefined;
  #finalState: KeyedRecord['done'];
  /** If the actor does not exist, the next life, which a dead letter has reserved. */
  #life: number | undefined;
  #progressedAtMs: number | undefined;
  #deduplicationTable: DeduplicationTable | undefined;
  #isChanged = false;
  #isStored: boolean;
  /** Whether the next commit must also wipe the record's earlier versions from disk. */
  #erasesOldVersions: boolean;
  /** Whether a batch has had an effect that a retry must not repeat, although the actor may not exist. */
  #hasEvidence: boolean;
  /** The size of the deduplication tables at the last commit. */
  #tableBytes = 0;
  #releaseObservations: (() => void) | undefined;

  /** @param predecessor the record of a deleted actor, whose outbox and deduplication tables live on */
  constructor(options: RecordOptions, stored: KeyedRecord | undefined, predecessor?: ActorRecord) {
    const { id, onChange, bytesMax, entryBytesMax, settledOriginsMax, isPermanent = false } = options;
    this.#options = options;
    this.#isStored = stored !== undefined;
    this.key = stored?.key ?? options.key;
    this.#finalState = stored?.done;
    this.#life = stored?.life;
    this.#progressedAtMs = stored?.atMs;
    this.version = predecessor?.version ?? stored?.version ?? 0;
    const rolledBack = options.findRolledBack?.();
    const previous = predecessor ?? rolledBack;
    this.#current = previous === undefined ? { record: this } : previous.#current;
    this.#current.record = this;
    this.#erasesOldVersions = stored?.remnant?.erases === true;
    this.#hasEvidence = stored !== undefined;
    this.batches =
      predecessor?.batches ??
      new RecentBatches(
        stored?.senders ?? {},
        evidenceClockOf(options.ownership),
        options.senderStatusOf ?? remoteStatus,
      );
    const entries = new Map(Object.entries(stored?.entries ?? {}));
    const takeEntry = (suffix: string): StoreValue | undefined => {
      if (entries.size === 0) return undefined;
      const key = recordKeyOf(id) + suffix;
      const entry = entries.get(key);
      entries.delete(key);
      if (countsAsTable(suffix)) this.#tableBytes += entry?.length ?? 0;
      return entry && decodeEntry(key, entry, () => {});
    };
    const checkSpace = createSpaceCheck(this.#current);
    const storedOutbox = takeEntry(outboxSuffix);
    this.outbox = previous?.outbox ?? new Outbox({ onChange, checkSpace, ...options.outbox }, storedOutbox);
    this.letters = predecessor?.letters ?? new UnstoredLetters(options.letters, takeEntry(unstoredLettersSuffix));
    const origins = takeEntry(deduplicationKeySuffix);
    const emitted = takeEntry(emittedEventsKeySuffix);
    if (predecessor !== undefined) this.#deduplicationTable = predecessor.#deduplicationTable;
    else if (origins !== undefined) this.#deduplicationTable = new DeduplicationTable(origins, settledOriginsMax);
    this.requests =
      predecessor?.requests ?? new StoredRequests(options.pages, evidenceClockOf(options.ownership), takeEntry);
    if (predecessor !== undefined) this.#emittedLog = predecessor.#emittedLog;
    else if (emitted !== undefined) this.#emittedLog = new EmittedEventLog(options.ownership.clock, emitted);
    this.history = options.openHistory?.(takeEntry(historySuffix));
    const otherBytes = (): number =>
      this.outbox.bytes + this.newEmittedBytes + this.#tableBytes + this.requests.pagedBytes;
    const space = bytesMax === undefined ? undefined : { key: this.key, bytesMax, otherBytes };
    const onWrite = (): void => this.#markChanged();
    this.store =
      rolledBack?.store.reset(entries, onWrite, space) ?? new ActorStore(id, entries, onWrite, entryBytesMax, space);
    this.crashMarks = new CrashMarks(this.store, this.stateKey, options.ownership);
    const keys = [...entries.keys()];
    const hasCommittedFailures = keys.some((key) => key.endsWith(committedFailuresSuffix));
    this.heldFailures = new HeldFailures(this.store, this.stateKey, hasCommittedFailures);
    const hasActorData = !keys.every(isAttemptEntry);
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
    const isChanged = this.#isChanged || this.outbox.isChanged || this.letters.isChanged || hasHistoryChanged;
    return isChanged && this.unreadableReason === undefined;
  }

  /** Whether the record has outbox events or dead letters to pass on. */
  get hasUndelivered(): boolean {
    return !this.outbox.isEmpty || !this.letters.isEmpty;
  }

  get hasDeferredEvents(): boolean {
    const key = this.stateKey + deferredEventsSuffix;
    return this.store.has(key) && ((this.store.get(key) ?? []) as readonly unknown[]).length > 0;
  }

  /**
   * Whether the actor does not exist, and has failed on a request with an id. The request's outcome must then outlive
   * this activation, or a retry and the resent dead letter could both take effect.
   */
  get hasOnlyFailedRequests(): boolean {
    return !this.exists && this.requests.mayHaveFailures;
  }

  /** Whether the actor does not exist, and its dead letters need the record. */
  get isNeededByLetters(): boolean {
    return this.hasOnlyFailedRequests || (!this.exists && this.#life !== undefined);
  }

  /** Drops what a remnant has kept for its dead letters, once they are gone. */
  onLettersRemoved(): void {
    if (this.hasOnlyFailedRequests) this.requests.clear();
    this.#life = undefined;
  }

  /** The life that the actor's views show. */
  get life(): Life {
    if (this.#options.createLife === undefined) return undefined;
    return this.exists ? (this.#life ?? unnumberedLife) : null;
  }

  /**
   * Creates the actor.
   * @param letterLife the life of the resent dead letter that creates it. That life continues, so that its other letters
   * are accepted too.
   */
  beginLife(letterLife: number | undefined): void {
    this.#life ??= letterLife ?? this.#options.createLife?.();
    this.exists = true;
  }

  /** Returns the life to which a new dead letter belongs. That is the next one if the actor does not exist. */
  reserveLife(): number | undefined {
    const { createLife } = this.#options;
    if (this.exists || createLife === undefined) return this.life ?? undefined;
    this.#life ??= createLife();
    this.#hasEvidence = true;
    this.#isChanged = true;
    return this.#life;
  }

  /** Whether a resent dead letter belongs to another actor with this key. */
  isOtherLife(letterLife: number | undefined): boolean {
    return hasLifeEnded(letterLife, this.#life);
  }

  hasSpaceForLetter(bytes: number): boolean {
    const lettersBytes = this.letters.bytes + bytes;
    return lettersBytes <= lettersBytesMax && this.store.hasSpace(lettersBytes);
  }

  /** Whether a record is stored although the actor does not exist. */
  get isRemnant(): boolean {
    return !this.exists && this.#isStored;
  }

  /** How long the deduplication tables must be kept if the actor does not exist. Ask again after that time. */
  get evidenceNeededForMs(): number {
    if (!this.#hasEvidence) return 0;
    const { batches } = this;
    const origins = this.#deduplicationTable;
    const originsNeededForMs = () =>
      origins ? this.#options.senderSweep.neededForMs(origins, batches.minimumAgeMs) : 0;
    return batches.neededForMs || originsNeededForMs() || (this.isNeededByLetters ? lettersCheckMs : 0);
  }

  /** Makes the next commit delete a remnant that is no longer needed. */
  deleteRemnant(): void {
    this.#hasEvidence = false;
    this.#markChanged();
  }

  /** If the batch is a retry, returns whether each event was handled or ignored, or why it became a dead letter. */
  findOutcomes(batch: ReceivedBatch): readonly EventOutcome[] | undefined {
    const { sender, number, sequence, role } = batch;
    const outcomes = this.batches.findOutcomes(sender, number);
    if (outcomes !== undefined || !role.isRequest) return outcomes;
    const { originalRequest } = role;
    if (originalRequest !== undefined && this.requests.outcomeOf(originalRequest) === true) return [handled];
    const stored = this.requests.outcomeOf(sender);
    const outcome =
      stored === undefined ? sequence && this.batches.findRequest(sequence)?.outcome : expandOutcome(stored);
    return outcome === undefined ? undefined : [outcome];
  }

  /** Returns the reply and the resulting state for each event of a handled batch, as far as they are still known. */
  findResults(batch: ReceivedBatch): readonly EventResult[] {
    return this.batches.findCachedResults(batch.sender) ?? this.#findStoredReplies(batch);
  }

  #findStoredReplies({ sender, sequence, role }: ReceivedBatch): readonly EventResult[] {
    if (!role.isRequest) return this.batches.findStoredResults(sender);
    const { reply } = this.requests.detailsOf(sender);
    return [{ reply: reply?.length ? reply : ((sequence && this.batches.findRequest(sequence)?.reply) ?? reply) }];
  }

  /** Whether this request id was already used for an event with a different fingerprint. */
  isRequestIdReused(sender: string, fingerprint: number): boolean {
    const storedFingerprint = this.requests.detailsOf(sender).fingerprint;
    return storedFingerprint !== undefined && storedFingerprint !== fingerprint;
  }

  /** The size of the emitted events that the next commit must hold. */
  get newEmittedBytes(): number {
    return this.#emittedLog?.newBytes ?? 0;
  }

  /** Stores events that the machine has emitted, for its listeners. @throws if they cannot be stored */
  emit(events: readonly AnyEventObject[]): void {
    this.#emittedLog ??= new EmittedEventLog(this.#options.ownership.clock, undefined);
    this.#emittedLog.add(events, (bytes) => this.store.checkSpace(bytes));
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

  /** Reports a failed event to the history and to remote viewers, so that both list the same events. */
  recordFailure(event: AnyEventObject, error: string | undefined): void {
    this.history?.recordFailure(event, error);
    this.#options.onFailure?.(event, error);
  }

  /** Drops all that the machine of an actor that does not exist has written. Its history has no segments yet. */
  discardActor(): void {
    for (const key of this.store.keys('')) if (!isAttemptEntry(key)) this.store.delete(key);
    this.#finalState = undefined;
    this.history = this.#options.openHistory?.(undefined);
  }

  /**
   * Whether a new request with an id can be remembered. The id of a refused request stays free for a later attempt, but
   * the refusal is committed for its sending process, so that a delayed copy of this attempt is not handled.
   */
  admitRequest({ sequence }: Batch): boolean {
    if (this.requests.admits((bytes) => this.store.hasSpace(bytes))) return true;
    if (sequence !== undefined) this.batches.addRequest(sequence, failed('overflow'), undefined);
    this.#isChanged = true;
    return false;
  }

  /** Makes the next commit delete the archived requests that have reached their minimum age. */
  expireRequests(): void {
    if (this.requests.archive?.expire() === true) this.#isChanged = true;
  }

  /** Returns the earlier of a due time and the time at which the archived requests can be deleted. */
  withRequestExpiry(dueMs: number | undefined): number | undefined {
    const expiresAtMs = this.requests.archive?.expiresAtMs;
    return expiresAtMs === undefined ? dueMs : Math.min(expiresAtMs, dueMs ?? expiresAtMs);
  }

  /** Remembers the outcomes of a batch, so that a retry gets them without being dispatched again. */
  recordBatch(batch: ReceivedBatch, outcomes: readonly EventOutcome[], results?: readonly EventResult[]): void {
    const { sender, number, role } = batch;
    if (batch.sequence === undefined) this.batches.add(sender, number, outcomes, results);
    else this.batches.cacheRequestResults(sender, results);
    if (this.#options.isPermanent || outcomes.some(isHandled)) {
      this.exists = true;
      // A repeated `system.create` is handled, but changes nothing.
      this.hasProgressed ||= batch.events[0]?.type !== 'xstate.init';
      this.#isChanged = true;
    }
    if (!role.isRequest) return;
    const [outcome = ignored] = outcomes;
    const hasFailed = outcome.type === 'failed' && isStoredReason(outcome.reason);
    // Nothing stores a refusal for an absent actor, so remembering it would make a retry depend on the actor's passivation.
    if (!this.exists && !hasFailed) return;
    // A resent request is recorded under its own id, so that a retry by its caller gets this outcome and reply.
    const { originalRequest } = role;
    const { fingerprint } = originalRequest === undefined ? batch : this.requests.detailsOf(originalRequest);
    const details = { fingerprint, reply: results?.[0]?.reply };
    this.requests.add(originalRequest ?? sender, compactOutcome(outcome), details, this.exists);
    this.#hasEvidence ||= hasFailed;
    // Commit even a refused request, so that its retry gets the same outcome.
    this.#isChanged = true;
  }

  /** Commits the deduplication tables although the state is unchanged, unless the batch cannot be retried. */
  keepEvidenceOf({ sender, sequence, origins }: Pick<Batch, 'sender' | 'sequence' | 'origins'>): void {
    const { senderStatusOf = remoteStatus } = this.#options;
    if (origins === undefined && senderStatusOf(sequence?.sender ?? sender) !== 'remote') return;
    this.#hasEvidence = true;
    this.#isChanged = true;
  }

  /**
   * Deletes the actor, and returns the empty record for its key. Events that the actor has sent are still delivered.
   * @param erases whether the actor's data must also be wiped from disk
   */
  createSuccessor(erases: boolean): ActorRecord {
    this.history?.deleteSegments();
    if (erases || !this.hasOnlyFailedRequests) this.requests.clear();
    this.batches.onActorDeleted(erases);
    if (erases) this.letters.clear();
    const successor = new ActorRecord({ ...this.#options, key: this.key }, undefined, this);
    // On a broker, an erasure always writes a tombstone. The record may look absent only because `forcedDeletion.ts`
    // removed it without writing a tombstone.
    successor.#isStored = this.#isStored || (erases && this.#options.ownership.fence !== undefined);
    successor.#isChanged = true;
    successor.#hasEvidence = this.#hasEvidence || this.exists;
    const hasDataToErase = this.#isStored || !this.outbox.isEmpty;
    successor.#erasesOldVersions = (erases && hasDataToErase) || this.#erasesOldVersions;
    return successor;
  }

  /** Waits until the dead letters and history steps that do not fit into the record are stored elsewhere. */
  whenCommittable(): Awaitable<void> {
    return this.letters.whenCommittable ?? (this.exists ? this.history?.whenCommittable(this.store) : undefined);
  }

  /** Begins a commit: later changes belong to the next one. It returns undefined if there is nothing to write. */
  beginCommit(): PendingRecord<RecordSnapshot> | undefined {
    const { outbox, history } = this;
    this.#isChanged = false;
    if (this.hasProgressed) this.#progressedAtMs = this.#options.ownership.clock.now();
    this.hasProgressed = false;
    this.letters.beginCommit();
    this.#emittedLog?.beginCommit();
    outbox.beginCommit();
    this.#releaseObservations = this.#options.observations?.prepareRelease();
    if (history !== undefined) history.isChanged = false;
    const wasStored = this.#isStored;
    const erases = this.#erasesOldVersions;
    // The crash marks count even if the actor does not exist yet, because its very first event may be a poison message.
    this.#isStored =
      this.exists ||
      this.hasUndelivered ||
      this.crashMarks.hasSuspects ||
      !this.heldFailures.isEmpty ||
      this.evidenceNeededForMs > 0;
    // A remnant contains the key, so its own deletion must be erased too.
    this.#erasesOldVersions &&= this.isRemnant;
    if (this.exists) this.requests.updatePages();
    const pages = this.requests.takePageChanges();
    if (!this.#isStored) return wasStored || pages !== undefined ? { record: undefined, erases, pages } : undefined;
    this.batches.evictOldSenders();
    return { record: this.exists ? this.snapshot() : this.#snapshotOfRemnant(), erases, pages };
  }

  /**
   * Completes a commit. Its effects have this order, and only the first can precede the write or outlive its failure:
   *
   * 1. Actions run and tasks start, during the dispatches. History steps that exceed the record go to segments, where
   *    readers ignore them until the record counts them.
   * 2. The record is written: the state, outbox, dead letters, emitted events, deduplication entries and newest steps.
   * 3. Readers of the store see it: `peek`, `keys`, `history`, the listeners of a keyed actor or of a singleton on NATS,
   *    and a remote sender to which the server acknowledges the write.
   * 4. This method releases a singleton's facts, its state in the tree and its local listeners.
   * 5. This method starts to deliver the outbox, and to move dead letters to their queue and steps to a segment.
   * 6. After the first attempt to move the dead letters, the activation settles the round: senders get their results,
   *    `snapshot` returns, and tasks get their idempotency keys. It first awaits the returned promise, if any.
   */
  onCommitted(): Promise<void> | undefined {
    this.#releaseObservations?.();
    this.outbox.onCommitted();
    this.letters.onCommitted();
    this.#emittedLog?.onCommitted();
    return this.history?.onCommitted(this.#options.onChange);
  }

  /** Delivers the committed outbox events and dead letters. */
  flush(): void {
    if (this.unreadableReason !== undefined) return;
    this.outbox.flush();
    this.letters.flush();
  }

  /** Gives up this record after its commit was too large. */
  rollBack(): void {
    this.outbox.rollBack();
    this.letters.close();
  }

  /** Stops delivering, because the activation has ended. */
  close(): void {
    this.outbox.close();
    this.letters.close();
  }

  /**
   * Returns the record for writing. The result shares `senders` with this object, so it must be encoded or copied
   * before the next batch.
   */
  snapshot(): RecordSnapshot {
    const entries = this.store.encodeEntries();
    const addEntry = this.#addDeliveryEntries(entries);
    addEntry(historySuffix, this.history?.serialize());
    this.requests.serialize(addEntry);
    addEntry(emittedEventsKeySuffix, this.#emittedLog?.serialize(this.#freeBytesBeside(entries)));
    const { key, version, batches } = this;
    return {
      key,
      entries,
      senders: batches.senders,
      done: this.#finalState,
      version,
      life: this.#life,
      atMs: this.#progressedAtMs,
    };
  }

  #freeBytesBeside(entries: ReadonlyMap<string, Uint8Array>): number {
    let bytes = (this.#options.bytesMax ?? Number.POSITIVE_INFINITY) - this.requests.pagedBytes;
    for (const [name, { length }] of entries) bytes -= name.length + length;
    return bytes;
  }

  #snapshotOfRemnant(): RecordSnapshot {
    const entries = new Map<string, Uint8Array>();
    const addEntry = this.#addDeliveryEntries(entries);
    if (this.hasOnlyFailedRequests) this.requests.serialize(addEntry);
    const remnant = { erases: this.#erasesOldVersions };
    return this.withCrashMarks({
      key: this.key,
      entries,
      senders: this.batches.senders,
      version: this.version,
      life: this.#life,
      remnant,
    });
  }

  /** Adds the entries that outlive the actor, and returns the function that adds an entry. */
  #addDeliveryEntries(entries: Map<string, Uint8Array>): (suffix: string, value: StoreValue | undefined) => void {
    const { id } = this.#options;
    const addEntry = (suffix: string, value: StoreValue | undefined): void => {
      if (value === undefined) return;
      const key = recordKeyOf(id) + suffix;
      // The size limit applies to the whole record, and is checked when that is written.
      const entry = encodeValidEntry(id, key, value, Number.POSITIVE_INFINITY, shortLivedSlabs);
      entries.set(key, entry);
      if (countsAsTable(suffix)) this.#tableBytes += entry.length;
    };
    this.#tableBytes = 0;
    addEntry(outboxSuffix, this.outbox.serialize());
    addEntry(unstoredLettersSuffix, this.letters.serialize());
    addEntry(deduplicationKeySuffix, this.#deduplicationTable?.serialize());
    return addEntry;
  }

  /**
   * Adds the current crash marks to an earlier snapshot, so that they can be committed without a half-handled batch.
   */
  withCrashMarks(snapshot: RecordSnapshot): RecordSnapshot {
    this.#isStored = true;
    const marks = [...this.store.encodeEntries()].filter(([key]) => isAttemptEntry(key));
    return { ...snapshot, entries: new Map([...snapshot.entries, ...marks]) };
  }

  #markChanged(): void {
    this.#isChanged = true;
    this.#options.onChange();
  }
}
