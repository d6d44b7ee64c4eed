/** One deferred payment meets a generated sequence of faulty releases, state changes and resends. */
// @module-tag slow
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { assign, setup } from 'xstate';
import { z } from 'zod';
import { type AnyDefinition, action, defineActor, keyed, singleton } from '../../../../index.ts';
import { errorText } from '../../../../protocol/errors.ts';
import { findReleasedEvent } from '../../../../runtime/core/instance/deferredEvents.ts';
import { parseEditedEvent } from '../../../../runtime/durable/editedEvent.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../support/durable/deployment.ts';

const releases = ['throws', 'rejects', 'lacks the handler', 'works'] as const;
type Release = (typeof releases)[number];
type Step = Release | 'open' | 'close' | 'resend' | 'edit' | 'correct' | 'redirect';

const idempotentSchema = z.object({
  type: z.string(),
  count: z.coerce.number().default(1),
  payee: z.string().default('shop'),
  price: z.object({ cents: z.number(), note: z.string().optional() }).default({ cents: 500 }),
});
/** Each schema parses an event without fields to one payment of 500 cents. Only the first may parse that result again. */
const schemas = {
  idempotent: idempotentSchema,
  'rejects its output': idempotentSchema.extend({ count: z.string().regex(/^\d+$/).transform(Number).prefault('1') }),
  'converts a nested field': idempotentSchema.extend({
    price: z
      .object({ cents: z.number().transform((euros) => euros * 100), note: z.string().optional() })
      .prefault({ cents: 5 }),
  }),
  // Parsing the output again resets the price, and a third parse changes nothing.
  'renames a field': idempotentSchema
    .extend({ order: z.object({ euros: z.number() }).optional(), price: z.unknown().optional() })
    .transform(({ order, price, ...event }) => ({
      ...event,
      price: { cents: price === undefined ? 500 : 100 * (order?.euros ?? 0) },
    })),
};
type Schema = keyof typeof schemas;
const schemaNames = Object.keys(schemas) as Schema[];

const defineOrder = (release: Release, charges: Set<string>, schema: Schema): AnyDefinition => {
  const book = assign(({ context, event }) => {
    if (release === 'throws') throw new Error('a bug');
    const { count, price, extra, payee, account } = event;
    return {
      payments: context.payments + count,
      cents: price.cents,
      extra,
      isAccountRight: account === `account of ${payee}`,
    };
  });
  // A guard may reject an event permanently, unless that event has been a dead letter.
  const pay = { guard: () => release !== 'rejects' || charges.size === 0, actions: ['charge', book] };
  return defineActor({
    name: 'order',
    durable: { version: 1 },
    defers: ['pay'],
    accepts: schemas[schema].transform((event) => ({ ...event, account: `account of ${event.payee}` })),
    machine: setup({ actions: { charge: action() } }).createMachine({
      context: { payments: 0 },
      initial: 'closed',
      states: {
        closed: { on: { open: 'open' } },
        archived: { on: { pay } },
        open: { on: { close: 'closed', ...(release !== 'lacks the handler' && { pay }) } },
      },
    } as never),
    effects: (world: { idempotencyKey(): Promise<string> }) => ({
      charge: () => world.idempotencyKey().then((key) => void charges.add(key)),
    }),
  } as never);
};

const checkStory = async (storage: StorageKind, isKeyed: boolean, schema: Schema, steps: Step[]) => {
  const { start, settle, clock, server } = createDeployment(storage);
  server.shardCount = 1;
  const charges = new Set<string>();
  const deploy = async (release: Release) => {
    const order = defineOrder(release, charges, schema);
    const { system, stop } = await start([isKeyed ? keyed(order) : singleton(order)]);
    const ref = isKeyed ? system.actor(order, 'a') : system.actor(order);
    // A keyed actor is not activated, because that would hide a lost wake-up.
    const read = () => (isKeyed ? system.peek(order, 'a') : ref.snapshot());
    return { stop, read, ref, letters: system.deadLettersOf(order) };
  };
  let app = await deploy('throws');
  for (const step of ['pay', ...steps, 'open', 'works', 'resend'] as const) {
    if (step === 'resend') await settle(app.letters.resendAll());
    else if (step === 'edit') await settle(app.letters.resendAll({ mend: (event) => ({ ...event, count: 'many' }) }));
    else if (step === 'correct')
      await settle(app.letters.resendAll({ mend: (event) => Object.assign(event, { count: '1', extra: true }) }));
    else if (step === 'redirect')
      await settle(
        app.letters.resendAll({
          mend: (event) => ({ ...event, payee: 'bank', note: 'moved' }),
        }),
      );
    else if (step === 'pay' || step === 'open' || step === 'close')
      await settle(Promise.resolve(app.ref.send({ type: step })));
    else app = await app.stop().then(() => deploy(step));
    await clock.advance(4_000);
  }
  expect({ ...(await settle(app.read()))?.context, charges: charges.size }).toEqual({
    payments: 1,
    cents: 500,
    isAccountRight: true,
    charges: 1,
  });
  await app.stop();
};

test.each<[string, Step[]]>([
  ['keeps its idempotency key when it is resent', []],
  ['is validated when its dead letter is edited', ['open', 'works', 'edit']],
  ['has its edited fields parsed, and no others', ['open', 'works', 'correct']],
  ['has its derived fields recomputed after an edit', ['open', 'works', 'redirect']],
  ['is handled once a release adds its handler', ['lacks the handler']],
  ['becomes a dead letter again if a guard rejects its resend', ['open', 'close', 'rejects', 'resend']],
])('a deferred event %s', async (_, steps) => {
  for (const storage of storageKinds)
    for (const isKeyed of [true, false])
      for (const schema of schemaNames) await checkStory(storage, isKeyed, schema, steps);
});

test('a rejected edit leaves the letter stored', async () => {
  const { start, settle, clock } = createDeployment('a local store');
  const order = defineOrder('throws', new Set(), 'idempotent');
  const { system, stop } = await start([keyed(order)]);
  for (const type of ['pay', 'open']) await settle(system.actor(order, 'a').send({ type }));
  await clock.advance(4_000);
  const queue = system.deadLettersOf(order);
  const { letters } = await settle(queue.list());
  const edited = { type: 'pay', count: 'many' };
  const outcomes = await settle(Promise.all(letters.map(({ number }) => queue.resend(number, () => edited))));
  expect(outcomes).toEqual([{ outcome: 'failed', reason: 'invalid' }]);
  expect((await settle(queue.list())).letters).toEqual(letters);
  await stop();
});

test.each<[Schema, unknown, RegExp]>([
  ['idempotent', 'many', /count.*expected number/],
  ['rejects its output', '2', /cannot be edited.*send a corrected event/],
  ['converts a nested field', 2, /cannot be edited.*send a corrected event/],
])(
  'a letter of release 0.8, which holds the parsed event, explains a rejected edit (%s)',
  (schema, count, explanation) => {
    const order = defineOrder('works', new Set(), schema);
    const parsed = schemas[schema].parse({ type: 'pay' });
    const onInvalid = vi.fn();
    expect(parseEditedEvent(order, parsed, { type: 'pay', count }, onInvalid)).toBeUndefined();
    expect(errorText(onInvalid.mock.calls[0]?.[0])).toMatch(explanation);
  },
);

test('an entry of release 0.8, which lacks the event as sent, is never parsed again', () => {
  const { machine } = defineOrder('works', new Set(), 'idempotent');
  const event = { type: 'pay', count: 1 };
  const state = { value: 'open', context: {}, history: {}, delayed: [], invoked: [] };
  const entry = findReleasedEvent(machine, state, [{ event, eventId: 'a-1', attempts: 1 }]);
  expect(entry?.envelope).toMatchObject({ event, id: 'a-1', source: 'internal' });
});

test.each(schemaNames)('the edit of a deferred request is parsed like a new event (%s)', async (schema) => {
  const charges = new Set<string>();
  const { start, settle, clock } = createDeployment('a local store');
  const faulty = defineOrder('throws', charges, schema);
  const first = await start([keyed(faulty)]);
  for (const type of ['pay', 'open']) await settle(first.system.actor(faulty, 'a').request({ type }, { id: type }));
  await clock.advance(4_000);
  await first.stop();
  const order = defineOrder('works', charges, schema);
  const { system, stop } = await start([keyed(order)]);
  await settle(system.deadLettersOf(order).resendAll({ mend: (event) => ({ ...event, count: '3' }) }));
  expect((await settle(system.peek(order, 'a')))?.context).toMatchObject({ payments: 3, cents: 500 });
  expect(charges.size).toBe(1);
  await stop();
});

test('a deferred event has one effect and one idempotency key, whatever is deployed', { timeout: 300_000 }, () => {
  const anySteps = fc.array(
    fc.constantFrom<Step>(...releases, 'open', 'close', 'resend', 'edit', 'correct', 'redirect'),
    { maxLength: 8 },
  );
  // Opening the order under the faulty release produces the dead letter that the edits need.
  const steps = fc.oneof(
    anySteps,
    anySteps.map((rest): Step[] => ['open', ...rest]),
  );
  return fc.assert(
    fc.asyncProperty(
      fc.constantFrom(...storageKinds),
      fc.boolean(),
      fc.constantFrom(...schemaNames),
      steps,
      checkStory,
    ),
    {
      numRuns: 150,
    },
  );
});
