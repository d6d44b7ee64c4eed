/**
 * Stores the dead letters (events that could not be delivered or handled) of one named kind of actor in a local store.
 * Each is an entry `letter.<name>.<number>.<token>`, where the token is the actor's encoded key.
 *
 * Consecutive additions, or consecutive removals, form a group that writes the log's totals only once. The
 * two kinds never mix, so that a removal cannot fail because an addition finds the disk full.
 */
import type { Clock } from '../../timing/clock.ts';
import {
  type AddedDeadLetters,
  type DeadLetterExtent,
  type DeadLetterLog,
  deadLetterLimits,
  type NewDeadLetter,
} from '../actorStorage.ts';
import { EvictionCandidates } from '../deadLetterEviction.ts';
import { queueWrite, readAfterQueuedWrites, readBetweenCommits } from '../queuedWrites.ts';
import type { Store, StoreValue, WriteOutcome } from '../store.ts';
import { DeadLetterKeys } from './deadLetterKeys.ts';
import { deleteAll } from './storeAccess.ts';

export const deadLetterPrefix = 'letter.';
/**
 * The number of ids kept for deduplication. Duplicates come only from retries after a crash, so recent ids are enough.
 */
const idsMax = 1_000;

/** The stored summary of the log. It is a type alias, because an interface is not assignable to `StoreValue`. */
type LogTotals = {
  /** The number of the newest dead letter, even if it has been removed. */
  readonly last: number;
  readonly bytes: number;
  /** `<token> <id>` of the newest dead letters. */
  readonly ids?: readonly string[];
};

const totalsPrefix = 'letters.';

const sumBytes = (letters: readonly NewDeadLetter[]): number => letters.reduce((sum, { data }) => sum + data.length, 0);

/** `LogTotals` in the form in which a group changes them. */
interface Totals {
  last: number;
  bytes: number;
  readonly ids: Set<string>;
}

/**
 * The totals of each log by their key, because decoding the ids costs more than storing a dead letter. The cache belongs
 * to the store, because a log's previous instance may still have writes in the queue.
 */
const cachedTotals = new WeakMap<Store, Map<string, Totals>>();

const readTotals = (store: Store, key: string): Totals => {
  const cache = cachedTotals.get(store) ?? new Map<string, Totals>();
  cachedTotals.set(store, cache);
  let totals = cache.get(key);
  if (totals === undefined) {
    const { last = 0, bytes = 0, ids } = (store.get(key) ?? {}) as Partial<LogTotals>;
    totals = { last, bytes, ids: new Set(ids) };
    cache.set(key, totals);
  }
  return totals;
};

/** Forgets which dead letters have been stored. After a restore, the same events may rightly fail again. */
export const clearDeadLetterIds = (store: Store): void => {
  cachedTotals.delete(store);
  for (const key of store.keys(totalsPrefix)) {
    const totals = store.get(key) as LogTotals | undefined;
    if (totals?.ids !== undefined) store.put(key, { ...totals, ids: [] });
  }
};

/** The changes of one group, before they are written. */
interface Draft {
  readonly totals: Totals;
  readonly added: Map<string, Uint8Array>;
  readonly deletedKeys: string[];
  isChanged: boolean;
}

interface Group {
  readonly kind: 'add' | 'remove';
  readonly changes: ((draft: Draft) => void)[];
  committed?: Promise<void>;
}

export class LocalDeadLetterLog implements DeadLetterLog {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #prefix: string;
  readonly #totalsKey: string;
  /** The keys of all dead letters, cached on first use. They include those of a running commit, for which reads wait. */
  #cachedKeys: DeadLetterKeys | undefined;
  #candidates = new EvictionCandidates();
  #openGroup: Group | undefined;

  constructor(store: Store, name: string, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
    this.#prefix = `${deadLetterPrefix}${name}.`;
    this.#totalsKey = totalsPrefix + name;
  }

  add(token: string, letters: readonly NewDeadLetter[]): Promise<AddedDeadLetters> {
    return this.#change('add', (draft) => {
      const newLetters = [...new Map(letters.map((letter) => [letter.id, letter])).values()].filter(
        ({ id }) => !draft.totals.ids.has(`${token} ${id}`),
      );
      const refused: NewDeadLetter[] = [];
      const expectedCount = this.#keys.list().length + newLetters.length;
      const doAllFit = this.#findExceededLimit(draft, token, newLetters) === undefined;
      for (const letter of newLetters) {
        if (doAllFit || this.#makeSpace(draft, token, letter)) this.#append(draft, token, letter);
        else refused.push(letter);
      }
      return { refused, evictedCount: expectedCount - refused.length - this.#keys.list().length };
    });
  }

  remove(number: number): Promise<boolean> {
    return this.#change('remove', (draft) => this.#deleteNumber(draft, number));
  }

  removeAll(token: string): Promise<void> {
    return this.#change('remove', (draft) => {
      for (const key of [...this.#keys.list(token)]) this.#delete(draft, key);
      // The ids contain the actor's key, which must not outlive the actor.
      const prefix = `${token} `;
      for (const id of draft.totals.ids) if (id.startsWith(prefix)) draft.isChanged = draft.totals.ids.delete(id);
    });
  }

  async next(after: number, token?: string) {
    // The queued writes may be those of an earlier instance of this log, whose keys the cache would miss.
    const read = this.#cachedKeys === undefined ? readAfterQueuedWrites : readBetweenCommits;
    return read(this.#store, () => {
      for (const key of this.#keys.after(after, token)) {
        // A damaged entry reads as undefined, and must not hide the entries after it.
        const data = this.#store.get(key);
        if (data !== undefined) return { number: this.#keys.numberOf(key), data: data as Uint8Array };
      }
      return undefined;
    });
  }

  async count(token?: string): Promise<number> {
    return readAfterQueuedWrites(this.#store, () => this.#keys.list(token).length);
  }

  async extent(): Promise<DeadLetterExtent> {
    return readAfterQueuedWrites(this.#store, () => ({
      lastNumber: readTotals(this.#store, this.#totalsKey).last,
      count: this.#keys.list().length,
    }));
  }

  get #keys(): DeadLetterKeys {
    this.#cachedKeys ??= new DeadLetterKeys(this.#prefix, this.#store.keys(this.#prefix));
    return this.#cachedKeys;
  }

  /** Adds a change to the open group, and resolves with its result once the group is on disk. */
  async #change<T>(kind: Group['kind'], change: (draft: Draft) => T): Promise<T> {
    let result: T | undefined;
    const group: Group = this.#openGroup?.kind === kind ? this.#openGroup : { kind, changes: [] };
    this.#openGroup = group;
    group.changes.push((draft) => {
      result = change(draft);
    });
    group.committed ??= queueWrite(this.#store, (outcome) => this.#write(group, outcome));
    await group.committed;
    return result as T;
  }

  #write(group: Group, outcome: WriteOutcome): void {
    if (this.#openGroup === group) this.#openGroup = undefined;
    outcome.afterRollback(() => {
      cachedTotals.delete(this.#store);
      this.#cachedKeys = undefined;
      this.#candidates = new EvictionCandidates();
    });
    const totals = readTotals(this.#store, this.#totalsKey);
    const draft: Draft = { totals, added: new Map(), deletedKeys: [], isChanged: false };
    for (const change of group.changes) change(draft);
    if (!draft.isChanged) return;
    const ids = [...totals.ids];
    for (const id of ids.splice(0, ids.length - idsMax)) totals.ids.delete(id);
    totals.bytes = Math.max(0, totals.bytes);
    const entries: Record<string, StoreValue> = Object.create(null);
    for (const [key, data] of draft.added) entries[key] = data;
    entries[this.#totalsKey] = { last: totals.last, bytes: totals.bytes, ids } satisfies LogTotals;
    deleteAll(this.#store, draft.deletedKeys);
    this.#store.putAll(entries);
  }

  #append(draft: Draft, token: string, { id, data }: NewDeadLetter): void {
    draft.added.set(this.#keys.add(++draft.totals.last, token), data);
    draft.totals.bytes += data.length;
    draft.totals.ids.add(`${token} ${id}`);
    draft.isChanged = true;
  }

  #findExceededLimit(draft: Draft, token: string, added: readonly NewDeadLetter[]): 'actor' | 'log' | undefined {
    const { count, countPerActor, bytes } = deadLetterLimits;
    const storedCount = this.#keys.list().length;
    if (this.#keys.list(token).length + added.length > countPerActor) return 'actor';
    const hasTooManyBytes = storedCount > 0 && draft.totals.bytes + sumBytes(added) > bytes;
    return storedCount + added.length > count || hasTooManyBytes ? 'log' : undefined;
  }

  /** Evicts dead letters until a new one fits. Returns false if too few of them may be evicted. */
  #makeSpace(draft: Draft, token: string, letter: NewDeadLetter): boolean {
    for (;;) {
      const limit = this.#findExceededLimit(draft, token, [letter]);
      if (limit === undefined) return true;
      this.#updateCandidates(draft);
      const number = this.#candidates.take(letter.data, limit === 'actor' ? token : undefined, this.#clock.now());
      if (number === undefined) return false;
      this.#deleteNumber(draft, number);
    }
  }

  #updateCandidates(draft: Draft): void {
    const keys = this.#keys;
    this.#candidates.resetIfOutdated(draft.totals.last);
    for (const key of keys.after(this.#candidates.lastNumber)) {
      const data = this.#read(draft, key);
      if (data !== undefined) this.#candidates.add(keys.numberOf(key), keys.tokenOf(key), data);
    }
  }

  #read(draft: Draft, key: string): Uint8Array | undefined {
    return draft.added.get(key) ?? (this.#store.get(key) as Uint8Array | undefined);
  }

  /** Returns false if there is no dead letter with this number. */
  #deleteNumber(draft: Draft, number: number): boolean {
    const keys = this.#keys.withNumber(number);
    for (const key of keys) this.#delete(draft, key);
    return keys.length > 0;
  }

  #delete(draft: Draft, key: string): void {
    draft.totals.bytes -= this.#read(draft, key)?.length ?? 0;
    if (!draft.added.delete(key)) draft.deletedKeys.push(key);
    this.#keys.delete(key);
    draft.isChanged = true;
  }
}
