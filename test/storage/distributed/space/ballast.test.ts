/** An account that another application has filled can be emptied, with ballast or without. */
// @module-tag slow
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { keyed, singleton } from '../../../../index.ts';
import { checkpointedMs } from '../../../support/durable/brokerScenario.ts';
import { counter } from '../../../support/durable/counter.ts';
import { createDeployment, takeoverMs } from '../../../support/durable/deployment.ts';

const note = { type: 'note', note: 'x'.repeat(40_000) } as const;
const add = { type: 'add', by: 1 } as const;
const keys = ['a', 'b', 'c', 'd'];

test('forget works without any free byte or ballast', async () => {
  const { clock, server, settle, start } = createDeployment();
  server.shardCount = 2;
  server.fileBytes = 32_000;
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

/** A server accepts one message beyond its limit, so another application can exceed the limit by that message's size. */
const overshoot = fc.oneof(
  fc.record({ limit: fc.constant('accountBytesMax' as const), excessBytes: fc.constant(0) }),
  fc.record({ limit: fc.constant('serverBytesMax' as const), excessBytes: fc.integer({ min: 1, max: 100_000 }) }),
);
const workload = fc.record({
  noteBytes: fc.array(fc.constantFrom(0, 200, 5_000, 40_000), { minLength: 1, maxLength: 4 }),
  idleMs: fc.constantFrom(100, checkpointedMs),
  isRemote: fc.boolean(),
});

test('actors can be deleted from a store that another application has filled, however little they have written', () =>
  fc.assert(
    fc.asyncProperty(workload, overshoot, async ({ noteBytes, idleMs, isRemote }, { limit, excessBytes }) => {
      const { clock, server, settle, start } = createDeployment();
      server.shardCount = 2;
      server.fileBytes = 32_000;
      server.faults[limit] = 8_000_000;
      const owner = await start([keyed(counter)]);
      const { system } = isRemote ? await start([keyed(counter, { runsHere: false })], { name: 'two' }) : owner;
      for (const [index, bytes] of noteBytes.entries())
        await settle(system.actor(counter, `k${index}`).send({ type: 'note', note: 'x'.repeat(bytes) }));
      await clock.advance(idleMs);
      server.faults[limit] = server.usedBytes - excessBytes;
      for (const index of noteBytes.keys()) expect(await settle(system.forget(counter, `k${index}`))).toBe(true);
    }),
    { numRuns: 30 },
  ));

test.each([
  ['its owner', true],
  ['another process', false],
])('a deletion by %s reports a full store whose ballast is used up', async (_, isOwner) => {
  const { server, settle, start } = createDeployment();
  server.shardCount = 2;
  const owner = await start([keyed(counter)]);
  const { system } = isOwner ? owner : await start([keyed(counter, { runsHere: false })], { name: 'two' });
  await settle(system.actor(counter, 'a').send(add));
  server.faults.serverBytesMax = 0;
  await expect(settle(system.forget(counter, 'a'))).rejects.toMatchObject({
    code: 'STORAGE_FAILED',
    details: { kind: 'full' },
    message: expect.stringContaining('the space reserved for deletions is used up'),
  });
  server.faults.serverBytesMax = Number.POSITIVE_INFINITY;
  await settle(system.forget(counter, 'a'));
  expect(await settle(system.peek(counter, 'a'))).toBeUndefined();
});

test('a singleton is taken over in a full account, and empties its inbox', async () => {
  const { clock, server, settle, start } = createDeployment();
  const first = await start([singleton(counter)]);
  await clock.advance(1_000);
  const { system } = await start([singleton(counter)], { name: 'two' });
  first.kill();
  for (const event of [note, note, note, note, add]) void system.actor(counter).send(event);
  await clock.advance(100);
  server.faults.accountBytesMax = server.usedBytes;
  await clock.advance(takeoverMs);
  expect((await settle(system.actor(counter).snapshot())).context.count).toBe(1);
  expect(await settle(system.actor(counter).send(note))).toBe(true);
});

test('an account that is 95%% full accepts events', async () => {
  const { server, settle, start } = createDeployment();
  server.shardCount = 1;
  server.faults.accountBytesMax = 10_000_000;
  server.create({ name: 'other', subject: 'other' }, false);
  server.log('other').append({ subject: 'other', data: new Uint8Array(9_500_000) });
  const { system } = await start([keyed(counter)]);
  for (const key of keys) expect(await settle(system.actor(counter, key).send(note))).toBe(true);
});
