import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { assign, createMachine, fromPromise, raise, setup } from 'xstate';
import { z } from 'zod';
import { action, defineActor, IsochronError, keyed } from '../../../../index.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../support/durable/deployment.ts';
import { wasHandled } from '../../../support/durable/sends.ts';

const durable = { version: 1 };
const throwing = (error: Error) => (): never => {
  throw error;
};

const audit = defineActor({
  name: 'audit',
  machine: createMachine({
    context: { count: 0 },
    on: { note: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
  }),
  durable,
});

/** Each tenant starts with an entry action, an outbox event, a task and a timer. */
const setUp = async (kind: StorageKind) => {
  const ran = { entry: 0, task: 0, timer: 0 };
  const tenant = defineActor({
    name: 'tenant',
    machine: setup({
      types: { input: {} as { plan: string } },
      actions: { announce: action() },
      actors: { provision: fromPromise(async () => void ran.task++) },
    }).createMachine({
      context: ({ input }) => ({ plan: input.plan }),
      entry: 'announce',
      initial: 'new',
      states: { new: {}, late: { on: { early: 'new' } } },
      invoke: { src: 'provision' },
      after: { 1000: { actions: () => void ran.timer++ } },
      on: {
        touch: { actions: () => {} },
        guarded: { guard: () => false },
        invalid: { actions: () => {} },
        objectInGuard: { guard: throwing(new IsochronError('NO', 422, 'no')) },
        object: { actions: throwing(new IsochronError('NO', 422, 'no')) },
        crash: { actions: throwing(new Error('broken')) },
      },
    }),
    input: () => ({ plan: 'default' }),
    effects: (world) => ({
      announce: () => {
        ran.entry++;
        void world.actor(audit, 'all').send({ type: 'note' });
      },
    }),
    accepts: z.looseObject({ type: z.string().refine((type) => type !== 'invalid') }),
    defers: ['early'],
    durable,
    restore: { idempotent: true },
  });
  const deployment = createDeployment(kind);
  const children = [keyed(tenant, { historyMs: 60_000 }), keyed(audit)];
  return { ...(await deployment.start(children)), ...deployment, children, tenant, ran };
};

const handledTypes = ['touch', 'early'];
/** XState wraps the error of a guard, so even a business error is a crash there. */
const throwingTypes = ['object', 'objectInGuard', 'crash'];
const types = [...handledTypes, ...throwingTypes, 'unknown', 'guarded', 'invalid'];
const calls = fc.array(
  fc.oneof(
    fc.record({ call: fc.constantFrom('send', 'request'), type: fc.constantFrom(...types) }),
    fc.record({ call: fc.constantFrom('snapshot', 'waitFor', 'create'), type: fc.constant('') }),
  ),
  { minLength: 1, maxLength: 5 },
);

describe.each(storageKinds)('on %s', (kind) => {
  test(
    'only a handled event or `create` creates an actor, starts its work and supplies its input',
    { tags: 'slow' },
    () =>
      fc.assert(
        fc.asyncProperty(calls, fc.boolean(), async (drawn, isConcurrent) => {
          const { system, settle, clock, tenant, ran, stop } = await setUp(kind);
          // An action that throws restarts an existing actor, and so repeats its task. That is not the subject here.
          const creatorIndex = drawn.findIndex(({ call, type }) => call === 'create' || handledTypes.includes(type));
          const steps = drawn.filter(
            ({ type }, index) => creatorIndex < 0 || index <= creatorIndex || !throwingTypes.includes(type),
          );
          const ref = system.actor(tenant, 'a');
          ref.subscribe(() => {});
          const perform = ({ call, type }: (typeof steps)[number], index: number): Promise<unknown> => {
            const input = { plan: `plan-${index}` };
            if (call === 'send') return wasHandled(ref.send({ type }));
            if (call === 'request') return ref.request({ type }, { input });
            if (call === 'create') return system.create(tenant, 'a', input);
            return call === 'snapshot' ? ref.snapshot() : ref.waitFor(() => true);
          };
          if (isConcurrent) await settle(Promise.all(steps.map(perform)));
          else for (const [index, step] of steps.entries()) await settle(perform(step, index));
          await clock.advance(3_000);

          const count = creatorIndex < 0 ? 0 : 1;
          const thrownCount = steps.filter(({ type }) => throwingTypes.includes(type)).length;
          expect(ran).toEqual({ entry: count + thrownCount, task: count, timer: count });
          expect((await settle(system.peek(audit, 'all')))?.context.count ?? 0).toBe(count);
          expect((await settle(system.keys(tenant))).total).toBe(count);
          const creator = steps[creatorIndex];
          const plan = creator && (creator.call === 'send' ? 'default' : `plan-${creatorIndex}`);
          expect((await settle(system.peek(tenant, 'a')))?.context.plan).toBe(plan);
          const [firstStep] = await settle(system.history(tenant, 'a'));
          expect(firstStep?.snapshot.context).toEqual(plan && { plan });
          await stop();
        }),
        { numRuns: 40 },
      ),
  );

  test('a key without an actor shows its initial state, and a wait sees the actor that is created later', async () => {
    const { system, settle, tenant } = await setUp(kind);
    const ref = system.actor(tenant, 'a');
    expect((await settle(ref.snapshot())).context).toEqual({ plan: 'default' });
    const waiting = ref.waitFor(({ context }) => context.plan === 'pro');
    await settle(system.create(tenant, 'a', { plan: 'pro' }));
    expect((await settle(waiting)).context).toEqual({ plan: 'pro' });
  });

  test('`create` is stored when it resolves, and does nothing when it is repeated after a crash', async () => {
    const { system, settle, clock, tenant, ran, kill, start, children } = await setUp(kind);
    await settle(system.create(tenant, 'a', { plan: 'pro' }));
    kill();
    const next = await start(children, { name: 'two' });
    expect((await settle(next.system.create(tenant, 'a', { plan: 'free' }))).context).toEqual({ plan: 'pro' });
    await clock.advance(3_000);
    expect(ran).toMatchObject({ entry: 1, timer: 1 });
    expect((await settle(next.system.peek(audit, 'all')))?.context.count).toBe(1);
  });

  test('`create` stores a machine that finishes at once, and rejects if the machine cannot start', async () => {
    const machine = createMachine({
      context: ({ input }) => ({ total: (input as { total: number }).total }),
      initial: 'new',
      states: { new: { always: 'done' }, done: { type: 'final' } },
    });
    const quote = defineActor({ name: 'quote', machine, durable });
    const { start, settle } = createDeployment(kind);
    const { system } = await start([keyed(quote)]);
    await expect(settle(system.create(quote, 'a'))).rejects.toMatchObject({ code: 'SEND_FAILED' });
    expect(await settle(system.peek(quote, 'a'))).toBeUndefined();
    for (const total of [1, 2])
      expect(await settle(system.create(quote, 'a', { total }))).toMatchObject({
        status: 'done',
        context: { total: 1 },
      });
  });

  test("the resent dead letter of a deleted actor's timer does not create the actor again", async () => {
    let entryCount = 0;
    const machine = createMachine({
      entry: () => void entryCount++,
      on: {
        plan: { actions: raise({ type: 'remind' }, { delay: 10 }) },
        remind: { actions: assign({ unstorable: () => () => {} }) },
        close: '.closed',
      },
      initial: 'open',
      states: { open: {}, closed: { type: 'final' } },
    });
    const user = defineActor({ name: 'user', machine, durable });
    const { start, settle, clock } = createDeployment(kind);
    const { system } = await start([keyed(user, { keepMs: 1_000 })]);
    await settle(system.actor(user, 'a').send({ type: 'plan' }));
    await clock.advance(1_000);
    await settle(system.actor(user, 'a').send({ type: 'close' }));
    await clock.advance(60_000);
    expect(await settle(system.peek(user, 'a'))).toBeUndefined();
    expect(await settle(system.deadLettersOf(user).resendAll())).toEqual({ handled: 0, left: 1 });
    expect([entryCount, await settle(system.peek(user, 'a'))]).toEqual([1, undefined]);
  });

  test('an outbox event that the initial state does not take becomes a dead letter, and creates nothing', async () => {
    const { start, stop, settle, clock, tenant, ran } = await setUp(kind);
    await stop();
    const sender = defineActor({
      name: 'sender',
      machine: setup({ actions: { tell: action() } }).createMachine({ on: { go: { actions: 'tell' } } }),
      effects: (world) => ({ tell: () => void world.actor(tenant, 'a').send({ type: 'guarded' }) }),
      durable,
    });
    const { system } = await start([keyed(tenant), keyed(sender)]);
    await settle(system.actor(sender, 's').send({ type: 'go' }));
    await clock.advance(3_000);
    expect((await settle(system.deadLettersOf(tenant).list())).letters).toMatchObject([{ event: { type: 'guarded' } }]);
    expect([ran, await settle(system.peek(tenant, 'a'))]).toEqual([{ entry: 0, task: 0, timer: 0 }, undefined]);
  });
});
