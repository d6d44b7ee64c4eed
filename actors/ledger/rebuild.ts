/** Rebuilds a damaged ledger from its own intact records, for a validator that has no peer to fetch it from. */
import { equalBytes } from '../../protocol/crypto.ts';
import { decodeDelta, KeyValueState } from '../../protocol/ledger/state.ts';
import type { BlockStore } from './blockStore.ts';
import type { ClusterLedger } from './clusterLedger.ts';

/** @throws MissingBlockError */
const replayBlocks = (blocks: BlockStore): KeyValueState => {
  const state = new KeyValueState();
  for (let height = 1; height <= blocks.height; height++) state.change(decodeDelta(blocks.payloads(height, height, 0)));
  return state;
};

/**
 * Restores a lost chain tip from the last block or proof, and a lost state from the blocks. Open the ledger again
 * afterwards. If a crash interrupts this, the state still differs from the tip, so the next start continues it.
 * @returns whether the state now matches the chain tip
 * @throws MissingBlockError, StoreError
 */
export const rebuildLedger = ({ context: { blocks, store }, state }: ClusterLedger): boolean => {
  const tip = blocks.last ?? blocks.findHighestHeader();
  if (tip === undefined) return false;
  blocks.skipTo(tip);
  if (equalBytes(tip.stateRoot, state.root)) return true;
  const replayedState = replayBlocks(blocks);
  if (!equalBytes(tip.stateRoot, replayedState.root)) return false;
  state.restore([replayedState.chunk(0, Number.POSITIVE_INFINITY)]);
  store.putAll(state.takeChanges());
  return true;
};
