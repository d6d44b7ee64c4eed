/** A removed validator erases only what the remaining members can recover. */
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { sealedDiskKeyEntry } from '../../../actors/delivery/diskKeys.ts';
import { deliverySchema } from '../../../actors/delivery/storage/schema.ts';
import { eraseHandedOverShares } from '../../../cluster/membership/handedOverShares.ts';
import { createClock } from '../../../index.ts';
import type { Member } from '../../../protocol/membership/types.ts';
import { openTables } from '../../../storage/sqlite/tables.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const member = { kexKey: new Uint8Array(32).fill(1) } as Member;
const diskKey = { [sealedDiskKeyEntry(member.kexKey)]: new Uint8Array(1) };
const backups = ['delivery-20260101T000000Z-lost-elsewhere.sqlite', 'delivery-20260101T000000Z.sqlite'];

test.each([
  ['is erased if the log has everything', { ...diskKey, log_at: 7, log_bypassed: 0 }, true],
  ['is kept if no member has its disk key', { log_at: 7 }, false],
  ['is kept if it has never used the log', diskKey, false],
  ['is kept if it has changed beside the log', { ...diskKey, log_at: 7, log_bypassed: 1 }, false],
  ['is kept while it waits for a restore', { ...diskKey, log_at: 7, lost: 1 }, false],
])('the delivery database %s', async (_, meta, isErased) => {
  const dir = temporaryDirectory();
  const clock = createClock();
  const database = join(dir, 'delivery.sqlite');
  const tables = openTables(database, { clock, schema: deliverySchema });
  for (const row of Object.entries(meta))
    await tables.write(() => tables.change('INSERT INTO meta VALUES (?, ?)', ...row));
  tables.close();
  mkdirSync(join(dir, 'backups'));
  for (const name of backups) writeFileSync(join(dir, 'backups', name), 'shares');

  eraseHandedOverShares(dir, [member], clock);

  expect(existsSync(database)).toBe(!isErased);
  expect(readdirSync(join(dir, 'backups')).sort()).toEqual(isErased ? backups.slice(0, 1) : backups);
});
