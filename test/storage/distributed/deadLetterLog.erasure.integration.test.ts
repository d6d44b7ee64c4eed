/** Removing dead letters from a real server erases their bytes, and rewrites only small files. */
// @module-tag slow
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from 'nats';
import { expect, onTestFinished, test } from 'vitest';
import { createMachine } from 'xstate';
import { createSystem, defineActor, keyed } from '../../../index.ts';
import { deadLetterLimits } from '../../../storage/actorStorage.ts';
import { recordingLog } from '../../support/runtime/runtime.ts';
import { startJetStream } from '../../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const streamName = 'isochron-local-store-shop=letters';

const open = async () => {
  const directory = temporaryDirectory();
  const server = await startJetStream(directory);
  const state = { isBroken: true };
  const book = (): void => {
    if (state.isBroken) throw new Error('a bug');
  };
  const machine = createMachine({ on: { book: { actions: book } } });
  const order = defineActor({ name: 'order', machine, durable: { version: 1 } });
  const system = await createSystem({
    namespace: 'shop',
    nats: { servers: server.url },
    children: [keyed(order)],
    log: recordingLog([]),
  });
  const connection = await connect({ servers: server.url });
  onTestFinished(async () => {
    await Promise.all([system.stop(), connection.close()]);
    await server.down();
  });
  const fail = (key: string) => system.actor(order, key).request({ type: 'book', note: `secret-${key}.`.repeat(60) });
  const readFiles = (): readonly Buffer[] =>
    readdirSync(directory, { recursive: true, encoding: 'utf8' })
      .filter((file) => file.includes(streamName) && file.endsWith('.blk'))
      .map((file) => readFileSync(join(directory, file)));
  return { system, order, state, fail, readFiles, streams: (await jetstreamManager(connection)).streams };
};

test('resent, discarded and forgotten letters leave the files that they share with other letters', async () => {
  const { system, order, state, fail, readFiles, streams } = await open();
  const keys = ['kept', 'resent', 'discarded', 'forgotten'];
  for (let round = 0; round < 15; round++) await Promise.all(keys.map(fail));
  const keysOnDisk = () => keys.filter((key) => readFiles().some((file) => file.includes(`secret-${key}.`)));
  expect(keysOnDisk()).toEqual(keys);
  expect(Math.max(...readFiles().map(({ length }) => length))).toBeLessThan(40_000);
  expect((await streams.info(streamName)).config.max_bytes).toBe(deadLetterLimits.bytes);

  state.isBroken = false;
  const queue = system.deadLettersOf(order);
  expect(await queue.resendAll({ key: 'resent' })).toEqual({ handled: 15, left: 0 });
  const { letters } = await queue.list({ key: 'discarded' });
  const removals = await Promise.all([...letters, ...letters].map(({ number }) => queue.remove(number)));
  expect(removals.filter(Boolean)).toHaveLength(15);
  await system.forget(order, 'forgotten');
  expect(keysOnDisk()).toEqual(['kept']);
  expect((await queue.list()).total).toBe(15);
});

test('the size limit of a stream is raised if its creator died before raising it', async () => {
  const { fail, streams } = await open();
  await streams.add({ name: streamName, subjects: ['iso.v1.local.store.shop=letters.>'], max_bytes: 99_999 });
  await fail('a');
  await expect
    .poll(() => streams.info(streamName))
    .toMatchObject({
      config: { max_bytes: deadLetterLimits.bytes },
      state: { messages: 1 },
    });
});
