/**
 * The on-disk staging area of a state snapshot that is being downloaded, so that the download can resume after a crash.
 * The state is divided into buckets, whose hashes are the leaves of a Merkle tree. A part is a range of buckets.
 */
import { equalBytes } from '../../../protocol/crypto.ts';
import { subtreeRoot } from '../../../protocol/ledger/merkle.ts';
import {
  decodeDelta,
  encodeDelta,
  groupByBucket,
  hashBuckets,
  type StateChunk,
  totalBuckets,
} from '../../../protocol/ledger/state.ts';
import type { Store, StoreValue } from '../../../storage/store.ts';
import type { SyncContext } from './context.ts';

const stagedPrefix = 'ledger.staged.';
/** Maximum size of the values in one staged entry. A store entry holds about a megabyte. */
const stagedBytesMax = 393_216;

/** Matches the key of a part's first entry. It captures the part's key prefix, first bucket and number of buckets. */
const partPattern = /^(ledger\.staged\.\d+\.(\d+)\.(\d+)\.)0$/;

type SnapshotPart = Omit<StateChunk, 'siblings'>;

/** The verified parts of a snapshot on disk, in entries named `ledger.staged.<height>.<first bucket>.<buckets>.<n>`. */
export class StagedSnapshot {
  readonly #store: Store;
  readonly #prefix: string;
  readonly #isStaged = new Array<boolean>(totalBuckets).fill(false);
  /**
   * The hashes of the staged buckets, by index. Buckets from an earlier attempt are added when `computeRoot` reads
   * them.
   */
  readonly #leaves = new Map<number, Uint8Array>();

  constructor({ store }: SyncContext, height: number) {
    this.#store = store;
    this.#prefix = `${stagedPrefix}${height}.`;
    for (const key of store.keys(this.#prefix)) {
      const [, , firstBucket, bucketCount] = partPattern.exec(key) ?? [];
      if (firstBucket !== undefined)
        this.#isStaged.fill(true, Number(firstBucket), Number(firstBucket) + Number(bucketCount));
    }
  }

  get hasOtherSnapshots(): boolean {
    return this.#store.keys(stagedPrefix).some(this.#isFromOtherSnapshot);
  }

  /** Returns the first bucket at or after this one that is not staged, or `totalBuckets` if there is none. */
  nextMissing(bucket: number): number {
    const missingBucket = this.#isStaged.indexOf(false, bucket);
    return missingBucket < 0 ? totalBuckets : missingBucket;
  }

  /** Counts the consecutive missing buckets from this one up to `end`. */
  countMissing(bucket: number, end: number): number {
    const stagedBucket = this.#isStaged.indexOf(true, bucket);
    return Math.min(stagedBucket < 0 ? totalBuckets : stagedBucket, end) - bucket;
  }

  /** Writes a verified part of the snapshot to disk. `leaves` are the hashes of its buckets. */
  stage({ firstBucket, bucketCount, entries }: SnapshotPart, leaves: readonly Uint8Array[]): void {
    const rows: Map<string, Uint8Array | null>[] = [new Map()];
    let bytes = 0;
    for (const [key, value] of entries) {
      bytes += value?.length ?? 0;
      if (bytes > stagedBytesMax) {
        rows.push(new Map());
        bytes = value?.length ?? 0;
      }
      rows.at(-1)?.set(key, value);
    }
    const storeEntries = rows.map((row, n): [string, StoreValue] => [
      `${this.#prefix}${firstBucket}.${bucketCount}.${n}`,
      encodeDelta(row),
    ]);
    this.#store.putAll(Object.fromEntries(storeEntries));
    this.#isStaged.fill(true, firstBucket, firstBucket + bucketCount);
    this.#recordLeaves(firstBucket, leaves);
  }

  get stagedPercent(): number {
    return Math.floor((100 * this.#isStaged.filter(Boolean).length) / totalBuckets);
  }

  /** Computes the state root. Parts from an earlier attempt are hashed again, because the disk may have lost some. */
  computeRoot(): Uint8Array {
    if (this.#leaves.size < totalBuckets)
      for (const chunk of this.chunks()) this.#recordLeaves(chunk.firstBucket, hashBuckets(chunk));
    return subtreeRoot(Array.from({ length: totalBuckets }, (_, i) => this.#leaves.get(i) ?? new Uint8Array()));
  }

  #recordLeaves(firstBucket: number, leaves: readonly Uint8Array[]): void {
    for (const [i, leaf] of leaves.entries()) this.#leaves.set(firstBucket + i, leaf);
  }

  /** Reuses buckets from unfinished downloads of other snapshots, if their hashes match those of this snapshot. */
  reuseOtherSnapshots(leaves: readonly Uint8Array[] | undefined): void {
    if (leaves === undefined) return;
    for (const part of this.#parts(this.#isFromOtherSnapshot)) {
      const entriesByBucket = groupByBucket(part.entries);
      for (const [i, leaf] of hashBuckets(part).entries()) {
        const index = part.firstBucket + i;
        const isBucketUnchanged = equalBytes(leaf, leaves[index] ?? leaf);
        if (isBucketUnchanged && !this.#isStaged[index]) {
          this.stage({ firstBucket: index, bucketCount: 1, entries: entriesByBucket.get(index) ?? new Map() }, [leaf]);
        }
      }
    }
    this.dropOtherSnapshots();
  }

  dropOtherSnapshots(): void {
    for (const key of this.#store.keys(stagedPrefix)) if (this.#isFromOtherSnapshot(key)) this.#store.delete(key);
  }

  /** Deletes the staged parts of all snapshots. */
  clear(): void {
    for (const key of this.#store.keys(stagedPrefix)) this.#store.delete(key);
  }

  /** Yields the staged parts as chunks. They were verified on arrival, so they need no Merkle proof (`siblings`). */
  *chunks(): Generator<StateChunk> {
    for (const part of this.#parts((key) => key.startsWith(this.#prefix))) yield { ...part, siblings: [] };
  }

  readonly #isFromOtherSnapshot = (key: string): boolean => !key.startsWith(this.#prefix);

  /** Reads the parts one at a time, so that memory use does not grow with their number. */
  *#parts(matchesKey: (key: string) => boolean): Generator<SnapshotPart> {
    for (const key of this.#store.keys(stagedPrefix)) {
      const [, name, firstBucket, bucketCount] = partPattern.exec(key) ?? [];
      if (name === undefined || !matchesKey(key)) continue;
      const rows = this.#store.keys(name).map((rowKey) => this.#store.get(rowKey));
      const entries = new Map(rows.flatMap((row) => (row instanceof Uint8Array ? [...decodeDelta(row)] : [])));
      yield { firstBucket: Number(firstBucket), bucketCount: Number(bucketCount), entries };
    }
  }
}
