/** The requests that an incarnation is handling end with it. */

import { expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { requestsInFlightMax } from '../../../../bus/responder.ts';
import { actor, ask, defineActor, defineVerb, delay } from '../../../../index.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';
import { connectOperator } from '../../../support/runtime/operator.ts';

const quote = defineVerb('shop.quote');

const setUp = async (waitsOn: 'its own clock' | 'something else') => {
  const { start, settle, clock } = createDeployment('a local store');
  const shop = defineActor({
    name: 'shop',
    machine: createMachine({
      on: {
        fail: {
          actions: () => {
            throw new Error('failed on purpose');
          },
        },
      },
    }),
    serves: ({ answer }, world) => [
      answer(quote, () => delay(waitsOn === 'its own clock' ? world.clock : clock, 500).then(() => ({ price: 5 }))),
    ],
  });
  const { system, hub } = await start([actor(shop)]);
  const bus = connectOperator(hub, clock);
  return { system, settle, clock, request: () => ask(bus, quote, {}, { to: 'one' }) };
};

test('a crash fails the pending requests at once, and frees their slots', async () => {
  const { system, settle, clock, request } = await setUp('its own clock');
  const codes: string[] = [];
  for (let i = 0; i < requestsInFlightMax; i++) request().catch(({ code }) => codes.push(code));
  await clock.advance(50);
  system.actor('shop').send({ type: 'fail' });
  await clock.advance(50);
  expect(codes).toEqual(Array(requestsInFlightMax).fill('UNIT_STATE'));
  await clock.advance(1_000);
  expect(await settle(request())).toEqual({ price: 5 });
});

test('a handler may still reply while the whole system stops', async () => {
  const { system, settle, clock, request } = await setUp('something else');
  const reply = request();
  await clock.advance(50);
  await system.stop();
  expect(await settle(reply)).toEqual({ price: 5 });
});
