import { expect, test } from 'vitest';
import { listBackupNames, saveBackup } from '../../../../actors/delivery/storage/backups.ts';
import type { NodeActorWorld } from '../../../../actors/world.ts';
import { openBackups } from '../../../../storage/sqlite/backups.ts';
import { Site } from '../../../support/cluster/site.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

test('a backup that is taken after a boot in 1970 is retained as the newest one', { tags: 'slow' }, async () => {
  const site = await Site.start({ validators: 1, devices: 0 });
  const backups = openBackups(temporaryDirectory(), site.cluster.clock);
  const tables = {
    async *copy() {
      yield Uint8Array.of(1);
    },
  };
  const backUp = () =>
    saveBackup({ ...site.cluster.world('validator-1'), backups } as unknown as NodeActorWorld, tables);
  for (let day = 0; day < 7; day++) await backUp();
  site.cutPower('validator-1');
  site.boot('validator-1');
  await site.advance(3_000);
  const name = await backUp();
  expect(listBackupNames({ backups }).at(-1)).toBe(name);
});
