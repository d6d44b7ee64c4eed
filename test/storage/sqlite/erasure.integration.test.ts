/** The data of a forgotten actor leaves the SQLite file and its write-ahead log while the application is running. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { createSystem, defineActor, keyed } from '../../../index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const note = defineActor({
  name: 'note',
  durable: { version: 1 },
  machine: createMachine({
    context: { text: '' },
    on: { set: { actions: assign({ text: ({ event }) => event.text }) } },
  }),
});

const numbers = [0, 1, 2];

// SQLite may leave copies of rows that it moves, so the secrets either share one page or lie in overflow pages.
test.each([0, 10_000])(
  'forget erases the current and the earlier states of an actor with %i bytes of padding, each time',
  { tags: 'slow' },
  async (paddingBytes) => {
    const store = join(temporaryDirectory(), 'notes.db');
    const system = await createSystem({ children: [keyed(note)], store });
    onTestFinished(() => system.stop());
    const findReadable = () => {
      // Another process reads the files, because closing a descriptor here would release the store's lock.
      const bytes = execFileSync('cat', [store, `${store}-wal`], { encoding: 'latin1', maxBuffer: 1e8 });
      return numbers.filter((number) => bytes.includes(`secret ${number}`));
    };
    for (const repeats of [2, 20, 5])
      for (const number of numbers) {
        const text = '-'.repeat(paddingBytes) + `secret ${number}`.repeat(repeats);
        await system.actor(note, `${number}`).send({ type: 'set', text });
      }
    for (const number of [0, 1]) {
      await system.forget(note, `${number}`);
      await expect.poll(findReadable, { timeout: 30_000, interval: 200 }).toEqual(numbers.slice(number + 1));
    }
  },
);
