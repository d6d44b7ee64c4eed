/**
 * Blocks in a fixed binary layout (docs/wire.md, section 8). A header has one length, so headers of many blocks are
 * simply joined, and the functions here read them in place.
 */
import { concatBytes, u32Bytes, utf8 } from '../bytes.ts';
import { equalBytes, sha256 } from '../crypto.ts';
import { WireError, WireReader, WireWriter } from '../tlv.ts';

export const hashBytes = 32;
export const blockHeaderBytes = 164;
/** Largest payload of a block: a block and its proof fit into one message of 1 MiB. */
export const payloadBytesMax = 524_288;

/** Stands for a proposer that has joined since the last block. */
export const outsideProposer = 0xffff;

const layoutVersion = 1;
const emptyHash = new Uint8Array(hashBytes);

export interface BlockHeader {
  /** The first block has height 1. */
  readonly height: number;
  /** The round in which it was proposed; rises from block to block, with gaps. */
  readonly view: number;
  /** When it was proposed, Unix ms. */
  readonly timeMs: number;
  /** Number of the validator set that decides on this block. */
  readonly set: number;
  /** Index of the proposer in that set; `outsideProposer` for one that is not in it yet. */
  readonly proposer: number;
  readonly payloadBytes: number;
  /** Hash of the block before; its certificate justifies this block. */
  readonly parent: Uint8Array;
  readonly payloadRoot: Uint8Array;
  /** Root of the state after this block; zeros in a chain without a state. */
  readonly stateRoot: Uint8Array;
  /** Hash of the validator set that decides on the next block. */
  readonly nextSet: Uint8Array;
}

export interface Block {
  readonly header: BlockHeader;
  readonly payload: Uint8Array;
}

export const noStateRoot: Uint8Array = emptyHash;

/** What the first block of a chain has as its parent: blocks of other chains never lead there. */
export const originOf = (chain: string): Uint8Array => sha256(utf8(`isochron/ledger/v1\0${chain}`));

/** Compares hashes, which are public: much faster than a comparison in constant time. */
const isSameHash = (a: Uint8Array, b: Uint8Array): boolean => {
  for (let i = 0; i < hashBytes; i++) if (a[i] !== b[i]) return false;
  return true;
};

/** One for all headers, because it has a buffer of its own. */
const writer = new WireWriter();

/** @throws WireError for a value that does not fit into its field */
export const encodeHeader = (header: BlockHeader): Uint8Array => {
  writer.reset();
  writer.u16(layoutVersion, 'version');
  writer.u64(header.height, 'height');
  writer.u64(header.view, 'view');
  writer.u64(header.timeMs, 'time_ms');
  writer.u32(header.set, 'set');
  writer.u16(header.proposer, 'proposer');
  writer.require(header.payloadBytes <= payloadBytesMax, 'payload_bytes', `more than ${payloadBytesMax}`);
  writer.u32(header.payloadBytes, 'payload_bytes');
  writer.bytes(header.parent, hashBytes, 'parent');
  writer.bytes(header.payloadRoot, hashBytes, 'payload_root');
  writer.bytes(header.stateRoot, hashBytes, 'state_root');
  writer.bytes(header.nextSet, hashBytes, 'next_set');
  return writer.written().slice();
};

/** Reads a header at the place of `reader`. @throws WireError */
export const readHeader = (reader: WireReader): BlockHeader => {
  const start = reader.offset;
  const version = reader.u16('version');
  if (version !== layoutVersion) {
    throw new WireError('WIRE_FIELD', 'version', start, `${version}, expected ${layoutVersion}`);
  }
  const header = {
    height: reader.u64('height'),
    view: reader.u64('view'),
    timeMs: reader.u64('time_ms'),
    set: reader.u32('set'),
    proposer: reader.u16('proposer'),
    payloadBytes: reader.u32('payload_bytes'),
    parent: reader.bytes(hashBytes, 'parent'),
    payloadRoot: reader.bytes(hashBytes, 'payload_root'),
    stateRoot: reader.bytes(hashBytes, 'state_root'),
    nextSet: reader.bytes(hashBytes, 'next_set'),
  };
  if (header.payloadBytes > payloadBytesMax) {
    throw new WireError('WIRE_FIELD', 'payload_bytes', start, `${header.payloadBytes}, more than ${payloadBytesMax}`);
  }
  return header;
};

/** Reads the header at `index` in a row of headers. @throws WireError */
export const headerAt = (headers: Uint8Array, index = 0): BlockHeader =>
  readHeader(new WireReader(headerBytesAt(headers, index)));

/** The bytes of the header at `index`: a view. */
const headerBytesAt = (headers: Uint8Array, index: number): Uint8Array =>
  headers.subarray(index * blockHeaderBytes, (index + 1) * blockHeaderBytes);

/** The hash of a block is that of its encoded header. */
export const blockHash = (header: BlockHeader | Uint8Array): Uint8Array =>
  sha256(header instanceof Uint8Array ? header : encodeHeader(header));

/** @throws WireError for a payload that is too large */
export const encodeBlock = ({ header, payload }: Block): Uint8Array => concatBytes(encodeHeader(header), payload);

/** Reads a block and checks that its payload is the one of its header. @throws WireError */
export const decodeBlock = (bytes: Uint8Array): Block => {
  const reader = new WireReader(bytes);
  const header = readHeader(reader);
  const payload = reader.bytes(header.payloadBytes, 'payload');
  reader.requireNothingAfter();
  if (!equalBytes(sha256(payload), header.payloadRoot)) {
    throw new WireError('WIRE_FIELD', 'payload', blockHeaderBytes, 'its hash is not the payload_root of the header');
  }
  return { header, payload };
};

/** Blocks that bring their own signatures, as peers send them: `length u32, block` for each. */
export const encodeBlocks = (blocks: readonly Uint8Array[]): Uint8Array =>
  concatBytes(...blocks.flatMap((block) => [u32Bytes(block.length), block]));

/** @throws WireError */
export const decodeBlocks = (bytes: Uint8Array): readonly Uint8Array[] => {
  const reader = new WireReader(bytes);
  const blocks: Uint8Array[] = [];
  while (reader.offset < bytes.length) blocks.push(reader.bytes(reader.u32('length'), 'block'));
  return blocks;
};

// ── Headers in place ────────────────────────────────────────────────────────

const at = { height: 2, view: 10, set: 26, payloadBytes: 32, parent: 36, payloadRoot: 68, nextSet: 132 } as const;

/** Reads single fields of a row of headers, many times faster than `headerAt`. */
export class HeaderRow {
  readonly bytes: Uint8Array;
  readonly count: number;
  readonly #view: DataView;

  /** @throws WireError when the bytes are not whole headers */
  constructor(bytes: Uint8Array) {
    if (bytes.length % blockHeaderBytes !== 0) {
      throw new WireError('WIRE_LENGTH', 'headers', bytes.length, `not a multiple of ${blockHeaderBytes} bytes`);
    }
    this.bytes = bytes;
    this.count = bytes.length / blockHeaderBytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  version(index: number): number {
    return this.#view.getUint16(index * blockHeaderBytes);
  }

  height(index: number): number {
    return this.#u64(index * blockHeaderBytes + at.height);
  }

  view(index: number): number {
    return this.#u64(index * blockHeaderBytes + at.view);
  }

  set(index: number): number {
    return this.#view.getUint32(index * blockHeaderBytes + at.set);
  }

  payloadBytes(index: number): number {
    return this.#view.getUint32(index * blockHeaderBytes + at.payloadBytes);
  }

  parent(index: number): Uint8Array {
    return this.#hash(index * blockHeaderBytes + at.parent);
  }

  payloadRoot(index: number): Uint8Array {
    return this.#hash(index * blockHeaderBytes + at.payloadRoot);
  }

  nextSet(index: number): Uint8Array {
    return this.#hash(index * blockHeaderBytes + at.nextSet);
  }

  /** Whether all headers have the present layout, and payloads within the limit. */
  isWellFormed(): boolean {
    for (let i = 0; i < this.count; i++) {
      if (this.version(i) !== layoutVersion || this.payloadBytes(i) > payloadBytesMax) return false;
    }
    return true;
  }

  #u64(offset: number): number {
    return this.#view.getUint32(offset) * 0x1_0000_0000 + this.#view.getUint32(offset + 4);
  }

  #hash(offset: number): Uint8Array {
    return this.bytes.subarray(offset, offset + hashBytes);
  }
}

// ── Checking rows of headers and their payloads ───────────────────────────────

export type ChainFault =
  | 'malformed'
  | 'wrong_height'
  | 'wrong_parent'
  | 'wrong_view'
  | 'wrong_set'
  | 'unknown_set'
  | 'wrong_hash'
  | 'wrong_payload'
  | 'wrong_length';

interface RowFault<Reason extends string = ChainFault> {
  readonly reason: Reason;
  readonly height: number;
}

/** What the first of a row of headers must follow: the last block known, or the origin of the chain. */
export interface BlockLink {
  readonly height: number;
  readonly view: number;
  readonly set: number;
  readonly hash: Uint8Array;
}

/** The hash of each validator set that is known, by its number. */
type SetHashes = (number: number) => { readonly hash: Uint8Array } | undefined;

/**
 * Checks backwards that a row of headers ends with the block `last`, and that each is the parent of the next. Then all of
 * them are as final as `last`, without their certificates. Undefined when they are.
 */
export const findRowFault = (row: HeaderRow, last: { height: number; hash: Uint8Array }, sets: SetHashes) => {
  let expected = last.hash;
  let { height } = last;
  for (let i = row.count - 1; i >= 0; i--, height--) {
    if (!isSameHash(blockHash(headerBytesAt(row.bytes, i)), expected)) return fault('wrong_hash', height);
    if (row.height(i) !== height) return fault('wrong_height', height);
    // Only now both headers of this step are known to be genuine.
    const wrong = i + 1 < row.count ? findStepFault(row, i + 1, sets) : undefined;
    if (wrong !== undefined) return fault(wrong, height + 1);
    expected = row.parent(i);
  }
  return row.isWellFormed() ? undefined : fault('malformed', height);
};

const fault = (reason: ChainFault, height: number): RowFault => ({ reason, height });

/** Rules between a header and the one before it in the row. */
const findStepFault = (row: HeaderRow, i: number, sets: SetHashes): ChainFault | undefined => {
  if (row.view(i) <= row.view(i - 1)) return 'wrong_view';
  const set = row.set(i);
  const before = row.set(i - 1);
  if (set !== before && set !== before + 1) return 'wrong_set';
  const known = sets(set);
  if (known === undefined) return 'unknown_set';
  return isSameHash(known.hash, row.nextSet(i - 1)) ? undefined : 'wrong_set';
};

/** Whether the first header of a row follows the block before it. */
export const findLinkFault = (row: HeaderRow, before: BlockLink): RowFault | undefined => {
  if (row.count === 0) return undefined;
  const height = before.height + 1;
  if (row.height(0) !== height) return fault('wrong_height', height);
  if (!isSameHash(row.parent(0), before.hash)) return fault('wrong_parent', height);
  return row.view(0) > before.view ? undefined : fault('wrong_view', height);
};

/** Checks joined payloads against their headers. Each is checked alone, so the fault is always the sender's. */
export const findPayloadFault = (row: HeaderRow, payloads: Uint8Array): RowFault | undefined => {
  let at = 0;
  for (let i = 0; i < row.count; i++) {
    const end = at + row.payloadBytes(i);
    if (end > payloads.length) return fault('wrong_length', row.height(i));
    if (!isSameHash(sha256(payloads.subarray(at, end)), row.payloadRoot(i)))
      return fault('wrong_payload', row.height(i));
    at = end;
  }
  return at === payloads.length ? undefined : fault('wrong_length', row.height(row.count - 1));
};
