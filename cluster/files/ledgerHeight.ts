/**
 * The file `ledger.height`, in which a validator records the height of its last ledger block. It is outside the SQLite
 * store, so that it still shows that there were blocks if the store is lost.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { HeightRecord } from '../../actors/ledger/lossGuard.ts';
import { secretFile, writeFileAtomic } from './write.ts';

export const ledgerHeightFile = (nodeDir: string): HeightRecord => {
  const file = join(nodeDir, 'ledger.height');
  return {
    read: () => {
      if (!existsSync(file)) return 0;
      const text = readFileSync(file, 'utf8').trim();
      // A damaged file still shows that there was a block.
      return /^\d{1,15}$/.test(text) ? Number(text) : 1;
    },
    write: (height) => writeFileAtomic(secretFile(file, `${height}\n`)),
  };
};
