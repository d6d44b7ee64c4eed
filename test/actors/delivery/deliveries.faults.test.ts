/** Share delivery while a server is stalled, and while the primary's disk is full. */
import { expect, test } from 'vitest';
import { DeliveryCluster } from '../../support/delivery/deliveries.ts';

const minuteMs = 60_000;
/** Longer than the client's retries of a temporary error, and shorter than its deadline. */
const outageMs = 2 * minuteMs;

test('a request made while the server or the validator is stalled succeeds once it resumes', {
  tags: 'slow',
}, async () => {
  const site = await DeliveryCluster.start();
  const { backup, clients, deliveries } = await site.holders(['alice', 'bob']);
  const { clock } = site.cluster;
  const faults = [
    () => void clock.after(outageMs, site.cluster.stopServer()),
    () => site.cluster.clockOf(site.server.name)?.stall(outageMs),
  ];
  for (const [at, begin] of faults.entries()) {
    begin();
    let received = 0;
    const receiving = clients[at]!.receive(backup, () => void received++);
    await clock.advance(outageMs - 1_000);
    expect(received).toBe(0);
    await clock.advance(minuteMs);
    expect((await receiving).share.index).toBe(at + 1);
    expect(await site.look(deliveries[at]!)).toMatchObject({ steps: 'PENDING DELIVERED CONFIRMED' });
  }
});

test('a full disk rejects a new secret atomically, and existing shares are still delivered', async () => {
  const site = await DeliveryCluster.start();
  const { backup, clients } = await site.holders(['alice', 'bob']);
  const tables = site.tablesOf(site.server.name);
  const [before] = tables.rows('SELECT count(*) FROM delivery');
  // SQLite raises a smaller limit to the current size of the file.
  tables.change('PRAGMA max_page_count = 1');
  const large = 'x'.repeat(60_000);
  await expect(site.share(large, 2, ['alice', 'bob'])).rejects.toMatchObject({ code: 'STORE_FULL' });
  expect(tables.rows('SELECT count(*) FROM delivery')).toEqual([before]);
  expect(await site.settled(clients[0]!.receive(backup, () => undefined))).toHaveProperty('share.index', 1);
  tables.change('PRAGMA max_page_count = 100000');
  expect(await site.share(large, 2, ['alice', 'bob'])).toHaveProperty('backup_id');
});
