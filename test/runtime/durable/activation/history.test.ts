/** Reading only the newest segments of a history gives the same steps as reading all of them. */
// @module-tag slow

import { expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { defineActor, keyed } from '../../../../index.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import { openApplicationStore } from '../../../../storage/sqlite/store.ts';
import { createDeployment, storageKinds } from '../../../support/durable/deployment.ts';
import { wasHandled } from '../../../support/durable/sends.ts';

const meter = defineActor({
  name: 'meter',
  durable: { version: 1 },
  machine: createMachine({
    context: {},
    on: {
      set: { actions: assign(({ event }) => ({ [event.field]: event.value })) },
      fail: {
        actions: () => {
          throw new Error('a bug');
        },
      },
    },
  }),
});

test.each(storageKinds)('every page of a history on %s is a part of the whole history', async (storage) => {
  const random = createSeededRandom(1);
  const below = (limit: number): number => Math.floor(limit * random.fraction());
  const { start, settle, server } = createDeployment(storage);
  server.shardCount = 1;
  const store = storage === 'a local store' ? openApplicationStore(':memory:') : undefined;
  const { system, stop } = await start([keyed(meter, { historyMs: 86_400_000 })], { store });
  const createEvent = () => ({
    type: below(4) === 0 ? 'fail' : 'set',
    field: `field${below(6)}`,
    value: 'v'.repeat(below(8) === 0 ? 6_000 : below(10)),
  });
  const eventCount = 300;
  for (let sent = 0; sent < eventCount; sent += 3)
    await settle(Promise.all([1, 2, 3].map(() => wasHandled(system.actor(meter, 'a').send(createEvent())))));

  const all = (await settle(system.history(meter, 'a', { limit: 10_000 }))) ?? [];
  expect(all.length).toBeGreaterThanOrEqual(eventCount);
  for (let round = 0; round < 60; round++) {
    const query = {
      limit: 1 + below(round % 2 === 0 ? 10 : 100),
      before: round % 3 === 0 ? 10_000 : 1 + below(eventCount),
    };
    const expected = all.filter(({ number }) => number < query.before).slice(-query.limit);
    expect(await settle(system.history(meter, 'a', query)), JSON.stringify(query)).toEqual(expected);
  }
  await stop();
  store?.close();
});
