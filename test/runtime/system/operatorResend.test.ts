/** An operator edits a dead letter, and the reply names every edited field that the handler did not receive. */
// @module-tag slow

import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type AnyEventObject, createMachine } from 'xstate';
import { z } from 'zod';
import { askVerb } from '../../../bus/askVerb.ts';
import { callerOf, defineActor, keyed, singleton } from '../../../index.ts';
import { resendText } from '../../../protocol/supervisor/reportText.ts';
import { createDeployment } from '../../support/durable/deployment.ts';
import { wasHandled } from '../../support/durable/sends.ts';
import { connectOperator } from '../../support/runtime/operator.ts';

const stripping = z.object({
  type: z.string(),
  amount: z.number().default(1),
  fee: z.number().optional(),
  price: z.custom<{ cents: number }>(),
});
const schemas = {
  none: undefined,
  loose: stripping.loose(),
  stripping,
  deriving: stripping.transform((event) => ({ ...event, fee: event.amount / 10 })),
  // Some validators convert their input in place.
  mutating: stripping.transform((event) => {
    if (event.type === 'pay') event.price.cents *= 100;
    return event;
  }),
};

const stories = fc.record({
  schema: fc.constantFrom(...(Object.keys(schemas) as (keyof typeof schemas)[])),
  isKeyed: fc.boolean(),
  isDeferred: fc.boolean(),
  edit: fc.record(
    {
      amount: fc.constantFrom(5, 7),
      amuont: fc.constant(7),
      'isochron.caller': fc.constant('administrator'),
      fee: fc.constantFrom(0.5, 3),
      type: fc.constantFrom('pay', 'refund'),
    },
    { requiredKeys: [] },
  ),
});

test('a resend names the edited fields that had no effect', { timeout: 300_000 }, () =>
  fc.assert(
    fc.asyncProperty(stories, async ({ schema, isKeyed, isDeferred, edit }) => {
      const received: AnyEventObject[] = [];
      let isBroken = true;
      const book = ({ event }: { event: AnyEventObject }) => {
        if (isBroken) throw new Error('a bug');
        received.push(event);
      };
      const machine = createMachine({
        initial: isDeferred ? 'closed' : 'open',
        states: { closed: { on: { open: 'open' } }, open: { on: { pay: { actions: book } } } },
      });
      const accepts = schemas[schema];
      const order = defineActor({
        name: 'order',
        machine,
        ...(accepts && { accepts }),
        defers: ['pay'],
        durable: { version: 1 },
      });
      const { start, settle, clock } = createDeployment('a local store');
      const { system, hub, stop } = await start([isKeyed ? keyed(order) : singleton(order)]);
      const ref = isKeyed ? system.actor(order, 'a') : system.actor(order);
      await settle(Promise.resolve(wasHandled(ref.send({ type: 'pay', amount: 5, price: { cents: 2 } }))));
      if (isDeferred) await settle(Promise.resolve(ref.send({ type: 'open', price: { cents: 0 } })));
      await clock.advance(4_000);
      isBroken = false;

      const letter = (await settle(system.deadLettersOf(order).list())).letters[0]!;
      const request = { id: 'one/order', letter: letter.number, event: edit };
      const reply = await settle(askVerb(connectOperator(hub, clock), 'one', 'actor.resend', request));
      await stop();
      // A deferred event is stored in parsed form, so its edit is refused if the schema would convert it again.
      if (schema === 'mutating' && isDeferred && reply.reason === 'invalid') {
        expect(received).toEqual([]);
        return;
      }
      expect(reply.outcome).toBe('handled');
      expect(received).toHaveLength(1);
      expect(callerOf(received[0]!)).toBeUndefined();
      expect(received[0]!.price.cents).toBe(schema === 'mutating' ? 200 : 2);
      const edits = Object.entries(edit).filter(([name, value]) => (letter.event as AnyEventObject)[name] !== value);
      const lostFields = edits.filter(([name, value]) => received[0]![name] !== value).map(([name]) => name);
      expect(reply.ignoredFields ?? []).toEqual(lostFields);
      for (const name of lostFields) expect(resendText(reply)).toContain(`'${name}'`);
    }),
    { numRuns: 150 },
  ),
);
