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

const numbers = Array.from({ length: 300 }, (_, number) => number);

test('forget erases the current and the earlier states of an actor, each time', { tags: 'slow' }, async () => {
  const store = join(temporaryDirectory(), 'notes.db');
  const system = await createSystem({ children: [keyed(note)], store });
  onTestFinished(() => system.stop());
  // Another process reads the files, because closing a descriptor here would release the store's lock.
  const findReadable = () => {
    const bytes = execFileSync('cat', [store, `${store}-wal`], { encoding: 'latin1', maxBuffer: 1e8 });
    const found = new Set(bytes.match(/secret \d+ /g));
    return numbers.filter((number) => found.has(`secret ${number} `));
  };
  // The sizes make records move between pages, and into and out of overflow pages.
  for (const repeats of [1, 600, 20]) {
    const set = (number: number) => ({ type: 'set', text: `secret ${number} `.repeat(repeats) });
    await Promise.all(numbers.map((number) => system.actor(note, `${number}`).send(set(number))));
  }
  for (const remainder of [0, 1]) {
    const forgotten = numbers.filter((number) => number % 3 === remainder);
    await Promise.all(forgotten.map((number) => system.forget(note, `${number}`)));
    const remaining = numbers.filter((number) => number % 3 > remainder);
    await expect.poll(findReadable, { timeout: 9_000, interval: 200 }).toEqual(remaining);
  }
});
