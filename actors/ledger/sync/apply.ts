/**
 * Applies verified blocks: executes them, and stores them with the resulting state in one transaction. An announced
 * block includes its proof, so a node that has the previous block does not need to fetch anything.
 */
import { equalBytes } from '../../../protocol/crypto.ts';
import { errorText } from '../../../protocol/errors.ts';
import {
  blockHash,
  blockHeaderBytes,
  decodeBlock,
  findLinkFault,
  HeaderBatch,
  headerAt,
  noStateRoot,
} from '../../../protocol/ledger/block.ts';
import { decodeProven, findProofFault, type ProvenHeader } from '../../../protocol/ledger/certificate.ts';
import type { BlockAnnouncement, ChainTip } from '../chain.ts';
import { LocalFaultError, PeerFaultError } from '../errors.ts';
import { checkForConflicts } from './chainTips.ts';
import type { SyncContext } from './context.ts';
import { type BlockSegment, blocksAbove } from './segment.ts';

/**
 * Applies an announced block if it extends the local chain.
 * @param onVerified called before the block is applied
 * @returns `ahead` if earlier blocks are missing
 * @throws PeerFaultError or WireError if the block is not proven, ConflictError, LocalFaultError
 */
export const applyAnnouncedBlock = (
  context: SyncContext,
  { block: bytes, proof }: BlockAnnouncement,
  onVerified: (provenHeader: ProvenHeader, payload: Uint8Array) => void = () => {},
): 'applied' | 'known' | 'ahead' => {
  const { chain, blocks, sets } = context;
  const proven = decodeProven(proof);
  const { header } = proven;
  // A block that is no longer stored cannot be compared.
  const knownHeader = header.height > blocks.height ? undefined : (blocks.knownHeaderAt(header.height) ?? header);
  if (knownHeader !== undefined && equalBytes(blockHash(knownHeader), blockHash(header))) return 'known';
  if (header.height > blocks.height + 1 || header.set > sets.newest.number) return 'ahead';
  const fault = findProofFault(chain, proven, sets.lookup, sets.recoveryVoters);
  if (fault !== undefined) throw new PeerFaultError('bad_proof', `${fault} at height ${header.height}`);
  if (knownHeader !== undefined) checkForConflicts(context, proven);
  const block = decodeBlock(bytes);
  if (!equalBytes(blockHash(block.header), blockHash(header))) {
    throw new PeerFaultError('bad_blocks', `the proof is for a different block at height ${header.height}`);
  }
  onVerified(proven, block.payload);
  applySegments(context, [{ headers: bytes.subarray(0, blockHeaderBytes), payloads: block.payload }], proven);
  return 'applied';
};

type ApplyContext = Pick<
  SyncContext,
  'blocks' | 'state' | 'feed' | 'supplier' | 'monitor' | 'clock' | 'progress' | 'onApplied'
>;

/**
 * Applies blocks that extend the local chain and are known to be final.
 * @param end the last of the blocks, with its proof if there is one
 * @throws LocalFaultError if the state differs from the one that the chain agreed on, or the disk fails. Nothing
 * changes in that case.
 */
export const applySegments = (context: ApplyContext, allSegments: readonly BlockSegment[], end?: ChainTip): void => {
  const { blocks, state, supplier, monitor, clock, progress } = context;
  const { height } = blocks;
  const segments = allSegments
    .map((segment) => blocksAbove(segment, height))
    .filter(({ headers }) => headers.length > 0);
  const firstSegment = segments[0];
  if (firstSegment === undefined) return;
  const parentLinkError = findLinkFault(new HeaderBatch(firstSegment.headers), blocks.link);
  if (parentLinkError !== undefined)
    throw new LocalFaultError(`block ${parentLinkError.height} does not follow the last local block`);
  const startedMs = clock.elapsed();
  const undoSteps: (() => void)[] = [];
  try {
    if (state !== undefined) for (const segment of segments) executeBlocks(state, segment, undoSteps);
    blocks.append(segments, { end, entries: state?.takeChanges() ?? {} });
  } catch (cause) {
    for (const revert of undoSteps.reverse()) revert();
    if (cause instanceof LocalFaultError) throw cause;
    throw new LocalFaultError(`blocks cannot be applied: ${errorText(cause)}`, cause);
  }
  supplier.noteProven();
  progress.updateProgress(blocks.height);
  monitor.recordStateApplicationTime(blocks.height - height, clock.elapsed() - startedMs);
  monitor.recordHeight(blocks.height, progress.progress.targetHeight);
  context.onApplied?.(blocks.height);
  // Ignore database errors here. The next poll of the peers reports them.
  context.feed?.catchUp().catch(() => {});
};

/** Runs each block on the state and checks the resulting root. It adds each block's undo function to `undoSteps`. */
const executeBlocks = (
  state: NonNullable<SyncContext['state']>,
  { headers, payloads }: BlockSegment,
  undoSteps: (() => void)[],
): void => {
  const { count } = new HeaderBatch(headers);
  let offset = 0;
  for (let i = 0; i < count; i++) {
    const header = headerAt(headers, i);
    const end = offset + header.payloadBytes;
    undoSteps.push(state.apply(payloads.subarray(offset, end), header));
    if (!equalBytes(state.root, header.stateRoot)) {
      const reason = equalBytes(header.stateRoot, noStateRoot)
        ? 'cannot be verified: `state` needs a `stateRoot` in the block, but `database` does not'
        : 'differs from the one that the chain agreed on';
      throw new LocalFaultError(`the state after block ${header.height} ${reason}`);
    }
    offset = end;
  }
};
