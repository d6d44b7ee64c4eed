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
 * Restores a lost chain tip from the last proof, or a lost state from the blocks. It writes nothing unless the result
 * matches the state root of the last block. Open the ledger again afterwards.
 * @returns whether the ledger was rebuilt
 * @throws MissingBlockError, StoreError
 */
export const rebuildLedger = ({ context: { blocks, store }, state }: ClusterLedger): boolean => {
  if (blocks.last === undefined) {
    const header = blocks.proven?.header;
    if (header === undefined || !equalBytes(header.stateRoot, state.root)) return false;
    blocks.skipTo(header);
    return true;
  }
  const replayedState = replayBlocks(blocks);
  if (!equalBytes(blocks.last.stateRoot, replayedState.root)) return false;
  state.restore([replayedState.chunk(0, Number.POSITIVE_INFINITY)]);
  store.putAll(state.takeChanges());
  return true;
};
