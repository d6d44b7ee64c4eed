/** Every attempt of an idempotent task or an inline job gets the input as it first was. */
import { expect, test } from 'vitest';
import { fromPromise, setup } from 'xstate';
import { defineJob, jobs, task } from '../../../../index.ts';
import { copyInput } from '../../../../runtime/core/messaging/copyEvent.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';
import { kinds, restartable } from '../../../support/durable/restarts.ts';

interface Order {
  readonly cart: { total: number };
}

const backoff = { minMs: 20, maxMs: 20 };

/** Adds a fee to its own input, and fails twice. */
const createCharge = (failureCount = 2) => {
  const totals: number[] = [];
  const charge = async ({ cart }: Order): Promise<void> => {
    cart.total += 20;
    if (totals.push(cart.total) <= failureCount) throw new Error('unavailable');
  };
  return { totals, charge };
};

const createMachine = (charge: (order: Order) => Promise<void>, logic: string, hasOnError: boolean) =>
  setup({
    actors: { charge: logic === 'task' ? task() : fromPromise(({ input }: { input: Order }) => charge(input)) },
  }).createMachine({
    context: () => ({ order: { cart: { total: 100 } } }),
    initial: 'idle',
    states: {
      idle: { on: { start: 'charging' } },
      charging: {
        invoke: {
          src: 'charge',
          input: ({ context }) => context.order,
          onDone: 'paid',
          ...(hasOnError && { onError: 'idle' }),
        },
      },
      paid: {},
    },
  });

const scenarios = kinds
  .flatMap((kind) => ['task', 'promise'].map((logic) => ({ kind, logic })))
  .flatMap((rest) => [true, false].map((hasOnError) => ({ ...rest, hasOnError })));

test.each(scenarios)('a retried task gets its first input: %j', async ({ kind, logic, hasOnError }) => {
  const { totals, charge } = createCharge();
  const it = await restartable(kind, createMachine(charge, logic, hasOnError), {
    restore: { idempotent: true, retriesErrors: hasOnError, backoff },
    ...(logic === 'task' && { effects: () => ({ charge }) }),
  } as never);
  await it.send('start');
  await it.run.clock.advance(5_000);
  expect(totals).toEqual([120, 120, 120]);
});

test('an idempotent task gets its first input when its dead letter is resent', async () => {
  const { totals, charge } = createCharge(1);
  const it = await restartable('keyed', createMachine(charge, 'promise', false), {
    restore: { idempotent: true, attempts: 1 },
  });
  await it.send('start');
  await it.settled(it.system().deadLettersOf(it.definition()).resendAll());
  expect(totals).toEqual([120, 120]);
});

test('an input that no attempt changes keeps its identity', async () => {
  const inputs: Order[] = [];
  const charge = async (order: Order): Promise<void> => {
    if (inputs.push(order) === 1) throw new Error('unavailable');
  };
  const restore = { idempotent: true, retriesErrors: true, backoff } as const;
  await (await restartable('keyed', createMachine(charge, 'promise', true), { restore })).send('start');
  expect(inputs).toHaveLength(2);
  expect(inputs[1]).toBe(inputs[0]);
});

test.each([{}, { id: 'a' }])('a retried inline job gets its first input: %j', async (options) => {
  const { totals, charge } = createCharge();
  const job = defineJob({ name: 'charge', retries: 2, retriesErrors: true, run: charge });
  const { start, settle } = createDeployment('a local store');
  const { system } = await start([jobs(job, { isolation: 'inline', keepMs: 60_000, backoff })]);
  await settle(system.pool(job).run({ cart: { total: 100 } }, options));
  expect(totals).toEqual([120, 120, 120]);
});

test('functions, class instances and clients are shared, and the data beside them is copied', () => {
  for (const shared of [() => {}, new AbortController(), { sentCount: 0, send: () => {} }]) {
    expect(copyInput(shared)).toBe(shared);
    const input = { services: { shared }, cart: { total: 100 } };
    const copy = copyInput(input) as typeof input;
    input.cart.total = 120;
    expect(copy.services).toBe(input.services);
    expect(copy.cart).toEqual({ total: 100 });
  }
});
