/** An account that another application has filled can be emptied, with ballast or without. */
// @module-tag slow
import { expect, test } from 'vitest';
import { keyed, singleton } from '../../../../index.ts';
import { checkpointedMs } from '../../../support/durable/brokerScenario.ts';
import { counter } from '../../../support/durable/counter.ts';
import { createDeployment, takeoverMs } from '../../../support/durable/deployment.ts';
import { layouts, selectLayout } from '../../../support/durable/layouts.ts';

const note = { type: 'note', note: 'x'.repeat(40_000) } as const;
const add = { type: 'add', by: 1 } as const;
const keys = ['a', 'b', 'c', 'd'];

test.each(layouts)('forget works in the %s layout without any free byte or ballast', async (layout) => {
  const { clock, server, settle, start, connect } = createDeployment();
  server.shardCount = 2;
  server.fileBytes = 32_000;
  await settle(selectLayout(layout, connect(), { cluster: 'local', name: 'counter' }));
  const first = await start([keyed(counter)]);
  for (const key of [...keys, 'kept']) await settle(first.system.actor(counter, key).send(note));
  await clock.advance(checkpointedMs);
  first.kill();
  server.log('KV_isochron-local-actors').purge('$KV.*.=ballast.*', Number.POSITIVE_INFINITY);
  server.faults.accountBytesMax = server.usedBytes - 5_000;
  const { system } = await start([keyed(counter)]);
  for (const key of keys) expect(await settle(system.forget(counter, key))).toBe(true);
  expect(await settle(system.actor(counter, 'kept').send(add))).toBe(true);
  server.crash();
  expect((await settle(system.keys(counter))).actors.map(({ key }) => key)).toEqual(['kept']);
});

test('a singleton is taken over in a full account, and empties its inbox', async () => {
  const { clock, server, settle, start } = createDeployment();
  const first = await start([singleton(counter)]);
  await clock.advance(1_000);
  const { system } = await start([singleton(counter)], { name: 'two' });
  first.kill();
  for (const event of [note, note, note, note, add]) await settle(system.actor(counter).send(event));
  server.faults.accountBytesMax = server.usedBytes;
  await clock.advance(takeoverMs);
  expect((await settle(system.actor(counter).snapshot())).context.count).toBe(1);
  expect(await settle(system.actor(counter).send(note))).toBe(true);
});

test.each(layouts)('an account that is 95%% full accepts events in the %s layout', async (layout) => {
  const { server, settle, start, connect } = createDeployment();
  server.shardCount = 1;
  server.faults.accountBytesMax = 10_000_000;
  server.create({ name: 'other', subject: 'other' }, false);
  server.log('other').append({ subject: 'other', data: new Uint8Array(9_500_000) });
  await settle(selectLayout(layout, connect(), { cluster: 'local', name: 'counter' }));
  const { system } = await start([keyed(counter)]);
  for (const key of keys) expect(await settle(system.actor(counter, key).send(note))).toBe(true);
});
