/** The data of a forgotten actor leaves the SQLite file and its write-ahead log while the application is running. */
import { execFileSync, spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { createSystem, defineActor, keyed } from '../../../index.ts';
import { root } from '../../support/repository.ts';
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

/** Another process reads the files, because closing a descriptor here would release the store's lock. */
const readFiles = (store: string): string =>
  execFileSync('cat', [store, `${store}-wal`], { encoding: 'latin1', maxBuffer: 1e8 });

const runProgram = (source: string, env: Readonly<Record<string, string>>) =>
  spawnSync(process.execPath, ['--input-type=module', '--eval', source], {
    cwd: root,
    env: { ...process.env, ...env },
  });

// SQLite may leave copies of rows that it moves, so the secrets either share one page or lie in overflow pages.
test.each([0, 10_000])(
  'forget erases the current and the earlier states of an actor with %i bytes of padding, each time',
  { tags: 'slow' },
  async (paddingBytes) => {
    const store = join(temporaryDirectory(), 'notes.db');
    const system = await createSystem({ children: [keyed(note)], store });
    onTestFinished(async () => void (await system.stop()));
    const findReadable = () => numbers.filter((number) => readFiles(store).includes(`secret ${number}`));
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

test('a restart finishes an erasure that a crash has interrupted', { tags: 'slow' }, async () => {
  const store = join(temporaryDirectory(), 'notes.db');
  const program = `
    import { createSystem, defineActor, keyed } from 'isochron';
    import { createMachine } from 'xstate';
    const machine = createMachine({ context: { text: 'secret' }, initial: 'a', states: { a: { on: { go: 'b' } }, b: {} } });
    const note = defineActor({ name: 'note', durable: { version: 1 }, machine });
    const system = await createSystem({ children: [keyed(note)], store: process.env.STORE });
    await system.actor(note, 'a').send({ type: 'go' });
    await system.forget(note, 'a');
    process.kill(process.pid, 'SIGKILL');`;
  expect(runProgram(program, { STORE: store }).signal).toBe('SIGKILL');
  expect(readFiles(store).includes('secret')).toBe(true);
  const system = await createSystem({ children: [keyed(note)], store });
  onTestFinished(async () => void (await system.stop()));
  await expect.poll(() => readFiles(store).includes('secret'), { timeout: 30_000, interval: 200 }).toBe(false);
});

test('a process that exits while it reads a copy of a store deletes the copy', { tags: 'slow' }, () => {
  const env = { STORE: join(temporaryDirectory(), 'notes.db'), TMPDIR: temporaryDirectory() };
  const program = `
    import { openStoreCopy } from './dist/storage/sqlite/copyStore.js';
    import { openStore } from './dist/storage/sqlite/store.js';
    openStore(process.env.STORE).close();
    openStoreCopy(process.env.STORE);
    process.exit(130);`;
  expect([runProgram(program, env).status, readdirSync(env.TMPDIR)]).toEqual([130, []]);
});
