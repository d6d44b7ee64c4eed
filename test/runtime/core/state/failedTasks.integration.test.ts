/** An operator finds and repairs stuck actors, on a real NATS server and in threads and processes. */
// @module-tag slow
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { createMachine, setup } from 'xstate';
import {
  type ChildDefinition,
  checkStore,
  createSystem,
  defineActor,
  defineSupervisor,
  keyed,
  singleton,
  task,
} from '../../../../index.ts';
import { createCli } from '../../../support/cli.ts';
import { recordingLog } from '../../../support/runtime/runtime.ts';
import { type PlainServer, startJetStream } from '../../../support/servers/jetStreamServer.ts';
import { sharedDirectory } from '../../../support/temporary.ts';
import { until } from '../../../support/until.ts';

const folder = sharedDirectory();
let server: PlainServer;
beforeAll(async () => {
  server = await startJetStream(folder);
});
afterAll(() => server.down());

const open = async (children: readonly ChildDefinition[], hasNats = true) => {
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
  const storage = hasNats ? { nats: { servers: server.url } } : { store: ':memory:' };
  const system = await createSystem({ tree, name: 'shop', log: recordingLog([]), namespace: '', ...storage });
  const cli = createCli();
  onTestFinished(async () => {
    await cli.close();
    await system.stop();
  });
  return { system, call: async (...args: string[]) => (await cli.call(...args, '--nats', server.url)).stdout };
};

test('one command repairs 200 actors after an outage, and none is charged twice', async () => {
  let isDown = true;
  /** The provider charges once for each idempotency key, even if its reply is lost. */
  const charges = new Map<string, string>();
  const subscription = defineActor({
    name: 'subscription',
    durable: { version: 1 },
    restore: { idempotent: ['charge'], concurrency: 20 },
    machine: setup({ actors: { charge: task() } }).createMachine({
      initial: 'new',
      states: { new: { on: { start: 'charging' } }, charging: { invoke: { src: 'charge', onDone: 'paid' } }, paid: {} },
    }),
    effects: (world, customer) => ({
      charge: async () => {
        charges.set(await world.idempotencyKey(), customer);
        if (isDown) throw new Error('the provider did not reply');
      },
    }),
  });
  const { system, call } = await open([keyed(subscription)]);
  const customers = Array.from({ length: 200 }, (_, index) => `c${index}`);
  await Promise.all(customers.map((key) => system.actor(subscription, key).send({ type: 'start' })));
  const letters = system.deadLettersOf(subscription);
  await until('all dead letters', async () => (await letters.list({ limit: 1 })).total === 200 || undefined);
  expect(await call('status')).toContain('shop/subscription: 200 dead letters');
  expect(await call('inspect', 'subscription', '--key', 'c7')).toContain('charge  failed');

  isDown = false;
  expect(JSON.parse(await call('dead-letters', 'subscription', '--resend', 'all', '--json'))).toMatchObject({
    handled: 200,
    left: 0,
  });
  await until(
    'all payments',
    async () => (await system.keys(subscription, { state: 'paid' })).total === 200 || undefined,
  );
  expect([...charges.values()].sort()).toEqual(customers.sort());
});

test('the commands show timers, child states and unreadable actors', async () => {
  const reminders = createMachine({ id: 'reminders', initial: 'wait', states: { wait: { after: { 600000: {} } } } });
  const definitionOf = (name: string, state: string) =>
    defineActor({
      name,
      durable: { version: 1 },
      machine: setup({ actors: { reminders } }).createMachine({
        initial: 'new',
        states: { new: { on: { start: state, stay: {} } }, [state]: { invoke: { id: 'nag', src: 'reminders' } } },
      }),
    });
  const plan = definitionOf('plan', 'overdue');
  const sole = definitionOf('sole', 'overdue');
  const old = await open([keyed(plan), singleton(sole)]);
  await old.system.actor(plan, 'fresh').send({ type: 'stay' });
  for (const ref of [old.system.actor(plan, 'late'), old.system.actor(sole)]) {
    await ref.send({ type: 'start' });
    await ref.waitFor(({ value }) => value === 'overdue');
  }
  const pending = /reminders {2}running.*in the state wait.*after 10 min {2}waiting {2}\(nag\)\s+due \d{4}/s;
  expect(await old.call('inspect', 'shop/sole')).toMatch(pending);
  expect(await old.call('inspect', 'plan', '--key', 'late')).toMatch(pending);
  await old.system.stop();

  const changed = definitionOf('plan', 'unpaid');
  const { checked } = await checkStore([changed, definitionOf('sole', 'unpaid')], server.url);
  expect(checked).toMatchObject([{ stuck: [{ keys: ['late'] }] }, { stuck: [{ keys: ['sole'] }] }]);
  const { call } = await open([keyed(changed)]);
  expect(await call('status')).toContain('shop/plan: 1 unreadable actor;');
  expect(await call('ps', '--keyed', 'plan', '--status', 'unreadable')).toBe('late\n');
  expect(await call('inspect', 'plan', '--key', 'late')).toContain('unreadable: the machine has no state "overdue"');
});

test.each([
  ['thread', false],
  ['process', true],
] as const)('a singleton in a %s runs its failed task again (on NATS: %s)', async (isolation, hasNats) => {
  const { invoice } = await import(new URL('../../../support/durable/isolatedInvoice.mjs', import.meta.url).href);
  const { system } = await open([singleton(invoice, { isolation })], hasNats);
  const ref = system.actor(invoice);
  const letters = system.deadLettersOf(invoice);
  const countIs = (count: number) => async () => (await letters.list()).total === count || undefined;
  for (const failures of [1, 2]) {
    await ref.send({ type: 'cancel' });
    await ref.send({ type: 'start' });
    await until('the restart', () => {
      const [child] = system.tree().children;
      return (child?.restarts === failures && child.status === 'running') || undefined;
    });
    await until('the dead letter', countIs(failures));
  }
  await letters.resendAll();
  await ref.waitFor(({ value }) => value === 'paid');
  // Only one task was still waiting, so the other dead letter stays.
  await until('the refused dead letter', countIs(1));
  expect((await letters.list()).letters).toMatchObject([{ isInternal: true }]);
});
