/** Repairs the block store by fetching missing or corrupt blocks from peers. */
import { blockHeaderBytes, HeaderBatch } from '../../../protocol/ledger/block.ts';
import { headersMax, replyBytesMax } from '../../../protocol/ledger/verbs.ts';
import { delay } from '../../../timing/waiting.ts';
import type { BlockRange } from '../chain.ts';
import { NoPeerError } from '../errors.ts';
import type { SyncContext } from './context.ts';
import { countBlocksThatFit, payloadsRequest } from './download.ts';
import { fetchFromPeers } from './fetch.ts';
import { fetchHeaders } from './pendingHeaders.ts';

/** Number of entries read before yielding to the event loop. */
const entriesPerYield = 64;

/**
 * Scans all stored blocks and fetches the lost ones again. If all peers have pruned them, the local history is pruned
 * too.
 * @throws NoPeerError
 */
export const repairBlocks = async (
  context: SyncContext,
  signal: AbortSignal,
  repair = (lostRange: BlockRange, workSignal: AbortSignal) => repairRange(context, lostRange, workSignal),
): Promise<void> => {
  const { blocks, peers, clock, log } = context;
  let checkedEntries = 0;
  for (const lostRange of blocks.findLost()) {
    if (lostRange === undefined) {
      if (++checkedEntries % entriesPerYield === 0) await delay(clock, 0, signal);
      continue;
    }
    log.warn('ledger_blocks_lost', { from: lostRange.from, to: lostRange.to });
    const { lowestBlock } = peers;
    if (lowestBlock === Number.POSITIVE_INFINITY) throw new NoPeerError(lostRange);
    if (lowestBlock <= lostRange.to)
      await repair({ from: Math.max(lostRange.from, lowestBlock), to: lostRange.to }, signal);
    if (lowestBlock <= lostRange.from) continue;
    blocks.forgetUpTo(Math.min(lostRange.to, lowestBlock - 1));
    break;
  }
  blocks.noteChecked();
};

const repairRange = async (context: SyncContext, { from, to }: BlockRange, signal: AbortSignal): Promise<void> => {
  const { blocks } = context;
  for (let end = to; end >= from; ) {
    const range = { from: Math.max(from, end - headersMax + 1), to: end };
    const hash = end === blocks.height ? blocks.link.hash : blocks.headerAt(end + 1)?.parent;
    let headers = await fetchHeaders(context, range, hash ?? new Uint8Array(), signal);
    while (headers.count > 0) {
      const count = countBlocksThatFit(headers, context.config.blockBatchSize, replyBytesMax);
      const download = await fetchFromPeers(context, payloadsRequest(headers, count), signal);
      blocks.repair(download.from, download);
      headers = new HeaderBatch(headers.bytes.subarray(count * blockHeaderBytes));
    }
    end = range.from - 1;
  }
};
