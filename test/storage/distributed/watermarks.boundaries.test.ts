/** A loss of a single acknowledged message is detected, also by a process that starts later. */
import { expect, test } from 'vitest';
import { Watermarks } from '../../../storage/distributed/watermarks.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';
import { verdictOf } from '../../support/verdict.ts';

/** Creates a stream with two messages. */
const setUp = () => {
  const { clock, server, connect, settled } = memoryNetwork();
  server.create({ name: 'log', subject: 'log.>' }, false);
  for (const subject of ['log.a', 'log.b']) server.log('log').append({ subject, data: new Uint8Array(1) });
  const start = () => new Watermarks({ broker: connect(), address: { cluster: 'local', name: 'order' }, clock });
  const acknowledge = async (source: string, numbers: readonly number[], watermarks = start()) => {
    for (const seq of numbers) watermarks.raise(source, seq);
    await settled(watermarks.close());
  };
  const verify = (source: string, watermarks = start()) => verdictOf(() => settled(watermarks.verify(source)));
  return { clock, server, settled, start, acknowledge, verify };
};

test.each([
  ['log', [1], 'accepted'],
  ['log', [2], 'accepted'],
  ['log', [3], 'STORAGE_LOST'],
  ['log', [3, 2], 'STORAGE_LOST'],
  ['log log.a', [1], 'accepted'],
  ['log log.a', [2], 'STORAGE_LOST'],
  ['missing', [], 'accepted'],
  ['missing', [1], 'STORAGE_LOST'],
])("the source '%s' after the acknowledgements %j and a restart: %s", async (source, numbers, verdict) => {
  const { acknowledge, verify } = setUp();
  await acknowledge(source, numbers);
  expect(await verify(source)).toBe(verdict);
});

test.each([
  [2, 3],
  [3, 2],
])('if two processes save the marks %i and %i, the higher one remains', async (first, second) => {
  const { acknowledge, verify } = setUp();
  await acknowledge('log', [first]);
  await acknowledge('log', [second]);
  expect(await verify('log')).toBe('STORAGE_LOST');
});

test('a mark is saved within 5 s without a graceful stop', async () => {
  const { clock, start, verify } = setUp();
  const watermarks = start();
  watermarks.raise('log', 2);
  await clock.advance(100);
  watermarks.raise('log', 3);
  await clock.advance(5_000);
  watermarks.stop();
  expect(await verify('log')).toBe('STORAGE_LOST');
});

test('a missing stream may be created only if it never had acknowledged data', async () => {
  const { acknowledge, settled, start } = setUp();
  await acknowledge('log', [1]);
  await acknowledge('missing', [1]);
  const answers = ['new', 'log', 'missing'].map((stream) => start().mayCreate(stream));
  expect(await settled(Promise.all(answers))).toEqual([true, true, false]);
});

test('an accepted loss overrides older marks, but does not hide the next loss', async () => {
  const { acknowledge, settled, start, verify } = setUp();
  const operator = start();
  await settled(operator.reset(['log']));
  await acknowledge('log', [9]);
  expect(await verify('log')).toBe('accepted');
  await acknowledge('log', [3], operator);
  expect(await verify('log')).toBe('STORAGE_LOST');
});

test('without proofs, a stream that catches up while it is being verified is not reported as lost', async () => {
  const { clock, server, acknowledge, verify } = setUp();
  await acknowledge('log', [3]);
  server.provesReads = false;
  clock.after(500, () => server.log('log').append({ subject: 'log.a', data: new Uint8Array(1) }));
  expect(await verify('log')).toBe('accepted');
});
