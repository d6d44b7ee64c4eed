/**
 * The state machine for chains whose payloads are deltas of a key-value state, such as the cluster's own ledger. A
 * small state is held in memory. For a large state, memory holds only the disk locations of the entries, so memory use
 * stays flat and write amplification is low.
 *
 * Keys are grouped into buckets, whose hashes are the leaves of the state's Merkle tree. A large bucket is split into
 * pieces, each of which is one store entry, and a directory lists them. A frozen state is a read-only copy from which
 * snapshots are served.
 */
import {
  decodeDelta,
  groupByBucket,
  KeyValueState,
  type Piece,
  type StateChunk,
  totalBuckets,
} from '../../protocol/ledger/state.ts';
import type { Store, StoreValue } from '../../storage/store.ts';
import type { FrozenState, StateMachine } from './chain.ts';
import { LocalFaultError } from './errors.ts';
import { ByteCache } from './sync/byteCache.ts';

/** A state up to this size is stored as one entry per bucket. */
const smallStateBytesMax = 4_194_304;
/** A bucket up to this size is stored as one entry, whatever the size of the state. */
const smallBucketBytesMax = 16_384;
const cachedBytesMax = 67_108_864;
const indexDigits = 4;

/** Maximum size of a bucket that is stored as one entry. */
const singleEntryBytesMax = 1_000_000;

/**
 * The stored form of a large bucket: the hash of its contents, and for each piece the ID of its entry, its first key
 * and its size. In memory, a piece has no `id` until it is written, and no `bytes` once it is only on disk.
 */
type BucketDirectory = {
  readonly leaf: Uint8Array;
  readonly pieces: readonly { readonly id: number; readonly first: string; readonly length: number }[];
};
const isBucketDirectory = (value: StoreValue | undefined): value is BucketDirectory =>
  typeof value === 'object' && value !== null && 'pieces' in value;

/** The on-disk layout of everything except small buckets. */
interface DiskLayout {
  readonly largeBuckets: ReadonlyMap<number, readonly Piece[]>;
  /** Outdated pieces of large buckets, which are retained because a snapshot still refers to them. */
  readonly retainedPieces: readonly { readonly index: number; readonly piece: Piece }[];
  /** IDs of unused entries, which new pieces overwrite. */
  readonly freeIds: readonly number[];
  readonly nextId: number;
}

export class KeyValueMachine implements StateMachine {
  readonly #store: Store;
  readonly #prefix: string;
  readonly #cache = new ByteCache<Piece, Uint8Array>(cachedBytesMax, ({ length }) => length);
  #state: KeyValueState;
  #diskLayout: DiskLayout;
  /** The layout before the last transaction, which is restored if that transaction fails. */
  #previousDiskLayout: DiskLayout | undefined;
  /** The pieces of the last transaction. Their bytes stay in memory until it is certain to have succeeded. */
  #writtenPieces: readonly Piece[] = [];
  readonly #frozenStates = new Set<KeyValueState>();
  #undoRestore = (): void => {};

  constructor(store: Store, prefix = 'ledger') {
    this.#store = store;
    this.#prefix = prefix;
    this.#state = new KeyValueState(undefined, (piece) => this.#read(piece));
    const ids = store.keys(`${prefix}.piece.`).map((key) => Number(key.slice(`${prefix}.piece.`.length)));
    const freeIds = new Set(ids);
    const largeBuckets = new Map<number, readonly Piece[]>();
    for (const key of store.keys(`${prefix}.state.`)) {
      const bucket = store.get(key);
      if (bucket instanceof Uint8Array) this.#state.change(decodeDelta(bucket));
      // A bucket with a lost piece is treated as empty. The state root then differs from the last block's, so the loss
      // is detected.
      if (!isBucketDirectory(bucket) || !bucket.pieces.every(({ id }) => freeIds.delete(id))) continue;
      const index = Number(key.slice(-indexDigits));
      const pieces = bucket.pieces.map((piece) => ({ ...piece, bytes: undefined }));
      largeBuckets.set(index, pieces);
      this.#state.adopt(index, pieces, bucket.leaf);
    }
    // Loading has marked the buckets as changed, although they need not be written again.
    this.#state.takeChangedBuckets();
    this.#diskLayout = {
      largeBuckets,
      retainedPieces: [],
      freeIds: [...freeIds],
      nextId: ids.reduce((a, b) => Math.max(a, b), 0) + 1,
    };
  }

  /** The 32-byte root hash of the current state. */
  get root(): Uint8Array {
    return this.#state.root;
  }

  /** Returns the value of a key, or undefined if there is none. */
  get(key: string): Uint8Array | undefined {
    return this.#state.get(key);
  }

  /** Returns the keys that start with `prefix`, in ascending order. */
  keys(prefix?: string): readonly string[] {
    return this.#state.keys(prefix);
  }

  /**
   * Returns the root that applying a payload would produce.
   * @throws WireError if the payload is not a delta
   */
  rootAfter(payload: Uint8Array): Uint8Array {
    const state = new KeyValueState(this.#state);
    state.change(decodeDelta(payload));
    return state.root;
  }

  /** Applies a payload, which must be an encoded delta, and returns a function that undoes it. */
  apply(payload: Uint8Array): () => void {
    this.#releaseWrittenPieces();
    this.#undoRestore = () => {};
    const undo = this.#state.change(decodeDelta(payload));
    return () => {
      this.#diskLayout = this.#previousDiskLayout ?? this.#diskLayout;
      for (const piece of this.#writtenPieces) piece.id = undefined;
      this.#writtenPieces = [];
      undo();
    };
  }

  /** Returns the store entries that changed since the last call, to be committed with their blocks. */
  takeChanges(): Readonly<Record<string, StoreValue>> {
    this.#releaseWrittenPieces();
    this.#previousDiskLayout = this.#diskLayout;
    const entries: Record<string, StoreValue> = {};
    const largeBuckets = new Map(this.#diskLayout.largeBuckets);
    const retainedPieces = [...this.#diskLayout.retainedPieces];
    const newPieces: Piece[] = [];
    for (const index of this.#state.takeChangedBuckets()) {
      const pieces = this.#state.piecesOf(index);
      const previousPieces = largeBuckets.get(index);
      for (const piece of previousPieces ?? []) if (!pieces.includes(piece)) retainedPieces.push({ index, piece });
      if (previousPieces === undefined && this.#fitsInOneEntry(pieces)) {
        entries[this.#bucketKey(index)] = this.#state.encoded(index);
        continue;
      }
      newPieces.push(...pieces.filter(({ id }) => id === undefined));
      largeBuckets.set(index, pieces);
    }
    this.#diskLayout = { ...this.#diskLayout, largeBuckets, ...this.#collectGarbage(retainedPieces) };
    Object.assign(entries, this.#allocate(newPieces));
    for (const index of largeBuckets.keys()) {
      if (largeBuckets.get(index) !== this.#previousDiskLayout.largeBuckets.get(index))
        entries[this.#bucketKey(index)] = this.#buildDirectory(index);
    }
    this.#writtenPieces = newPieces;
    return entries;
  }

  /** Captures the current state for a snapshot. Later blocks do not change the capture. */
  freeze(): FrozenState {
    const frozenState = new KeyValueState(this.#state);
    this.#frozenStates.add(frozenState);
    return {
      chunk: (firstBucket, bytesMax, bucketsMax) => frozenState.chunk(firstBucket, bytesMax, bucketsMax),
      leaves: () => frozenState.leaves,
      release: () => void this.#frozenStates.delete(frozenState),
    };
  }

  /** Restores chunk by chunk. Large buckets are written to disk immediately, before anything refers to them. */
  restore(chunks: Iterable<StateChunk>): void {
    this.#releaseWrittenPieces();
    const previousState = this.#state;
    const diskLayout = this.#diskLayout;
    this.#undoRestore = () => {
      this.#state = previousState;
      this.#diskLayout = diskLayout;
      this.#previousDiskLayout = undefined;
      this.#writtenPieces = [];
    };
    const state = new KeyValueState(undefined, (piece) => this.#read(piece));
    // Mark every previously used bucket as changed, so that its entries on disk are replaced even if it is now empty.
    for (let i = 0; i < totalBuckets; i++)
      if (previousState.piecesOf(i).length > 0) state.adopt(i, [], state.leafOf(i));
    this.#state = state;
    try {
      for (const { entries } of chunks) {
        state.change(entries);
        if (state.bytes <= smallStateBytesMax) continue;
        const largeBuckets = [...groupByBucket(entries).keys()]
          .map((i) => state.piecesOf(i))
          .filter((pieces) => !this.#fitsInOneEntry(pieces));
        this.#writtenPieces = largeBuckets.flat().filter(({ id }) => id === undefined);
        this.#store.putAll(this.#allocate(this.#writtenPieces));
        this.#releaseWrittenPieces();
      }
    } catch (error) {
      this.undoRestore();
      throw error;
    }
  }

  /** Reverts the last `restore`, because the restored state could not be stored. */
  undoRestore(): void {
    this.#undoRestore();
    this.#undoRestore = () => {};
  }

  #fitsInOneEntry(pieces: readonly Piece[]): boolean {
    const bytes = pieces.reduce((sum, { length }) => sum + length, 0);
    const isInMemory = pieces.every(({ id }) => id === undefined);
    return (
      isInMemory &&
      (bytes <= smallBucketBytesMax || (this.#state.bytes <= smallStateBytesMax && bytes <= singleEntryBytesMax))
    );
  }

  /** Frees the in-memory copies of the bucket pieces that the last transaction wrote to disk. */
  #releaseWrittenPieces(): void {
    this.#previousDiskLayout = undefined;
    for (const piece of this.#writtenPieces) {
      if (piece.bytes !== undefined) this.#cache.set(piece, piece.bytes);
      piece.bytes = undefined;
    }
    this.#writtenPieces = [];
  }

  /** Assigns entry IDs to new pieces, and returns the entries to store. */
  #allocate(pieces: readonly Piece[]): Readonly<Record<string, StoreValue>> {
    const freeIds = [...this.#diskLayout.freeIds];
    let { nextId } = this.#diskLayout;
    const entries: Record<string, StoreValue> = {};
    for (const piece of pieces) {
      piece.id = freeIds.pop() ?? nextId++;
      entries[this.#pieceKey(piece)] = piece.bytes ?? new Uint8Array();
    }
    this.#diskLayout = { ...this.#diskLayout, freeIds, nextId };
    return entries;
  }

  /** Splits old pieces into those that a snapshot still needs and those whose entries can be reused. */
  #collectGarbage(oldPieces: DiskLayout['retainedPieces']): Pick<DiskLayout, 'retainedPieces' | 'freeIds'> {
    const retainedPieces: DiskLayout['retainedPieces'][number][] = [];
    const freeIds = [...this.#diskLayout.freeIds];
    for (const { index, piece } of oldPieces) {
      const isUsedBySnapshot = [...this.#frozenStates].some((frozenState) =>
        frozenState.piecesOf(index).includes(piece),
      );
      if (isUsedBySnapshot) retainedPieces.push({ index, piece });
      else if (piece.id !== undefined) freeIds.push(piece.id);
    }
    return { retainedPieces, freeIds };
  }

  #buildDirectory(index: number): BucketDirectory {
    const pieces = this.#state.piecesOf(index).map(({ id = 0, first, length }) => ({ id, first, length }));
    return { leaf: this.#state.leafOf(index), pieces };
  }

  #read(piece: Piece): Uint8Array {
    const cachedBytes = this.#cache.get(piece);
    if (cachedBytes !== undefined) return cachedBytes;
    const bytes = this.#store.get(this.#pieceKey(piece));
    if (!(bytes instanceof Uint8Array))
      throw new LocalFaultError(`part of the state is missing from local storage (${piece.first})`);
    this.#cache.set(piece, bytes);
    return bytes;
  }

  #bucketKey(index: number): string {
    return `${this.#prefix}.state.${String(index).padStart(indexDigits, '0')}`;
  }

  #pieceKey({ id }: Piece): string {
    return `${this.#prefix}.piece.${id}`;
  }
}
