/** An unfinished restore blocks exactly its own namespaces, and concurrent restores cannot drop each other's markers. */
import { expect, test } from 'vitest';
import { Bucket } from '../../../storage/distributed/bucket.ts';
import { actorsBucket } from '../../../storage/distributed/layout.ts';
import { checkIsRestored, RestoreMarkers } from '../../../storage/distributed/restoreMarkers.ts';
import { onMemoryBroker } from '../../support/durable/brokerScenario.ts';

const markerOf = (...namespaces: string[]) => ({ backupId: 'id', namespaces, replaces: true, shardCounts: {} });

test('a definition cannot start until the restore of its namespace has finished, which changes the generation', () =>
  onMemoryBroker(2, async ({ connect }) => {
    const markers = new RestoreMarkers(connect(), 'local');
    const check = (name: string) => checkIsRestored(connect(), { cluster: 'local', name });
    expect(await check('shop=order')).toBe(0);
    await markers.set(['other'], markerOf('other'));
    await markers.set(['bank', 'shop'], markerOf('bank', 'shop'));
    await expect(check('shop=order')).rejects.toMatchObject({
      code: 'RESTORE_UNFINISHED',
      details: { place: "'shop=order'" },
    });
    const generation = await check('order');
    expect(await markers.find(['shop'])).toEqual([markerOf('bank', 'shop')]);
    await markers.set(['shop'], undefined);
    expect(await markers.find()).toEqual([markerOf('other')]);
    expect(await check('shop=order')).toBeGreaterThan(generation);
  }));

test('of two concurrent updates, one fails', () =>
  onMemoryBroker(2, async ({ connect }) => {
    const markers = new RestoreMarkers(connect(), 'local');
    const results = await Promise.allSettled(['a', 'b'].map((name) => markers.set([name], markerOf(name))));
    expect(results).toMatchObject([{ status: 'fulfilled' }, { reason: { kind: 'conflict' } }]);
    const stored = await new Bucket(connect(), actorsBucket('local')).get('restores');
    expect(JSON.parse(new TextDecoder().decode(stored?.value))).toEqual([markerOf('a')]);
  }));

test('the restore of an empty backup leaves no marker, which would block all later backups', () =>
  onMemoryBroker(2, async ({ connect }) => {
    const markers = new RestoreMarkers(connect(), 'local');
    await markers.set([], markerOf());
    await markers.set([], undefined);
    expect(await markers.find()).toEqual([]);
  }));
