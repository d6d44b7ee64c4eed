/** When a reply waits for the dead letters that an earlier activation has left in the record. */
import { expect, test } from 'vitest';
import { encodeCbor } from '../../../../bus/codec.ts';
import { createVirtualWorld } from '../../../../index.ts';
import { UnstoredLetters } from '../../../../runtime/durable/activation/unstoredLetters.ts';
import { deferred } from '../../../../timing/promises.ts';

test('a reply waits for the first attempt to move a loaded letter, but not for a retry', async () => {
  const { clock } = createVirtualWorld();
  const attempts: ReturnType<typeof deferred>[] = [];
  const store = () => {
    attempts.push(deferred());
    return attempts.at(-1)?.promise;
  };
  const waits = { begin: () => ({}), end: () => {} };
  const options = { clock, waits, store, onDropped: () => {}, onChange: () => {} };
  const letters = new UnstoredLetters(options as never, [['a', encodeCbor({})]]);

  letters.flush();
  const { firstAttempt } = letters;
  expect(firstAttempt).toBeInstanceOf(Promise);
  // The queue is full, and returns the letter.
  attempts[0]?.resolve([{ id: 'a' }]);
  await firstAttempt;

  await clock.advance(2_000);
  expect(attempts).toHaveLength(2);
  expect(letters.firstAttempt).toBeUndefined();
});
