/** An in-memory server for simulations, with configurable unreliability. */
import type {
  Announcement,
  Coordinator,
  CoordinatorEvent,
  ShareEntry,
  StoredMessage,
} from '../../../replication/server/coordinator.ts';

export interface MemoryServerOptions {
  /** The server's clock, Unix ms. */
  readonly now: () => number;
  readonly fraction: () => number;
}

/** Probability that a reply is lost after the server has performed the request, which causes a retry. */
const lostReplyRate = 0.05;

export class MemoryServer {
  readonly #options: MemoryServerOptions;
  #messages: StoredMessage[] = [];
  #entries = new Map<string, ShareEntry>();
  #contents = new Map<string, { readonly content: Uint8Array; revision: number; writtenMs: number }>();
  #tombstones = new Map<string, number>();
  #revision = 0;
  #deletedSequences = new Set<number>();
  readonly #listeners = new Set<(event: CoordinatorEvent) => void>();
  readonly #announcementListeners = new Set<(announcement: Announcement) => void>();
  isReliable = false;

  constructor(options: MemoryServerOptions) {
    this.#options = options;
  }

  /** Number of messages deleted by garbage collection. */
  get forgotten(): number {
    return this.#deletedSequences.size;
  }

  get sent(): number {
    return this.#messages.length;
  }

  /** Makes only the object store lose its data, as after a power cut, because each stream is synced separately. */
  loseContents(): void {
    this.#contents.clear();
  }

  /** Takes a snapshot and returns a function that restores the server to it. */
  backup(): () => void {
    const messages = [...this.#messages];
    const entries = new Map(this.#entries);
    const tombstones = new Map(this.#tombstones);
    const contents = new Map(this.#contents);
    const forgotten = new Set(this.#deletedSequences);
    return () => {
      this.#messages = [...messages];
      this.#entries = new Map(entries);
      this.#tombstones = new Map(tombstones);
      this.#contents = new Map(contents);
      this.#deletedSequences = new Set(forgotten);
      for (const listener of this.#listeners) listener('disconnected');
    };
  }

  #revisionOf(hash: string, writtenBeforeMs = Number.POSITIVE_INFINITY): number | undefined {
    const blob = this.#contents.get(hash);
    return blob !== undefined && blob.writtenMs < writtenBeforeMs ? blob.revision : undefined;
  }

  #removeEntry(key: string, revision: number): boolean {
    if (this.#entries.get(key)?.revision !== revision) return false;
    this.#tombstones.set(key, ++this.#revision);
    return this.#entries.delete(key);
  }

  /** Returns the coordinator for one replica. Every call fails unless `isUp` returns true. */
  link(isUp: () => boolean, isReliable = false): Coordinator {
    const { fraction, now } = this.#options;
    const handle = async <T>(work: () => T): Promise<T> => {
      if (!isUp()) throw new Error('the server is unreachable');
      const result = work();
      if (!isReliable && !this.isReliable && fraction() < lostReplyRate) throw new Error('the reply was lost');
      return result;
    };
    const state = () => ({ id: 'one', first: 1, last: this.#messages.length });
    return {
      open: () => handle(state),
      state: () => handle(state),
      read: (from, to) =>
        handle(() =>
          this.#messages.slice(from - 1, to).filter(({ sequence }) => !this.#deletedSequences.has(sequence)),
        ),
      publish: (region, _id, data) =>
        handle(() => {
          this.#messages.push({ sequence: this.#messages.length + 1, region, data, storedMs: now() });
          for (const listener of this.#listeners) listener('message');
          return this.#messages.length;
        }),
      announce: (region, data) =>
        handle(() => {
          for (const onAnnouncement of this.#announcementListeners) onAnnouncement({ region, data });
        }),
      deleteMessages: (sequences) =>
        handle(() => sequences.forEach((sequence) => void this.#deletedSequences.add(sequence))),
      watch: (listener, onAnnouncement = () => undefined) => {
        this.#listeners.add(listener);
        this.#announcementListeners.add(onAnnouncement);
        return () => {
          this.#listeners.delete(listener);
          this.#announcementListeners.delete(onAnnouncement);
        };
      },
      getEntry: (key) => handle(() => this.#entries.get(key)),
      listEntryKeys: (prefix) => handle(() => [...this.#entries.keys()].filter((key) => key.startsWith(prefix))),
      setEntry: (key, text, expectedRevision) =>
        handle(() => {
          const before = this.#entries.get(key);
          if (expectedRevision !== undefined && expectedRevision !== (before?.revision ?? 0))
            throw new Error('the entry has another revision');
          this.#entries.set(key, { text, revision: (before?.revision ?? 0) + 1, storedMs: now() });
        }),
      removeEntry: (key, revision) => handle(() => this.#removeEntry(key, revision)),
      deletionRevision: (key) => handle(() => (this.#entries.has(key) ? undefined : this.#tombstones.get(key))),
      touchBlob: (hash) =>
        handle(() => {
          const blob = this.#contents.get(hash);
          if (blob !== undefined) Object.assign(blob, { revision: ++this.#revision, writtenMs: now() });
          return blob !== undefined;
        }),
      listBlobs: () => handle(() => [...this.#contents.keys()]),
      blobRevision: (hash, writtenBeforeMs) => handle(() => this.#revisionOf(hash, writtenBeforeMs)),
      removeBlob: (hash, revision) =>
        handle(() => {
          if (this.#contents.get(hash)?.revision === revision) this.#contents.delete(hash);
        }),
      storeBlob: (hash, content) =>
        handle(
          () =>
            void this.#contents.set(hash, { content: content.slice(), revision: ++this.#revision, writtenMs: now() }),
        ),
      // Uploads are atomic here, so there are no orphaned parts.
      countNewBytes: async (_hash, content) => content.length,
      abandonUploads: async () => undefined,
      isNearlyFull: async () => false,
      listOrphanedUploads: () => handle(() => []),
      removeOrphanedUploads: () => handle(() => undefined),
      loadBlob: (hash) => handle(() => this.#contents.get(hash)?.content.slice()),
      close: async () => undefined,
    };
  }
}
