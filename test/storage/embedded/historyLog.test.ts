/** How many transactions and segments a history costs. */
import { expect, test, vi } from 'vitest';
import { keyed } from '../../../index.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { createLocalActorStorage } from '../../../storage/embedded/actorStorage.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
import { counter } from '../../support/durable/counter.ts';
import { createDeployment } from '../../support/durable/deployment.ts';
import { unobserved } from '../../support/durable/memoryBroker.ts';

test('the history of a 20 KB context takes two segments for 20 events', { tags: 'slow' }, async () => {
  const { start, settle } = createDeployment('a local store');
  const { system, store } = await start([keyed(counter, { historyMs: 1e6 })]);
  const note = Array.from({ length: 100 }, () => 'green tea '.repeat(20));
  const actor = system.actor(counter, 'a');
  await settle(actor.send({ type: 'note', note }));
  const putAll = vi.spyOn(store, 'putAll');
  const addAll = async () => {
    for (let i = 0; i < 45; i++) await actor.send({ type: 'add', by: 1 });
  };
  await settle(addAll());
  // The step with the whole context moves to a segment before the others.
  expect(store.keys('past.')).toHaveLength(4);
  // The one further write is the cutoff of the first sweep.
  expect(putAll).toHaveBeenCalledTimes(46);
  expect((await system.history(counter, 'a')).at(-1)?.snapshot.context).toEqual({ count: 45, note });
});

test.each(['expiry', 'deletion'])(
  '%s takes several turns and few transactions, and spares a new segment',
  async (cause) => {
    const { settle, clock } = createDeployment('a local store');
    const transactionSizes: number[] = [];
    const store = createMemoryStore({ onWrite: (keys) => transactionSizes.push(keys.length) });
    const options = {
      store,
      clock,
      name: 'order',
      random: createSeededRandom(1),
      reporter: unobserved,
      historyMs: 1_000,
    };
    const { history } = createLocalActorStorage(options);
    await settle(Promise.all(Array.from({ length: 300 }, () => history.add('a', Uint8Array.of(1)))));
    transactionSizes.length = 0;
    if (cause === 'expiry') await clock.advance(3_700_000);
    else void history.removeAll('a');
    void history.add('a', Uint8Array.of(2));
    expect(transactionSizes).toEqual([128]);
    await clock.advance(10);
    expect(transactionSizes.filter((size) => size > 1)).toEqual([128, 128, 44]);
    expect(await history.read('a')).toEqual([Uint8Array.of(2)]);
    const keys = vi.spyOn(store, 'keys');
    await settle(createLocalActorStorage(options).history.add('a', Uint8Array.of(3)));
    expect(keys, 'a restart does not repeat the sweep').not.toHaveBeenCalled();
  },
);

test('segments of one millisecond stay in order when their counter wraps', { tags: 'slow' }, async () => {
  const { settle, clock } = createDeployment('a local store');
  const options = { clock, name: 'order', random: createSeededRandom(1), reporter: unobserved };
  const { history } = createLocalActorStorage({ ...options, store: createMemoryStore() });
  const others = Array.from({ length: 36 ** 3 - 2 }, () => history.add('other', Uint8Array.of(0)));
  const segments = [1, 2, 3, 4].map((byte) => Uint8Array.of(byte));
  await settle(Promise.all([...others, ...segments.map((segment) => history.add('a', segment))]));
  expect((await history.read('a')).map(([byte]) => byte)).toEqual([1, 2, 3, 4]);
});
