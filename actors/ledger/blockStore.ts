/**
 * Stores the blocks of a chain in a node's store. A range of hundreds of blocks is written in one transaction, together
 * with the resulting state and the new chain tip. `blockEntries.ts` manages their layout.
 *
 * Stored format: the entries `ledger.…` of a store, and the file `<store>-bulk` next to it, hold the blocks,
 * proofs and state as described in docs/wire.md. For a chain with a `format`, `payload_root` is the chain's own block
 * hash. An entry `ledger.blocks.<height>` is `{headers, payloads}`, or `{at, headerBytes, payloadBytes, crc}` for a
 * large range in the bulk file. `ledger.state.<bucket>` holds the entries of the state. If the state exceeds 4 MiB in
 * total, it is `{leaf, pieces}` and refers to entries `ledger.piece.<n>`. `ledger.peers` holds bans and removals.
 * Stores written by version 0.1 have none of these entries.
 */
import { concatBytes } from '../../protocol/bytes.ts';
import {
  type Block,
  type BlockHeader,
  type BlockLink,
  blockHash,
  blockHeaderBytes,
  encodeHeader,
  HeaderBatch,
  headerAt,
} from '../../protocol/ledger/block.ts';
import { decodeProven, encodeProven, type ProvenHeader } from '../../protocol/ledger/certificate.ts';
import { headersMax, replyBytesMax } from '../../protocol/ledger/verbs.ts';
import type { Store, StoreValue } from '../../storage/store.ts';
import { BlockEntries } from './blockEntries.ts';
import type { BlockRange, ChainTip } from './chain.ts';
import { MissingBlockError } from './errors.ts';
import type { BlockSegment } from './sync/segment.ts';

/** Data that is stored in the same transaction as new blocks. */
export interface AppendOptions {
  /** The last of the new blocks, with its proof if there is one. */
  readonly end?: ChainTip | undefined;
  readonly entries?: Readonly<Record<string, StoreValue>>;
}

export class BlockStore {
  readonly #store: Store;
  readonly #prefix: string;
  readonly #origin: BlockLink;
  readonly #entries: BlockEntries;
  /** The lowest height that should be stored. */
  #lowestExpectedHeight: number;
  #lastHeader: BlockHeader | undefined;
  #provenHeader: ProvenHeader | undefined;

  /** @param origin the hash that precedes the first block (`originOf`) */
  constructor(store: Store, origin: Uint8Array, prefix = 'ledger') {
    this.#store = store;
    this.#prefix = prefix;
    this.#origin = { height: 0, view: 0, set: 0, hash: origin };
    this.#lowestExpectedHeight = Number(store.get(`${prefix}.first`) ?? 1);
    this.#entries = new BlockEntries(store, prefix, this.#lowestExpectedHeight);
    const lastHeader = store.get(`${prefix}.last`);
    if (lastHeader instanceof Uint8Array) this.#lastHeader = headerAt(lastHeader);
    // A non-empty chain always needs an integrity check. If no block entries were found, all of its blocks were lost.
    if (this.height >= this.#lowestExpectedHeight) this.#entries.isIntegrityChecked = false;
    const provenHeader = store.get(`${prefix}.proven`);
    if (provenHeader instanceof Uint8Array) this.#provenHeader = decodeProven(provenHeader);
  }

  get height(): number {
    return this.#lastHeader?.height ?? 0;
  }

  get last(): BlockHeader | undefined {
    return this.#lastHeader;
  }

  /** The height, view and hash of the last block, which the next block must refer to as its parent. */
  get link(): BlockLink {
    const lastHeader = this.#lastHeader;
    return lastHeader === undefined
      ? this.#origin
      : { height: lastHeader.height, view: lastHeader.view, set: lastHeader.set, hash: blockHash(lastHeader) };
  }

  /** The highest block that has a proof. Higher blocks were verified as ancestors of a final block. */
  get proven(): ProvenHeader | undefined {
    return this.#provenHeader;
  }

  /** The lowest height that should be stored. The block itself may have been lost. */
  get begin(): number {
    return this.#lowestExpectedHeight;
  }

  /** The lowest height whose block is stored. After a start from a snapshot, there are no earlier blocks. */
  get first(): number {
    return this.#entries.first ?? this.height + 1;
  }

  // ── Writing ───────────────────────────────────────────────────────────────

  /**
   * Appends one or more verified blocks that follow the last one.
   * @throws StoreError, in which case nothing has changed
   */
  append(segments: readonly BlockSegment[], { end, entries = {} }: AppendOptions = {}): void {
    const lastHeader = segments.at(-1)?.headers.slice(-blockHeaderBytes) ?? new Uint8Array();
    const newEntries = this.#entries.prepare(this.height + 1, segments);
    this.#store.putAll({ ...entries, ...newEntries.values, ...this.#chainTipValues(lastHeader, end) });
    this.#entries.commit(newEntries);
    this.#lastHeader = headerAt(lastHeader);
    this.#provenHeader = toProvenHeader(end) ?? this.#provenHeader;
  }

  /** Returns the store entries for the last header and, if `end` has one, its proof. */
  #chainTipValues(lastHeader: Uint8Array, end: ChainTip | undefined): Readonly<Record<string, StoreValue>> {
    const provenHeader = toProvenHeader(end);
    return {
      [`${this.#prefix}.last`]: lastHeader,
      ...(provenHeader === undefined ? {} : { [`${this.#prefix}.proven`]: encodeProven(provenHeader) }),
    };
  }

  /** Stores the finality proof of a block that is already stored. */
  prove(provenHeader: ProvenHeader): void {
    this.#store.put(`${this.#prefix}.proven`, encodeProven(provenHeader));
    this.#provenHeader = provenHeader;
  }

  /** Restarts the chain after a snapshot or a trusted block, and drops all earlier blocks. */
  restart(tip: ChainTip, entries: Readonly<Record<string, StoreValue>> = {}): void {
    const { header } = tip;
    this.#store.putAll({
      ...entries,
      ...this.#chainTipValues(encodeHeader(header), tip),
      [`${this.#prefix}.first`]: header.height + 1,
      [`${this.#prefix}.bulk`]: 0,
    });
    this.#lowestExpectedHeight = header.height + 1;
    this.#lastHeader = header;
    this.#provenHeader = toProvenHeader(tip);
    this.#entries.clear();
  }

  /** Advances to a block that is known to be final. The skipped blocks count as lost until they are repaired. */
  skipTo(header: BlockHeader): void {
    this.#store.put(`${this.#prefix}.last`, encodeHeader(header));
    this.#lastHeader = header;
    this.#entries.isIntegrityChecked = false;
  }

  // ── Reading ───────────────────────────────────────────────────────────────

  /**
   * Returns up to `countMax` concatenated headers from `from` to at most `to`.
   * @throws MissingBlockError
   */
  headers(from: number, to: number, countMax: number): Uint8Array {
    const parts: Uint8Array[] = [];
    const end = Math.min(to, from + countMax - 1, this.height);
    for (let height = from; height <= end; ) {
      const { start, headers } = this.#entries.findHeaders(height) ?? throwMissingBlock(height);
      const lastHeightInEntry = Math.min(end, start + headers.length / blockHeaderBytes - 1);
      parts.push(
        headers.subarray((height - start) * blockHeaderBytes, (lastHeightInEntry - start + 1) * blockHeaderBytes),
      );
      height = lastHeightInEntry + 1;
    }
    return concatParts(parts);
  }

  /**
   * Returns concatenated payloads from `from` to at most `to`: as many as fit in `bytesMax`, but at least one.
   * @throws MissingBlockError
   */
  payloads(from: number, to: number, bytesMax: number): Uint8Array {
    const parts: Uint8Array[] = [];
    let remainingBytes = bytesMax;
    for (let height = from; height <= Math.min(to, this.height) && remainingBytes >= 0; ) {
      const { start, segment } = this.#entries.find(height) ?? throwMissingBlock(height);
      const batch = new HeaderBatch(segment.headers);
      let startOffset = 0;
      for (let i = 0; i < height - start; i++) startOffset += batch.payloadBytes(i);
      let end = startOffset;
      for (; height <= to && height < start + batch.count; height++) {
        remainingBytes -= batch.payloadBytes(height - start);
        if (remainingBytes < 0 && height > from) break;
        end += batch.payloadBytes(height - start);
      }
      parts.push(segment.payloads.subarray(startOffset, end));
    }
    return concatParts(parts);
  }

  /**
   * Returns blocks from `from` to at most `to`: as many as fit in a reply, but at least one.
   * @throws MissingBlockError
   */
  read(from: number, to: number): readonly Block[] {
    const batch = new HeaderBatch(this.headers(from, to, headersMax));
    const payloads = this.payloads(from, from + batch.count - 1, replyBytesMax);
    const blocks: Block[] = [];
    for (let offset = 0; blocks.length < batch.count; ) {
      const end = offset + batch.payloadBytes(blocks.length);
      if (end > payloads.length) break;
      blocks.push({ header: headerAt(batch.bytes, blocks.length), payload: payloads.subarray(offset, end) });
      offset = end;
    }
    return blocks;
  }

  /** Returns a header, or undefined if the block is not stored or its entry is corrupt. */
  headerAt(height: number): BlockHeader | undefined {
    if (height < this.first || height > this.height) return undefined;
    if (height === this.height) return this.#lastHeader;
    const entry = this.#entries.findHeaders(height);
    return entry && headerAt(entry.headers, height - entry.start);
  }

  /** Like `headerAt`, but includes a chain tip that came from a snapshot or a trusted block, and is not stored. */
  knownHeaderAt(height: number): BlockHeader | undefined {
    return height === this.height ? this.#lastHeader : this.headerAt(height);
  }

  // ── Lost blocks ──

  /** Whether all stored blocks have been read since startup, and none has been found missing. */
  get isChecked(): boolean {
    return this.#entries.isIntegrityChecked;
  }

  /** Records that the integrity check has passed. Call it after repairing the ranges that `findLost` reported. */
  noteChecked(): void {
    this.#entries.isIntegrityChecked = true;
  }

  /** Returns the highest header in the stored blocks and the last proof, for replacing a lost chain tip. */
  findHighestHeader(): BlockHeader | undefined {
    const headers = this.#entries.readLast()?.headers;
    const storedHeader = headers && headerAt(headers.subarray(-blockHeaderBytes));
    const provenHeader = this.#provenHeader?.header;
    return (storedHeader?.height ?? 0) > (provenHeader?.height ?? 0) ? storedHeader : provenHeader;
  }

  /** Checks whether a block should be stored but is missing. */
  isLost(height: number): boolean {
    return (
      height >= this.#lowestExpectedHeight && height <= this.height && this.#entries.findHeaders(height) === undefined
    );
  }

  /** Scans all entries from the highest down. Yields each lost range, and undefined for each intact entry. */
  findLost(): Generator<BlockRange | undefined> {
    return this.#entries.findLost({ from: this.#lowestExpectedHeight, to: this.height });
  }

  /** Stores blocks that had been lost, starting at a height. */
  repair(from: number, segment: BlockSegment): void {
    const repairedEntries = this.#entries.prepare(from, [segment]);
    this.#store.putAll(repairedEntries.values);
    this.#entries.commit(repairedEntries);
  }

  /** Prunes the history up to this height, because no peer has those blocks any more. */
  forgetUpTo(height: number): void {
    this.#store.put(`${this.#prefix}.first`, height + 1);
    this.#lowestExpectedHeight = height + 1;
    this.#entries.pruneUpTo(height);
  }
}

const toProvenHeader = ({ header, proof }: Partial<ChainTip> = {}): ProvenHeader | undefined =>
  header === undefined || proof === undefined ? undefined : { header, proof };

const throwMissingBlock = (height: number): never => {
  throw new MissingBlockError(height);
};

/** Concatenates the parts, and avoids a copy if there is only one. */
const concatParts = (parts: readonly Uint8Array[]): Uint8Array =>
  parts.length === 1 && parts[0] !== undefined ? parts[0] : concatBytes(...parts);
