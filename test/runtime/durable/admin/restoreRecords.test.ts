/** A restore does not overwrite existing actors unless it is asked to. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { encodeCbor } from '../../../../bus/codec.ts';
import { createClock } from '../../../../runtime/clock/clock.ts';
import { restoreItems } from '../../../../runtime/durable/admin/restoreRecords.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import type { StoredItem } from '../../../../storage/actorStorage.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const backupOf = (...keys: string[]) =>
  async function* (): AsyncGenerator<StoredItem> {
    for (const key of keys)
      yield { kind: 'record', actor: 'order', name: key, data: encodeCbor({ key, senders: {}, entries: {} }) };
  };

test('nothing is restored if one of the actors exists, unless it may be replaced', async () => {
  const place = join(temporaryDirectory(), 'actors.sqlite');
  const settings = { place, replaces: false, clock: createClock(), random: createSeededRandom(1) };
  await restoreItems(backupOf('a'), settings);
  await expect(restoreItems(backupOf('b', 'a'), settings)).rejects.toMatchObject({ code: 'STATES_THERE' });
  expect(await restoreItems(backupOf('b'), settings)).toBe(1);
  expect(await restoreItems(backupOf('b', 'a'), { ...settings, replaces: true })).toBe(2);
});
