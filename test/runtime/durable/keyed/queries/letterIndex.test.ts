import { expect, test } from 'vitest';
import type { StoredDeadLetter } from '../../../../../runtime/core/messaging/deadLetterQueue.ts';
import { LetterIndex } from '../../../../../runtime/durable/keyed/queries/letterIndex.ts';
import { createSeededRandom } from '../../../../../runtime/world/random.ts';
import { withoutPauses } from '../../../../../storage/turns.ts';

const createQueue = () => {
  const letters = new Map<number, StoredDeadLetter>();
  const queue = {
    letters,
    lastNumber: 0,
    lookupCount: 0,
    beforeLookup: (): void => {},
    add: (key: string) =>
      letters.set(++queue.lastNumber, { number: queue.lastNumber, key, atMs: 1 } as StoredDeadLetter),
    numbersOf: (key: string) => [...letters.values()].flatMap((letter) => (letter.key === key ? letter.number : [])),
    extent: async () => ({ lastNumber: queue.lastNumber, count: letters.size }),
    next: async (after: number) => [...letters.values()].find(({ number }) => number > after),
    find: async (number: number) => {
      queue.lookupCount++;
      queue.beforeLookup();
      return letters.get(number);
    },
  };
  return { queue, index: new LetterIndex(queue, withoutPauses, ({ key }) => key) };
};

test('a listing does not look up the letters that follow the removed ones', async () => {
  const { queue, index } = createQueue();
  for (let count = 0; count < 500; count++) queue.add('acme');
  await index.numbersOf('acme');
  for (const number of [1, 2, 3]) {
    queue.letters.delete(number);
    expect(await index.numbersOf('acme')).toEqual(queue.numbersOf('acme'));
  }
  expect(queue.lookupCount).toBeLessThan(10);
});

test('a listing is exact, even after letters were removed during an earlier one', async () => {
  const random = createSeededRandom(1);
  const below = (limit: number): number => Math.floor(limit * random.fraction());
  const { queue, index } = createQueue();
  const removeAny = (): void => void queue.letters.delete([...queue.letters.keys()][below(queue.letters.size)] ?? 0);
  for (let round = 0; round < 1_000; round++) {
    for (let count = below(queue.letters.size > 20 ? 2 : 4); count > 0; count--) queue.add(`lane-${below(2)}`);
    for (let count = below(3); count > 0; count--) removeAny();
    const isRacing = below(3) === 0;
    queue.beforeLookup = () => void (isRacing && below(8) === 0 && removeAny());
    const key = `lane-${below(2)}`;
    const numbers = await index.numbersOf(key);
    expect(numbers).toEqual(isRacing ? expect.arrayContaining(queue.numbersOf(key)) : queue.numbersOf(key));
  }
});
