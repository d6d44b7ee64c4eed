/**
 * Opens a validator's ledger. A damaged one must never prevent the node from starting. It is dropped, except for the
 * votes, and fetched again from the other validators. A validator that has the only copy rebuilds it from its intact
 * records, or else waits for an operator (`lossGuard.ts`).
 */
import { equalBytes } from '../../protocol/crypto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { ledgerValidatorsOf } from '../../protocol/ledger/recovery.ts';
import { decodeDelta, KeyValueState } from '../../protocol/ledger/state.ts';
import { StoreError } from '../../storage/errors.ts';
import type { NodeActorWorld } from '../world.ts';
import type { BlockStore } from './blockStore.ts';
import { ClusterLedger, type NotifyActor } from './clusterLedger.ts';
import { currentMembership } from './content.ts';
import { type HeightRecord, LossGuard } from './lossGuard.ts';
import { dropLedger, findLedgerCorruption } from './sync/context.ts';

/** @throws MissingBlockError */
const replayBlocks = (blocks: BlockStore): KeyValueState => {
  const state = new KeyValueState();
  for (let height = 1; height <= blocks.height; height++) state.change(decodeDelta(blocks.payloads(height, height, 0)));
  return state;
};

/**
 * Restores a lost chain tip from the last vote, block or proof, and a lost state from the blocks. Open the ledger again
 * afterwards. If a crash interrupts this, the state still differs from the tip, so the next start continues it.
 * @returns whether the state now matches the chain tip
 * @throws MissingBlockError, StoreError
 */
const rebuildLedger = ({ context: { blocks, store }, state, voter: { lastLockedHeader } }: ClusterLedger): boolean => {
  // A state that results from the block of the last commit vote proves that this block was committed.
  const isLockApplied = lastLockedHeader !== undefined && equalBytes(lastLockedHeader.stateRoot, state.root);
  const tip = blocks.last ?? (isLockApplied ? lastLockedHeader : blocks.findHighestHeader());
  if (tip === undefined) return false;
  blocks.skipTo(tip);
  if (equalBytes(tip.stateRoot, state.root)) return true;
  const replayedState = replayBlocks(blocks);
  if (!equalBytes(tip.stateRoot, replayedState.root)) return false;
  state.restore([replayedState.chunk(0, Number.POSITIVE_INFINITY)]);
  store.putAll(state.takeChanges());
  return true;
};

/** Returns the reason why the stored ledger cannot be continued, or undefined if it can. */
const findDamage = ({ context, state }: ClusterLedger): string | undefined => {
  const { last } = context.blocks;
  if (last === undefined && state.keys().length > 0) return 'the chain tip is missing';
  if (last !== undefined && context.sets.lookup(last.set) === undefined) return `validator set ${last.set} is missing`;
  return findLedgerCorruption(context);
};

/** @throws StoreError if the disk fails */
export const openLedger = (world: NodeActorWorld, notify: NotifyActor, record?: HeightRecord): ClusterLedger => {
  const open = (damage?: string) => new ClusterLedger(world, notify, new LossGuard(world, record, damage));
  const isOnlyValidator = ledgerValidatorsOf(currentMembership(world).snapshot).length === 1;
  let reason: string | undefined;
  try {
    const ledger = open();
    reason = findDamage(ledger);
    if (reason === undefined) return ledger;
    const hasOnlyCopy = isOnlyValidator || ledger.context.sets.isSole;
    const rebuiltLedger = hasOnlyCopy && rebuildLedger(ledger) ? open() : undefined;
    if (rebuiltLedger !== undefined && findDamage(rebuiltLedger) === undefined) {
      world.log.warn('ledger_rebuilt', { reason });
      return rebuiltLedger;
    }
  } catch (error) {
    if (!(error instanceof IsochronError) || error instanceof StoreError) throw error;
    reason = error.message;
  }
  if (isOnlyValidator) return open(reason);
  dropLedger(world, reason);
  return open();
};
