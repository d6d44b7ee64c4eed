/**
 * The ledger state: a key-value store whose entries are hashed by key into 1,024 buckets. The buckets are the leaves of
 * a Merkle tree, so each snapshot chunk can be verified independently. Each block applies a delta to the state.
 *
 * Each bucket is stored in pieces, which are sorted runs of entries, so that a change rewrites only one piece. A chunk
 * is a range of buckets that is transferred with its Merkle proof, in several parts if it is too large for one message.
 */
import { concatBytes, fromUtf8, u32Bytes, utf8 } from '../bytes.ts';
import { equalBytes, sha256 } from '../crypto.ts';
import { WireError, WireReader } from '../tlv.ts';
import { leafHash, MerkleTree, subtreeRoot, verifyInclusionProof } from './merkle.ts';

// ── Entries ─────────────────────────────────────────────────────────────────

export const totalBuckets = 1_024;
const keyPattern = /^[\x21-\x7e]{1,200}$/;
/** The length value that marks a deleted entry. */
const deletedMarker = 0xffff_ffff;
/** Per-entry overhead: the length fields of the key and the value. */
const entryOverheadBytes = 5;

/** New values by key. A null value deletes the entry. */
export type StateDelta = ReadonlyMap<string, Uint8Array | null>;

/** A snapshot chunk: a subtree of buckets with its inclusion proof. */
export interface StateChunk {
  /** Index of the chunk's first bucket. */
  readonly firstBucket: number;
  /** Number of buckets, which is a power of two. */
  readonly bucketCount: number;
  /** The Merkle proof that links these buckets to the state root. */
  readonly siblings: readonly Uint8Array[];
  /** All entries of these buckets. */
  readonly entries: StateDelta;
}

/** Returns a key's bucket, which is given by the first ten bits of its hash. */
const bucketIndex = (key: string): number => {
  const hash = sha256(utf8(key));
  return ((hash[0] ?? 0) << 2) | ((hash[1] ?? 0) >> 6);
};

// ── Encoding ──

const encodeEntry = ([key, value]: readonly [string, Uint8Array | null]): readonly Uint8Array[] => {
  const name = utf8(key);
  return [Uint8Array.of(name.length), name, u32Bytes(value?.length ?? deletedMarker), value ?? new Uint8Array()];
};

const checkKey = (key: string): void => {
  if (!keyPattern.test(key))
    throw new WireError('WIRE_FIELD', 'key', 0, 'expected 1 to 200 printable ASCII characters');
};

const compareByKey = ([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number => (a < b ? -1 : 1);

/** Encodes entries in key order, each as `n u8, key n, length u32, value length`. Length 2³² − 1 marks a deletion. */
export const encodeDelta = (delta: StateDelta): Uint8Array => {
  for (const key of delta.keys()) checkKey(key);
  return concatBytes(...[...delta].sort(compareByKey).flatMap(encodeEntry));
};

const readEntries = (reader: WireReader, end: number): StateDelta => {
  const entries = new Map<string, Uint8Array | null>();
  let previousKey = '';
  while (reader.offset < end) {
    const { offset } = reader;
    const key = fromUtf8(reader.bytes(reader.u8('key'), 'key'), 'key');
    if (!keyPattern.test(key) || key <= previousKey)
      throw new WireError('WIRE_FIELD', 'key', offset, 'invalid key, or keys not in ascending order');
    const length = reader.u32('value');
    entries.set(key, length === deletedMarker ? null : reader.bytes(length, 'value').slice());
    previousKey = key;
  }
  return entries;
};

/** @throws WireError */
export const decodeDelta = (bytes: Uint8Array): StateDelta => readEntries(new WireReader(bytes), bytes.length);

const emptyLeaf = leafHash(new Uint8Array());

/** Encodes `first_bucket u16, bucket_count u16, n u8, sibling 32 × n`, followed by the entries. */
export const encodeChunk = ({ firstBucket, bucketCount, siblings, entries }: StateChunk): Uint8Array =>
  concatBytes(
    Uint8Array.of(firstBucket >> 8, firstBucket & 0xff, bucketCount >> 8, bucketCount & 0xff, siblings.length),
    ...siblings,
    encodeDelta(entries),
  );

/** @throws WireError */
export const decodeChunk = (bytes: Uint8Array): StateChunk => {
  const reader = new WireReader(bytes);
  const firstBucket = reader.u16('first_bucket');
  const bucketCount = reader.u16('bucket_count');
  const siblings = Array.from({ length: reader.u8('siblings') }, () => reader.bytes(32, 'siblings').slice());
  return { firstBucket, bucketCount, siblings, entries: readEntries(reader, bytes.length) };
};

/** Maximum size of a chunk that is sent in one message. */
export const chunkBytesMax = 786_432;
const partBytesMax = 655_360;
/**
 * The first byte of a partial chunk. A complete chunk starts with a bucket number, whose first byte is never this high.
 */
const partialChunkMarker = 0xff;

/** Encodes part of an oversized chunk: `0xffff, chunk length u32`, followed by the bytes from `offset`. */
export const encodePart = (chunk: Uint8Array, offset: number): Uint8Array =>
  concatBytes(
    Uint8Array.of(partialChunkMarker, partialChunkMarker),
    u32Bytes(chunk.length),
    chunk.subarray(offset, offset + partBytesMax),
  );

/**
 * Decodes a partial chunk, or returns undefined for a complete chunk.
 * @throws WireError
 */
export const decodePartialChunk = (
  bytes: Uint8Array,
): { readonly length: number; readonly part: Uint8Array } | undefined => {
  if (bytes[0] !== partialChunkMarker || bytes[1] !== partialChunkMarker) return undefined;
  const reader = new WireReader(bytes);
  reader.u16('mark');
  const length = reader.u32('length');
  return { length, part: bytes.subarray(reader.offset) };
};

// ── Verifying chunks ──

/** Computes the hashes of a chunk's buckets. */
export const hashBuckets = ({ firstBucket, bucketCount, entries }: Omit<StateChunk, 'siblings'>) => {
  const entriesByBucket = groupByBucket(entries);
  return Array.from({ length: bucketCount }, (_, i) => {
    const bucket = entriesByBucket.get(firstBucket + i);
    return bucket === undefined ? emptyLeaf : leafHash(encodeDelta(bucket));
  });
};

export const groupByBucket = (entries: StateDelta): ReadonlyMap<number, StateDelta> => {
  const entriesByBucket = new Map<number, Map<string, Uint8Array | null>>();
  for (const [key, value] of entries) {
    const index = bucketIndex(key);
    const bucket = entriesByBucket.get(index);
    if (bucket === undefined) entriesByBucket.set(index, new Map([[key, value]]));
    else bucket.set(key, value);
  }
  return entriesByBucket;
};

/**
 * Verifies a chunk against a state root. Nothing else is needed, so chunks can come from untrusted peers.
 * @returns the hashes of its buckets, or undefined if it is invalid
 */
export const verifyChunk = (root: Uint8Array, chunk: StateChunk): readonly Uint8Array[] | undefined => {
  const { firstBucket, bucketCount, siblings, entries } = chunk;
  const isSubtree = bucketCount * 2 ** siblings.length === totalBuckets && firstBucket % bucketCount === 0;
  if (!isSubtree || firstBucket >= totalBuckets || [...entries.values()].includes(null)) return undefined;
  const isInChunk = (index: number): boolean => index >= firstBucket && index < firstBucket + bucketCount;
  if (![...groupByBucket(entries).keys()].every(isInChunk)) return undefined;
  const leaves = hashBuckets(chunk);
  const proof = { subtree: subtreeRoot(leaves), index: firstBucket / bucketCount, siblings };
  return verifyInclusionProof(root, proof) ? leaves : undefined;
};

export const isChunkValid = (root: Uint8Array, chunk: StateChunk): boolean => verifyChunk(root, chunk) !== undefined;

/** Returns the hashes of all buckets if they match the root, or undefined if they do not. */
export const readLeaves = (root: Uint8Array, bytes: Uint8Array): readonly Uint8Array[] | undefined => {
  if (bytes.length !== totalBuckets * root.length) return undefined;
  const leaves = Array.from({ length: totalBuckets }, (_, i) => bytes.slice(i * root.length, (i + 1) * root.length));
  return equalBytes(subtreeRoot(leaves), root) ? leaves : undefined;
};

// ── The state ─────────────────────────────────────────────────────────────────

/** An immutable run of adjacent entries in a bucket, encoded as a delta. */
export interface Piece {
  /** The lowest key in the piece. */
  readonly first: string;
  /** The size of the encoded entries, in bytes. */
  readonly length: number;
  /** The encoded entries, or undefined if they have not been loaded from disk. */
  bytes: Uint8Array | undefined;
  /** The piece's ID on disk, if it is stored as its own record. */
  id: number | undefined;
}

/**
 * Maximum size of a piece (a sorted run of entries), which limits write amplification. Only a piece with a single entry
 * can be larger.
 */
const pieceBytesMax = 16_384;

/** Returns the end offset of the encoded entry that starts at `start`. */
const entryEnd = (bytes: Uint8Array, start: number): number => {
  const offset = start + 1 + (bytes[start] ?? 0);
  const lowBytes = ((bytes[offset + 1] ?? 0) << 16) | ((bytes[offset + 2] ?? 0) << 8) | (bytes[offset + 3] ?? 0);
  return offset + 4 + (bytes[offset] ?? 0) * 0x100_0000 + lowBytes;
};

const keyAt = (bytes: Uint8Array, start: number): string =>
  String.fromCharCode(...bytes.subarray(start + 1, start + 1 + (bytes[start] ?? 0)));

/**
 * Finds the entry for a key, searching from `start`. If there is none, returns an empty range at the insertion point.
 */
const findEntry = (bytes: Uint8Array, key: string, start = 0): { readonly start: number; readonly end: number } => {
  let offset = start;
  while (offset < bytes.length) {
    const entryKey = keyAt(bytes, offset);
    if (entryKey >= key) return { start: offset, end: entryKey === key ? entryEnd(bytes, offset) : offset };
    offset = entryEnd(bytes, offset);
  }
  return { start: offset, end: offset };
};

type StateEntry = readonly [key: string, value: Uint8Array | null];

/** Applies changes, which must be sorted by key, to encoded entries. */
const applyChanges = (bytes: Uint8Array, changes: readonly StateEntry[]): Uint8Array => {
  const parts: Uint8Array[] = [];
  let offset = 0;
  for (const change of changes) {
    const { start, end } = findEntry(bytes, change[0], offset);
    parts.push(bytes.subarray(offset, start), ...(change[1] === null ? [] : encodeEntry(change)));
    offset = end;
  }
  return concatBytes(...parts, bytes.subarray(offset));
};

const splitIntoPieces = (bytes: Uint8Array): readonly Piece[] => {
  const pieces: Piece[] = [];
  for (let start = 0; start < bytes.length; ) {
    let end = entryEnd(bytes, start);
    while (end < bytes.length && entryEnd(bytes, end) - start <= pieceBytesMax) end = entryEnd(bytes, end);
    const part = start === 0 && end === bytes.length ? bytes : bytes.slice(start, end);
    pieces.push({ first: keyAt(bytes, start), length: part.length, bytes: part, id: undefined });
    start = end;
  }
  return pieces;
};

interface Bucket {
  readonly index: number;
  readonly pieces: readonly Piece[];
  readonly leaf: Uint8Array;
}

export type LoadPiece = (piece: Piece) => Uint8Array;

const throwUnavailable: LoadPiece = ({ first }) => {
  throw new RangeError(`the entries starting at key ${first} are no longer available`);
};

export class KeyValueState {
  readonly #buckets: (readonly Piece[])[];
  readonly #tree: MerkleTree;
  readonly #loadPiece: LoadPiece;
  #changedBuckets = new Set<number>();
  #bytes = 0;

  /** @param source a state to copy; copying is cheap because the pieces are shared */
  constructor(source?: KeyValueState, load: LoadPiece = throwUnavailable) {
    this.#buckets = source === undefined ? new Array<readonly Piece[]>(totalBuckets).fill([]) : [...source.#buckets];
    this.#tree = new MerkleTree(totalBuckets, emptyLeaf, source === undefined ? undefined : source.#tree);
    this.#loadPiece = source === undefined ? load : source.#loadPiece;
    this.#bytes = source === undefined ? 0 : source.#bytes;
  }

  /** The 32-byte Merkle root of the state. */
  get root(): Uint8Array {
    return this.#tree.root;
  }

  /** The total size of the encoded entries. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The concatenated hashes of all buckets. */
  get leaves(): Uint8Array {
    return concatBytes(...Array.from({ length: totalBuckets }, (_, i) => this.#tree.leaf(i)));
  }

  /** Returns the value of a key, or undefined if there is none. */
  get(key: string): Uint8Array | undefined {
    const piece = this.#buckets[bucketIndex(key)]?.findLast(({ first }) => first <= key);
    if (piece === undefined) return undefined;
    const bytes = this.#readPiece(piece);
    const { start, end } = findEntry(bytes, key);
    return start === end ? undefined : bytes.subarray(start + key.length + entryOverheadBytes, end);
  }

  /** Returns the keys that start with `prefix`, in ascending order. */
  keys(prefix = ''): readonly string[] {
    const keys: string[] = [];
    for (const piece of this.#buckets.flat()) {
      const bytes = this.#readPiece(piece);
      for (let offset = 0; offset < bytes.length; offset = entryEnd(bytes, offset)) keys.push(keyAt(bytes, offset));
    }
    return keys.filter((key) => key.startsWith(prefix)).sort();
  }

  /** Applies a delta and returns the delta that undoes it. */
  apply(delta: StateDelta): StateDelta {
    const undo = new Map([...delta.keys()].map((key) => [key, this.get(key)?.slice() ?? null]));
    this.change(delta);
    return undo;
  }

  /**
   * Applies a delta and returns a function that reverts it.
   * @throws WireError, in which case the state is unchanged
   */
  change(delta: StateDelta): () => void {
    for (const key of delta.keys()) checkKey(key);
    const newBuckets = [...groupByBucket(delta)].map(([index, changes]) => {
      const pieces = this.#applyChanges(this.piecesOf(index), [...changes].sort(compareByKey));
      return { index, pieces, leaf: leafHash(...pieces.map((piece) => this.#readPiece(piece))) };
    });
    const oldBuckets = newBuckets.map(({ index }) => ({
      index,
      pieces: this.piecesOf(index),
      leaf: this.#tree.leaf(index),
    }));
    this.#replaceBuckets(newBuckets);
    return () => this.#replaceBuckets(oldBuckets);
  }

  /** Sets a bucket whose hash is already known, without reading its pieces. */
  adopt(index: number, pieces: readonly Piece[], leaf: Uint8Array): void {
    this.#replaceBuckets([{ index, pieces, leaf }]);
  }

  /** Returns the pieces of a bucket, in key order. */
  piecesOf(index: number): readonly Piece[] {
    return this.#buckets[index] ?? [];
  }

  /** Returns the buckets that changed since the last call. */
  takeChangedBuckets(): readonly number[] {
    const changed = [...this.#changedBuckets];
    this.#changedBuckets = new Set();
    return changed;
  }

  /** Returns the encoded buckets that changed since the last call. */
  takeChanged(): ReadonlyMap<number, Uint8Array> {
    return new Map(this.takeChangedBuckets().map((index) => [index, this.encoded(index)]));
  }

  /** Encodes a bucket's entries as a delta. */
  encoded(index: number): Uint8Array {
    return concatBytes(...this.piecesOf(index).map((piece) => this.#readPiece(piece)));
  }

  /** Returns the hash of a bucket. */
  leafOf(index: number): Uint8Array {
    return this.#tree.leaf(index);
  }

  /** Returns the largest subtree within these limits that starts at `firstBucket`. It contains at least one bucket. */
  chunk(firstBucket: number, bytesMax: number, bucketsMax = totalBuckets): StateChunk {
    let bucketCount = 1;
    let bytes = this.#bucketBytes(firstBucket, 1);
    while (firstBucket % (2 * bucketCount) === 0 && 2 * bucketCount <= bucketsMax) {
      bytes += this.#bucketBytes(firstBucket + bucketCount, bucketCount);
      if (bytes > bytesMax) break;
      bucketCount *= 2;
    }
    const entries = new Map<string, Uint8Array | null>();
    for (let i = firstBucket; i < firstBucket + bucketCount; i++) {
      for (const [key, value] of decodeDelta(this.encoded(i))) entries.set(key, value);
    }
    return { firstBucket, bucketCount, siblings: this.#tree.proof(firstBucket, bucketCount), entries };
  }

  #readPiece(piece: Piece): Uint8Array {
    return piece.bytes ?? this.#loadPiece(piece);
  }

  #applyChanges(pieces: readonly Piece[], changes: readonly StateEntry[]): readonly Piece[] {
    if (pieces.length === 0) return splitIntoPieces(applyChanges(new Uint8Array(), changes));
    return changes.reduce((result, change) => this.#applyChange(result, change), pieces);
  }

  #applyChange(pieces: readonly Piece[], change: StateEntry): readonly Piece[] {
    const [key] = change;
    const precedingIndex = pieces.findLastIndex(({ first }) => first <= key);
    // An oversized piece holds a single entry, so other keys go into a neighbouring piece.
    const canHoldKey = ({ first, length }: Piece): boolean => length <= pieceBytesMax || first === key;
    const pieceIndex =
      [precedingIndex, precedingIndex + 1].find((i) => pieces[i] !== undefined && canHoldKey(pieces[i])) ?? -1;
    const piece = pieces[pieceIndex];
    if (piece === undefined)
      return pieces.toSpliced(precedingIndex + 1, 0, ...splitIntoPieces(applyChanges(new Uint8Array(), [change])));
    return pieces.toSpliced(pieceIndex, 1, ...splitIntoPieces(applyChanges(this.#readPiece(piece), [change])));
  }

  #replaceBuckets(changes: readonly Bucket[]): void {
    for (const { index, pieces } of changes) {
      this.#bytes += totalLength(pieces) - totalLength(this.piecesOf(index));
      this.#buckets[index] = pieces;
      this.#changedBuckets.add(index);
    }
    this.#tree.setAll(new Map(changes.map(({ index, leaf }) => [index, leaf])));
  }

  #bucketBytes(first: number, count: number): number {
    return this.#buckets.slice(first, first + count).reduce((sum, pieces) => sum + totalLength(pieces), 0);
  }
}

const totalLength = (pieces: readonly Piece[]): number => pieces.reduce((sum, { length }) => sum + length, 0);
