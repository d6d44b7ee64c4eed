/** Reads the blocks of an existing chain, using the `format` that the application provides. */
import { equalBytes } from '../../protocol/crypto.ts';
import { errorText } from '../../protocol/errors.ts';
import { type BlockHeader, hashBytes, noStateRoot, unlistedProposerIndex } from '../../protocol/ledger/block.ts';
import type { BlockStore } from './blockStore.ts';
import type { BlockFormat, BlockMetadata, ChainTip } from './chain.ts';
import { MissingBlockError, PeerFaultError } from './errors.ts';

/**
 * Calls `format.read` and validates its result.
 * @throws TypeError naming the invalid field
 */
const readBlockMetadata = (format: BlockFormat, block: Uint8Array): BlockMetadata => {
  const metadata = format.read(block);
  const { height, hash, parent } = metadata;
  if (!Number.isSafeInteger(height)) throw new TypeError(`\`height\` is ${describeValue(height)}, not a whole number`);
  if (!(hash instanceof Uint8Array && hash.length === hashBytes))
    throw new TypeError(`\`hash\` is ${describeValue(hash)}, not ${hashBytes} bytes`);
  if (typeof parent === 'string') throw new TypeError(`\`parent\` is ${describeValue(parent)}, not bytes`);
  return metadata;
};

const describeValue = (value: unknown): string => {
  if (typeof value === 'string') return `a string of ${value.length} characters`;
  if (value instanceof Uint8Array) return `${value.length} bytes`;
  return typeof value === 'number' ? String(value) : typeof value;
};

/**
 * Parses blocks that must be consecutive, starting at a height, into Isochron's headers. `payloadRoot` holds the
 * chain's own block hash, and the consensus fields are placeholders.
 * @throws PeerFaultError
 */
export const parseConsecutiveBlocks = (
  format: BlockFormat,
  blocks: readonly Uint8Array[],
  from?: number,
): readonly BlockHeader[] => {
  try {
    const parsedBlocks = blocks.map((block) => ({ ...readBlockMetadata(format, block), payloadBytes: block.length }));
    const firstHeight = from ?? parsedBlocks[0]?.height ?? 0;
    const areConsecutive = parsedBlocks.every(({ height, parent }, i) => {
      return height === firstHeight + i && (i === 0 || equalBytes(parent, parsedBlocks[i - 1]?.hash ?? parent));
    });
    if (!areConsecutive || parsedBlocks.length === 0)
      throw new PeerFaultError('bad_blocks', `expected consecutive blocks starting at ${firstHeight}`);
    return parsedBlocks.map(({ height, hash, parent, timeMs = 0, stateRoot = noStateRoot, payloadBytes }) => ({
      height,
      view: height,
      timeMs,
      set: 0,
      proposer: unlistedProposerIndex,
      payloadBytes,
      parent,
      payloadRoot: hash,
      stateRoot,
      nextSet: noStateRoot,
    }));
  } catch (error) {
    if (error instanceof PeerFaultError) throw error;
    throw new PeerFaultError('malformed', `\`format.read\` failed: ${errorText(error)}`, error);
  }
};

/**
 * Parses a trusted block.
 * @throws PeerFaultError if the bytes are not a block
 */
export const parseTrustedBlock = (format: BlockFormat, block: Uint8Array): ChainTip => {
  const [header] = parseConsecutiveBlocks(format, [block]);
  return { header: { ...(header as BlockHeader), parent: noStateRoot } };
};

/** Returns the hash of the local chain's block at a height, if that block or its child is known. */
export const findStoredHash = (blocks: BlockStore, format: BlockFormat, height: number): Uint8Array | undefined => {
  const hash = blocks.knownHeaderAt(height)?.payloadRoot;
  if (hash !== undefined || height + 1 !== blocks.first) return hash;
  try {
    return blocks.read(height + 1, height + 1).map(({ payload }) => format.read(payload).parent)[0];
  } catch (error) {
    if (error instanceof MissingBlockError) return undefined;
    throw error;
  }
};
