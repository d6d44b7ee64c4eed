/** Seeds the first node of an existing chain with the blocks that its application already has. */
import { equalBytes } from '../../../protocol/crypto.ts';
import { type BlockHeader, noStateRoot } from '../../../protocol/ledger/block.ts';
import { replyBytesMax } from '../../../protocol/ledger/verbs.ts';
import type { Clock } from '../../../timing/clock.ts';
import { delay } from '../../../timing/waiting.ts';
import { readConsecutive } from '../blockFormat.ts';
import { blockNotFinalError, type CustomFormatSync } from '../customFormat.ts';
import { blockBytesOf, PeerFaultError, SyncArgumentError } from '../errors.ts';
import type { SyncContext } from './context.ts';

/** Any source of blocks, such as a database cursor. */
export type BlockSource = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;

interface Batch {
  readonly row: readonly BlockHeader[];
  readonly blocks: readonly Uint8Array[];
}

/** Maximum size of the blocks that are buffered while waiting for a final block. */
const bufferedBytesMax = 268_435_456;

/**
 * Imports blocks in ascending order.
 * @throws SyncArgumentError, PeerFaultError for a block that is not final, LocalFaultError
 */
export const importBlocks = async (
  context: SyncContext,
  formatSync: CustomFormatSync,
  source: BlockSource,
): Promise<void> => {
  const { config, clock, feed } = context;
  const bufferedBatches: Batch[] = [];
  for await (const blocks of batchesOf(source, config.blockBatchSize, clock)) {
    await feed?.catchUp();
    importBatch(context, formatSync, bufferedBatches, blocks);
  }
  if (bufferedBatches.length > 0) throw notFinalError(bufferedBatches);
  await feed?.catchUp();
};

async function* batchesOf(source: BlockSource, blocksMax: number, clock: Clock): AsyncGenerator<readonly Uint8Array[]> {
  let [batch, bytes]: [Uint8Array[], number] = [[], 0];
  for await (const one of source) {
    const block = blockBytesOf('blocks', one);
    if (batch.length >= blocksMax || (batch.length > 0 && bytes + block.length > replyBytesMax)) {
      yield batch;
      // Yield to the event loop, so that peers and timers are served.
      await delay(clock, 0);
      [batch, bytes] = [[], 0];
    }
    batch.push(block);
    bytes += block.length;
  }
  if (batch.length > 0) yield batch;
}

/**
 * Imports one batch. Blocks that the database already has are trusted as final, even if the validators have changed
 * since. Without a database, blocks that `isFinal` rejects are buffered until a final descendant arrives.
 */
const importBatch = (
  { blocks: known, feed }: SyncContext,
  formatSync: CustomFormatSync,
  bufferedBatches: Batch[],
  blocks: readonly Uint8Array[],
): void => {
  const row = readConsecutive(formatSync.format, blocks);
  const [first, last] = [row[0]?.height ?? 0, row.at(-1)?.height ?? 0];
  if (last <= known.height && known.last !== undefined) return;
  if (first < 1 && known.last === undefined) throw new SyncArgumentError('height', firstHeightHint(first));
  const before = bufferedBatches.at(-1)?.row.at(-1);
  if (before === undefined && first > known.height + 1)
    throw new SyncArgumentError('blocks', `block ${known.height + 1} is missing`);
  if (before !== undefined && !equalBytes(row[0]?.parent ?? noStateRoot, before.payloadRoot))
    throw new PeerFaultError('bad_blocks', `block ${first} does not follow from block ${before.height}`);
  bufferedBatches.push({ row, blocks });
  const unverifiedBlocks = blocks.slice(Math.max(0, (feed?.height ?? 0) - first + 1));
  if (unverifiedBlocks.length === 0 || formatSync.isFinal(unverifiedBlocks)) {
    for (const final of bufferedBatches.splice(0)) formatSync.append(final.row, final.blocks);
  } else if (feed !== undefined || bytesIn(bufferedBatches) > bufferedBytesMax) throw notFinalError(bufferedBatches);
};

const bytesIn = (batches: readonly Batch[]): number =>
  batches.reduce((sum, { row }) => sum + row.reduce((all, { payloadBytes }) => all + payloadBytes, 0), 0);

const notFinalError = ([first]: readonly Batch[]): PeerFaultError => blockNotFinalError(first?.row.at(-1)?.height);

const firstHeightHint = (height: number): string =>
  `the first block has height ${height}, expected 1. Add ${1 - height} in \`format.read\`, or pass that block as \`after\` if it is unsigned`;
