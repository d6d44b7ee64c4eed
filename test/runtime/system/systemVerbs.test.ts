/** What operators read contains no secrets, and reading changes nothing. */

import { expect, test } from 'vitest';
import { type AnyEventObject, assign, createMachine, fromPromise } from 'xstate';
import { actor, defineActor, keyed, singleton } from '../../../index.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { createDeployment } from '../../support/durable/deployment.ts';
import { wasHandled } from '../../support/durable/sends.ts';
import { connectOperator } from '../../support/runtime/operator.ts';

const login = {
  url: 'postgres://app:sesame@db.example/shop',
  password: 'sesame',
  headers: new Map([['Authorization', 'sesame']]),
  amount: 10n,
};

const setUp = async () => {
  const { start, settle, clock } = createDeployment();
  let tasks = 0;
  const tenant = defineActor({
    name: 'tenant',
    operable: ['password'],
    durable: { version: 1, index: ['login'] },
    restore: { idempotent: [] },
    machine: createMachine({
      invoke: { src: fromPromise(async () => void tasks++) },
      on: {
        password: {
          actions: assign(({ event }) => {
            if (event.fails) throw new Error(`cannot reach ${event.login.url}`);
            return { login: event.login };
          }),
        },
      },
    }),
  });
  const { system, hub, broker } = await start([
    keyed(tenant, { historyMs: 60_000, idleMs: 100 }),
    singleton(tenant, { name: 'sole' }),
  ]);
  const bus = connectOperator(hub, clock);
  const viewerBus = hub.connect({ cluster: 'local', node: 'viewer', clock, random: createSeededRandom(8) });
  await settle(system.actor('sole').snapshot());
  tasks = 0;
  return {
    system,
    tenant,
    settle,
    clock,
    broker,
    tasks: () => tasks,
    send: (fails: boolean) => settle(wasHandled(system.actor(tenant, 'a').send({ type: 'password', login, fails }))),
    call: (verb: string, request: object = {}) =>
      settle(bus.ask('one', verb, { id: 'one/tenant', key: 'a', ...request }, { timeoutMs: 55_000 })),
    callAsViewer: (verb: string, request: object = {}) =>
      settle(viewerBus.ask('one', verb, { id: 'one/tenant', key: 'a', ...request })),
  };
};

test('no reply to an operator contains a password', async () => {
  const { send, call } = await setUp();
  await send(false);
  await send(true);
  for (const verb of ['supervisor.deadLetters', 'actor.letters', 'actor.history', 'actor.snapshot', 'actor.keys']) {
    const text = JSON.stringify(await call(verb, { details: true }));
    expect(text, verb).toContain('db.example');
    expect(text, verb).not.toContain('sesame');
  }
});

test('resending an edited copy of a dead letter keeps the values that were redacted in it', async () => {
  const { send, call, system, tenant, settle } = await setUp();
  await send(true);
  const { letters } = (await call('actor.letters')) as { letters: { number: number; event: AnyEventObject }[] };
  const { number, event } = letters[0]!;
  await call('actor.resend', { letter: number, event: { fails: false, login: { ...event.login, user: 'ann' } } });
  expect((await settle(system.peek(tenant, 'a')))?.context.login).toEqual({ ...login, user: 'ann' });
});

test('reads neither create an actor nor activate a stored one', async () => {
  const { send, call, system, tenant, settle, clock, tasks } = await setUp();
  await send(false);
  await clock.advance(1_000);
  for (const key of ['a', 'mistyped'])
    for (const verb of ['actor.snapshot', 'actor.history', 'actor.letters', 'live.watch']) {
      await call(verb, { key, actor: 'tenant', ttlMs: 1_000 });
      expect(system.tree().children[0]?.state, verb).toBe('0 awake');
    }
  expect(tasks()).toBe(1);
  expect((await settle(system.keys(tenant))).total).toBe(1);
});

test('only an operator can activate a keyed actor by reading it', async () => {
  const { send, call, callAsViewer, system, clock } = await setUp();
  const status = () => system.tree().children[0]?.state;
  await send(false);
  await clock.advance(1_000);
  expect(await callAsViewer('actor.snapshot', { wakes: true })).toMatchObject({ actor: 'tenant' });
  expect(status()).toBe('0 awake');
  await call('actor.snapshot', { wakes: true });
  expect(status()).toBe('1 awake');
});

test('a viewer can change nothing, even if the server lets its requests through', async () => {
  const { send, callAsViewer } = await setUp();
  await send(false);
  const commands = ['stop', 'start', 'restart', 'kill'].map((command) => `supervisor.${command}`);
  commands.push('lane.pause', 'lane.resume', 'lane.cancelAll');
  for (const verb of ['actor.send', 'actor.interrupt', 'actor.delete', 'actor.resend', 'actor.discard', ...commands])
    await expect(
      callAsViewer(verb, { event: { type: 'password' }, letter: 1, task: 'a', lane: 'a' }),
      verb,
    ).rejects.toMatchObject({
      code: 'BUS_DENIED',
    });
});

test('an event that crashes a keyed actor is not reported as rejected', async () => {
  const { call } = await setUp();
  await expect(call('actor.send', { event: { type: 'password', login: {}, fails: true } })).rejects.toThrow(
    "failed to handle the event password for the key 'a' (crashed)",
  );
});

test('an event whose outcome is unknown is not reported as rejected', async () => {
  const { call, broker } = await setUp();
  broker.close();
  await expect(call('actor.send', { event: { type: 'password' } })).rejects.toThrow('may still be handled');
});

test('a singleton on a broker can be inspected', async () => {
  const { call } = await setUp();
  expect(await call('actor.snapshot', { id: 'one/sole', key: undefined })).toMatchObject({ actor: 'tenant' });
});

test('an event that crashes a temporary actor is reported as failed, and the tree reports the crash', async () => {
  const { start, settle, clock } = createDeployment();
  const crash = (): never => {
    throw new Error('boom');
  };
  const machine = createMachine({ on: { boom: { actions: crash } } });
  const { hub } = await start([
    actor(defineActor({ name: 'temp', operable: ['boom'], machine }), { restart: 'temporary' }),
  ]);
  const bus = connectOperator(hub, clock);
  expect(await settle(bus.ask('one', 'actor.send', { id: 'one/temp', event: { type: 'boom' } }))).toEqual({
    done: true,
    report: { effect: 'failed', reason: 'crashed', error: 'boom' },
  });
  expect(await settle(bus.ask('one', 'supervisor.tree', {}))).toMatchObject({
    detachedCrashes: [{ id: 'one/temp', supervisorId: 'one', exit: { type: 'error' } }],
  });
});
