/** A log entry that cannot be decoded harms only the actors that it has changed. */
// @module-tag slow

import { expect, test } from 'vitest';
import { keyed } from '../../../index.ts';
import { shardNames } from '../../../storage/commitLog/names.ts';
import { readSharedItems } from '../../../storage/distributed/storedItems.ts';
import { counter } from '../../support/durable/counter.ts';
import { createDeployment } from '../../support/durable/deployment.ts';
import { wasHandled } from '../../support/durable/sends.ts';

const names = shardNames({ cluster: 'local', name: 'counter' }, 0);
const add = { type: 'add', by: 1 } as const;

test.each([
  { order: ['good', 'bad'], hasSummary: true },
  { order: ['bad', 'good'], hasSummary: true },
  { order: ['good', 'bad'], hasSummary: false },
  { order: ['bad', 'good'], hasSummary: false },
])('other keys, listings and backups survive a damaged entry: %o', async ({ order, hasSummary }) => {
  const { clock, server, settle, start, connect } = createDeployment();
  server.shardCount = 1;
  const first = await start([keyed(counter)]);
  for (const key of order) {
    await settle(first.system.actor(counter, key).send(add));
    const entry = key === 'bad' ? server.log(names.logs.name).last(names.log) : undefined;
    entry?.data.fill(0xff);
    // Release 0.5 writes no summary.
    if (entry && !hasSummary) Reflect.deleteProperty(entry.headers(), 'Isochron-Entry');
  }
  first.kill();
  const backedUp: string[] = [];
  const backUp = async (): Promise<void> => {
    for await (const { name } of readSharedItems(connect(), 'local', clock)) backedUp.push(name);
  };
  await settle(backUp());
  expect(backedUp).toContain('good');
  const { system, logged } = await start([keyed(counter)]);
  expect(await settle(system.actor(counter, 'good').request(add))).toMatchObject({ reply: { count: 2 } });
  expect(JSON.stringify(logged('storage_failed'))).toContain('is damaged');
  expect(await settle(wasHandled(system.actor(counter, 'bad').send(add)))).toBe(!hasSummary);
  expect((await settle(system.keys(counter))).actors.map(({ key }) => key)).toContain('good');
  expect(await settle(system.forget(counter, 'bad'))).toBe(true);
  expect(await settle(system.actor(counter, 'bad').send(add))).toBe(true);
});
