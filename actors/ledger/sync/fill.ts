/** Seeds the first node of an existing chain with the blocks that its application already has. */
import { equalBytes } from '../../../protocol/crypto.ts';
import { type BlockHeader, noStateRoot } from '../../../protocol/ledger/block.ts';
import { replyBytesMax } from '../../../protocol/ledger/verbs.ts';
import type { Clock } from '../../../timing/clock.ts';
import { delay } from '../../../timing/waiting.ts';
import { parseConsecutiveBlocks } from '../blockFormat.ts';
import { blockNotFinalError, type CustomFormatSync } from '../customFormat.ts';
import { PeerFaultError, SyncArgumentError, toBlockBytes } from '../errors.ts';
import type { SyncContext } from './context.ts';

/** Any source of blocks, such as a database cursor. */
export type BlockSource = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;

interface Batch {
  readonly headers: readonly BlockHeader[];
  readonly blocks: readonly Uint8Array[];
}

/** Maximum size of the blocks that are buffered while waiting for a final block. */
const bufferedBytesMax = 268_435_456;

/**
 * Imports blocks in ascending order.
 * @throws SyncArgumentError, PeerFaultError for a block that is not final, ConflictError, LocalFaultError,
 * SyncEndedError
 */
export const importBlocks = async (
  context: SyncContext,
  customFormat: CustomFormatSync,
  source: BlockSource,
): Promise<void> => {
  const { config, clock, feed } = context;
  const { signal } = context.callbacks;
  const bufferedBatches: Batch[] = [];
  for await (const blocks of splitIntoBatches(source, config.blockBatchSize, clock)) {
    await feed?.catchUp();
    signal.throwIfAborted();
    importBatch(context, customFormat, bufferedBatches, blocks);
  }
  if (bufferedBatches.length > 0) throw notFinalError(bufferedBatches);
  await feed?.catchUp();
};

async function* splitIntoBatches(
  source: BlockSource,
  blocksMax: number,
  clock: Clock,
): AsyncGenerator<readonly Uint8Array[]> {
  let batch: Uint8Array[] = [];
  let bytes = 0;
  for await (const item of source) {
    const block = toBlockBytes('blocks', item);
    if (batch.length >= blocksMax || (batch.length > 0 && bytes + block.length > replyBytesMax)) {
      yield batch;
      // Yield to the event loop, so that peers and timers are served.
      await delay(clock, 0);
      batch = [];
      bytes = 0;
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
  { blocks: blockStore, feed }: SyncContext,
  customFormat: CustomFormatSync,
  bufferedBatches: Batch[],
  blocks: readonly Uint8Array[],
): void => {
  const headers = parseConsecutiveBlocks(customFormat.format, blocks);
  const firstHeight = headers[0]?.height ?? 0;
  const lastHeight = headers.at(-1)?.height ?? 0;
  customFormat.compareWithStored(headers, blocks);
  if (lastHeight <= blockStore.height && blockStore.last !== undefined) return;
  if (firstHeight < 1 && blockStore.last === undefined)
    throw new SyncArgumentError('height', firstHeightHint(firstHeight));
  const previousHeader = bufferedBatches.at(-1)?.headers.at(-1);
  if (previousHeader === undefined && firstHeight > blockStore.height + 1)
    throw new SyncArgumentError('blocks', `block ${blockStore.height + 1} is missing`);
  // With a custom block format, `payloadRoot` holds the block's own hash.
  if (previousHeader !== undefined && !equalBytes(headers[0]?.parent ?? noStateRoot, previousHeader.payloadRoot))
    throw new PeerFaultError('bad_blocks', `block ${firstHeight} does not follow from block ${previousHeader.height}`);
  bufferedBatches.push({ headers, blocks });
  const unverifiedBlocks = blocks.slice(Math.max(0, (feed?.height ?? 0) - firstHeight + 1));
  if (unverifiedBlocks.length === 0 || customFormat.isFinal(unverifiedBlocks)) {
    for (const batch of bufferedBatches.splice(0)) customFormat.append(batch.headers, batch.blocks);
  } else if (feed !== undefined || totalPayloadBytes(bufferedBatches) > bufferedBytesMax)
    throw notFinalError(bufferedBatches);
};

const totalPayloadBytes = (batches: readonly Batch[]): number =>
  batches.reduce(
    (sum, { headers }) => sum + headers.reduce((batchBytes, { payloadBytes }) => batchBytes + payloadBytes, 0),
    0,
  );

const notFinalError = ([firstBatch]: readonly Batch[]): PeerFaultError =>
  blockNotFinalError(firstBatch?.headers.at(-1)?.height);

const firstHeightHint = (height: number): string =>
  `the first block has height ${height}, expected 1. Add ${1 - height} in \`format.read\`, or pass that block as \`after\` if it is unsigned`;
