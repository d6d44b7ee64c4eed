/**
 * Encodes and validates blocks in a fixed binary layout (docs/wire.md, section 8). Headers have a fixed length, so a
 * range of headers is a plain concatenation that can be read in place.
 *
 * A view is a numbered consensus round, and a set is a numbered group of validators that vote on blocks. Each
 * `find…Fault` function returns the first violated rule, or undefined if its input is valid.
 */
import { concatBytes, u32Bytes, utf8 } from '../bytes.ts';
import { equalBytes, matchesSha256, sha256 } from '../crypto.ts';
import { WireError, WireReader, WireWriter } from '../tlv.ts';

export const hashBytes = 32;
export const blockHeaderBytes = 164;
/** Maximum payload size. A block and its proof must fit in one 1 MiB message. */
export const payloadBytesMax = 524_288;

/**
 * The `proposer` of a block whose proposer joined after the previous block, and so has no index in the validator set
 * yet.
 */
export const unlistedProposerIndex = 0xffff;

const layoutVersion = 1;
const emptyHash = new Uint8Array(hashBytes);

export interface BlockHeader {
  /** The first block has height 1. */
  readonly height: number;
  /** The view (round) in which the block was proposed. Views increase from block to block but may have gaps. */
  readonly view: number;
  /** When the block was proposed, in Unix milliseconds. */
  readonly timeMs: number;
  /** Number of the validator set that votes on this block. */
  readonly set: number;
  /** Index of the proposer in that set, or `unlistedProposerIndex` if it is not in the set yet. */
  readonly proposer: number;
  /** Length of the payload. */
  readonly payloadBytes: number;
  /** Hash of the previous block, whose certificate justifies this block. */
  readonly parent: Uint8Array;
  /** SHA-256 hash of the payload. */
  readonly payloadRoot: Uint8Array;
  /** The state root after this block. It is all zeros in a chain without state. */
  readonly stateRoot: Uint8Array;
  /** Hash of the validator set that votes on the next block. */
  readonly nextSet: Uint8Array;
}

export interface Block {
  /** The header, whose hash identifies the block. */
  readonly header: BlockHeader;
  /** The block's content. */
  readonly payload: Uint8Array;
}

/** The state root of a chain that has no state. */
export const noStateRoot: Uint8Array = emptyHash;

/**
 * Returns the parent hash of a chain's first block. It is unique to the chain, so blocks of other chains never link to
 * it.
 */
export const originOf = (chain: string): Uint8Array => sha256(utf8(`isochron/ledger/v1\0${chain}`));

/** Compares hashes. They are public, so the much slower constant-time comparison is unnecessary. */
const isSameHash = (hash: Uint8Array, bytes: Uint8Array, offset = 0): boolean => {
  for (let i = 0; i < hashBytes; i++) if (hash[i] !== bytes[offset + i]) return false;
  return true;
};

/** One writer is reused for all headers, because each writer allocates its own buffer. */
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

/**
 * Reads a header at the reader's current offset.
 * @throws WireError
 */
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

/**
 * Reads the header at `index` in concatenated headers.
 * @throws WireError
 */
export const headerAt = (headers: Uint8Array, index = 0): BlockHeader =>
  readHeader(new WireReader(headerBytesAt(headers, index)));

/** Returns a view of the header bytes at `index`. */
const headerBytesAt = (headers: Uint8Array, index: number): Uint8Array =>
  headers.subarray(index * blockHeaderBytes, (index + 1) * blockHeaderBytes);

/** Returns a block's hash, which is the hash of its encoded header. */
export const blockHash = (header: BlockHeader | Uint8Array): Uint8Array =>
  sha256(header instanceof Uint8Array ? header : encodeHeader(header));

/** @throws WireError if the payload is too large */
export const encodeBlock = ({ header, payload }: Block): Uint8Array => concatBytes(encodeHeader(header), payload);

/**
 * Decodes a block and verifies its payload against its header.
 * @throws WireError
 */
export const decodeBlock = (bytes: Uint8Array): Block => {
  const reader = new WireReader(bytes);
  const header = readHeader(reader);
  const payload = reader.bytes(header.payloadBytes, 'payload');
  reader.requireNoTrailingBytes();
  if (!equalBytes(sha256(payload), header.payloadRoot)) {
    throw new WireError(
      'WIRE_FIELD',
      'payload',
      blockHeaderBytes,
      'its hash does not match the payload_root in the header',
    );
  }
  return { header, payload };
};

/** Encodes blocks that carry their own signatures for transfer between peers, each as `length u32, block`. */
export const encodeBlocks = (blocks: readonly Uint8Array[]): Uint8Array =>
  concatBytes(...blocks.flatMap((block) => [u32Bytes(block.length), block]));

/** @throws WireError */
export const decodeBlocks = (bytes: Uint8Array): readonly Uint8Array[] => {
  const reader = new WireReader(bytes);
  const blocks: Uint8Array[] = [];
  while (reader.offset < bytes.length) blocks.push(reader.bytes(reader.u32('length'), 'block'));
  return blocks;
};

// ── Reading headers in place ──

const headerOffsets = {
  height: 2,
  view: 10,
  set: 26,
  payloadBytes: 32,
  parent: 36,
  payloadRoot: 68,
  nextSet: 132,
} as const;

/** Reads individual fields of concatenated headers, which is many times faster than `headerAt`. */
export class HeaderBatch {
  readonly bytes: Uint8Array;
  readonly count: number;
  readonly #dataView: DataView;

  /** @throws WireError if the length is not a multiple of the header size */
  constructor(bytes: Uint8Array) {
    if (bytes.length % blockHeaderBytes !== 0) {
      throw new WireError('WIRE_LENGTH', 'headers', bytes.length, `not a multiple of ${blockHeaderBytes} bytes`);
    }
    this.bytes = bytes;
    this.count = bytes.length / blockHeaderBytes;
    this.#dataView = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  version(index: number): number {
    return this.#dataView.getUint16(index * blockHeaderBytes);
  }

  height(index: number): number {
    return this.#readU64(index * blockHeaderBytes + headerOffsets.height);
  }

  view(index: number): number {
    return this.#readU64(index * blockHeaderBytes + headerOffsets.view);
  }

  set(index: number): number {
    return this.#dataView.getUint32(index * blockHeaderBytes + headerOffsets.set);
  }

  payloadBytes(index: number): number {
    return this.#dataView.getUint32(index * blockHeaderBytes + headerOffsets.payloadBytes);
  }

  parent(index: number): Uint8Array {
    const offset = index * blockHeaderBytes + headerOffsets.parent;
    return this.bytes.subarray(offset, offset + hashBytes);
  }

  matchesParent(index: number, parentHeader: Uint8Array): boolean {
    return matchesSha256(parentHeader, this.bytes, index * blockHeaderBytes + headerOffsets.parent);
  }

  matchesPayload(index: number, payload: Uint8Array): boolean {
    return matchesSha256(payload, this.bytes, index * blockHeaderBytes + headerOffsets.payloadRoot);
  }

  matchesNextSet(index: number, setHash: Uint8Array): boolean {
    return isSameHash(setHash, this.bytes, index * blockHeaderBytes + headerOffsets.nextSet);
  }

  /** Checks that all headers use the current layout and declare payloads within the limit. */
  isWellFormed(): boolean {
    for (let i = 0; i < this.count; i++) {
      if (this.version(i) !== layoutVersion || this.payloadBytes(i) > payloadBytesMax) return false;
    }
    return true;
  }

  #readU64(offset: number): number {
    return this.#dataView.getUint32(offset) * 0x1_0000_0000 + this.#dataView.getUint32(offset + 4);
  }
}

// ── Validating headers and payloads ──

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

interface HeaderFault<Reason extends string = ChainFault> {
  readonly reason: Reason;
  readonly height: number;
}

/** The predecessor of a range of headers: the last known block, or the chain origin. */
export interface BlockLink {
  readonly height: number;
  readonly view: number;
  readonly set: number;
  readonly hash: Uint8Array;
}

/** Looks up a known validator set's hash by its number. */
type ValidatorSetHashLookup = (number: number) => { readonly hash: Uint8Array } | undefined;

/**
 * Verifies the parent hashes of a range of headers, backwards from `last`. Returns the first fault, or undefined if
 * there is none. If `last` is committed, this proves that the earlier blocks are committed too.
 */
export const findHeaderChainFault = (
  headers: HeaderBatch,
  last: { height: number; hash: Uint8Array },
  getValidatorSet: ValidatorSetHashLookup,
) => {
  let { height } = last;
  for (let i = headers.count - 1; i >= 0; i--, height--) {
    const header = headerBytesAt(headers.bytes, i);
    const isLast = i === headers.count - 1;
    const hasExpectedHash = isLast ? matchesSha256(header, last.hash) : headers.matchesParent(i + 1, header);
    if (!hasExpectedHash) return createFault('wrong_hash', height);
    if (headers.height(i) !== height) return createFault('wrong_height', height);
    // The hashes of this header and the next have been verified, so the rules between them can be checked.
    const successorFault = isLast ? undefined : findSuccessorFault(headers, i + 1, getValidatorSet);
    if (successorFault !== undefined) return createFault(successorFault, height + 1);
  }
  return headers.isWellFormed() ? undefined : createFault('malformed', height);
};

const createFault = (reason: ChainFault, height: number): HeaderFault => ({ reason, height });

/** Checks the rules that link a header to its predecessor. */
const findSuccessorFault = (
  headers: HeaderBatch,
  i: number,
  lookUpSet: ValidatorSetHashLookup,
): ChainFault | undefined => {
  if (headers.view(i) <= headers.view(i - 1)) return 'wrong_view';
  const set = headers.set(i);
  const previousSet = headers.set(i - 1);
  if (set !== previousSet && set !== previousSet + 1) return 'wrong_set';
  const knownSet = lookUpSet(set);
  if (knownSet === undefined) return 'unknown_set';
  return headers.matchesNextSet(i - 1, knownSet.hash) ? undefined : 'wrong_set';
};

/** Checks that the first header follows the given block. */
export const findLinkFault = (headers: HeaderBatch, previousBlock: BlockLink): HeaderFault | undefined => {
  if (headers.count === 0) return undefined;
  const height = previousBlock.height + 1;
  if (headers.height(0) !== height) return createFault('wrong_height', height);
  if (!isSameHash(headers.parent(0), previousBlock.hash)) return createFault('wrong_parent', height);
  return headers.view(0) > previousBlock.view ? undefined : createFault('wrong_view', height);
};

/**
 * Verifies concatenated payloads against their headers. Each payload is verified independently, so a fault can always
 * be blamed on its sender.
 */
export const findPayloadFault = (headers: HeaderBatch, payloads: Uint8Array): HeaderFault | undefined => {
  let offset = 0;
  for (let i = 0; i < headers.count; i++) {
    const end = offset + headers.payloadBytes(i);
    if (end > payloads.length) return createFault('wrong_length', headers.height(i));
    if (!headers.matchesPayload(i, payloads.subarray(offset, end)))
      return createFault('wrong_payload', headers.height(i));
    offset = end;
  }
  return offset === payloads.length ? undefined : createFault('wrong_length', headers.height(headers.count - 1));
};
