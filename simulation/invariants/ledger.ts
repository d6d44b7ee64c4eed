/** The safety invariant of the cluster's ledger. */
import { toHex } from '../../protocol/bytes.ts';
import { blockHash, headerAt } from '../../protocol/ledger/block.ts';
import type { Invariant } from './invariant.ts';

/**
 * A committed block is never replaced by a different block at the same height. Block hashes are recorded before every
 * fault, so a replacement is detected even if the fault destroys the only copy of the original block.
 */
export const blocksAreFinal: Invariant = {
  promise: 'a committed ledger block is never replaced',
  watch: ({ cluster, operator }, reportViolation) => {
    const committedHashes = new Map<number, string>();
    const record = (node: string, height: number, hash: string): void => {
      const committedHash = committedHashes.get(height) ?? hash;
      committedHashes.set(height, committedHash);
      if (committedHash !== hash) reportViolation(`block ${height} was ${committedHash}, and is now ${hash}`, node);
    };
    const inspect = (): void => {
      for (const node of operator.validators.filter((name) => cluster.isRunning(name))) {
        const lastHeader = cluster.store(node).get('ledger.last');
        if (!(lastHeader instanceof Uint8Array)) continue;
        const { height, parent } = headerAt(lastHeader);
        record(node, height, toHex(blockHash(lastHeader)));
        record(node, height - 1, toHex(parent));
      }
    };
    return {
      look: inspect,
      end: inspect,
      entry: (entry) => {
        if (entry.type !== 'fault') return;
        inspect();
        // A rebuilt cluster starts a new ledger.
        if (entry.value.type === 'rebuild') committedHashes.clear();
      },
      handled: ({ actor }) => {
        if (actor === 'ledger') inspect();
      },
    };
  },
};
