/** During a rolling deploy, an older process must not overwrite the state that a newer one has stored. */
import { expect, test } from 'vitest';
import { defineActor, keyed } from '../../../../index.ts';
import { counter } from '../../../support/durable/counter.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

test('an older process leaves newer state alone, even if it may discard unreadable state', async () => {
  const { start, settle, server } = createDeployment();
  server.shardCount = 1;
  const addWithVersion = async (version: number) => {
    const definition = defineActor({
      name: 'counter',
      machine: counter.machine,
      durable: { version, unreadable: 'restart' },
    });
    const { system, stop } = await start([keyed(definition)]);
    const result = await settle(system.actor(definition, 'a').request({ type: 'add', by: 1 }));
    await stop();
    return result;
  };
  await addWithVersion(2);
  expect(await addWithVersion(1)).toMatchObject({ reason: 'unreadable' });
  expect(await addWithVersion(2)).toMatchObject({ view: { context: { count: 2 } } });
});
