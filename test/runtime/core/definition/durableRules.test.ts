/** A durable definition is refused if it could lose or repeat a side effect without saying so. */
import { describe, expect, test } from 'vitest';
import {
  type AnyStateMachine,
  and,
  assign,
  createMachine,
  enqueueActions,
  fromCallback,
  fromPromise,
  not,
  setup,
  spawnChild,
} from 'xstate';
import { action, actor, defineActor, defineJob, fromJob, task } from '../../../../index.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';
import { kinds, restartable } from '../../../support/durable/restarts.ts';

const durable = { version: 1 };
const define = (machine: AnyStateMachine, options: object = { durable }) =>
  defineActor({ name: 'order', machine, ...options } as never);

const charging = setup({ actors: { charge: task() } }).createMachine({ invoke: { src: 'charge' } });

test.each<[string, AnyStateMachine, string]>([
  ['a placeholder', charging, "['charge']"],
  ['an inline promise', createMachine({ invoke: { src: fromPromise(async () => {}) } }), 'true'],
  ['a spawned promise', createMachine({ entry: spawnChild(fromPromise(async () => {})) }), 'true'],
  ['the task of an invoked machine', createMachine({ invoke: { src: charging } }), "['charge']"],
  ['the task of a spawned machine', createMachine({ entry: spawnChild(charging) }), "['charge']"],
])('%s requires `restore.idempotent`, and the error shows both choices', (_, machine, listing) => {
  expect(() => define(machine)).toThrow(`restore: { idempotent: ${listing} }`);
  expect(() => define(machine)).toThrow('restore: { idempotent: [] }');
  expect(() => define(machine, { durable, restore: { idempotent: [] } })).not.toThrow();
  expect(() => define(machine, {})).not.toThrow();
});

test.each<[string, AnyStateMachine, string]>([
  ['an entry action', createMachine({ entry: 'notfy' }), "the action 'notfy'"],
  ["a transition's action", createMachine({ on: { pay: { actions: { type: 'notfy' } } } }), "the action 'notfy'"],
  ['an invoked actor', createMachine({ invoke: { src: 'pya' } }), "the actor 'pya'"],
  ['a spawned actor', createMachine({ entry: spawnChild('pya') }), "the actor 'pya'"],
  ["a child's action", createMachine({ invoke: { src: createMachine({ exit: 'notfy' }) } }), "the action 'notfy'"],
])('%s without an implementation is refused for every actor', (_, machine, part) => {
  for (const kind of [{ durable }, {}])
    expect(() => define(machine, kind)).toThrow(`uses ${part}, but does not implement it`);
});

const callback = fromCallback(() => {});

test.each<[string, (transition: object) => object]>([
  ['`on`', (pay) => ({ on: { pay } })],
  ['a later branch', (branch) => ({ on: { pay: [{ guard: () => false }, branch] } })],
  ['`always`', (always) => ({ always })],
  ['`after`', (transition) => ({ after: { 5: transition } })],
  ['`initial`', (transition) => ({ initial: { target: 'b', ...transition }, states: { b: {} } })],
  ['`onDone` of a state', (onDone) => ({ onDone })],
  ['`route`', (route) => ({ id: 'a', route })],
  ['`onDone` of a child', (onDone) => ({ invoke: { src: callback, onDone } })],
  ['`onError`', (onError) => ({ invoke: [{ src: callback, onError }] })],
  ['`onSnapshot`', (onSnapshot) => ({ invoke: { src: callback, onSnapshot } })],
  ['a child machine', (pay) => ({ invoke: { src: createMachine({ on: { pay } }) } })],
])('a transition in %s may have only the keys that XState reads', (_, createState) => {
  const defineWith = (transition: object, kind: object) => () =>
    define(createMachine({ initial: 'a', states: { a: createState(transition) } }), kind);
  for (const kind of [{ durable }, {}]) {
    // The development build of XState refuses `cond` itself, so the message is not checked further.
    expect(defineWith({ cond: () => false }, kind)).toThrow('cond');
    for (const key of ['action', 'in', 'delay'])
      expect(defineWith({ [key]: 1 }, kind)).toThrow(`with the key '${key}', which XState 5 ignores`);
    const valid = { guard: () => false, actions: [], reenter: true, description: 'Pays.', meta: {} };
    expect(defineWith(valid, kind)).not.toThrow();
  }
});

test.each<[string, unknown, string]>([
  ['an action', 'notfy', "the action 'notfy'"],
  ['an action with parameters', { type: 'notfy', params: 1 }, "the action 'notfy'"],
  ['an actor', spawnChild('pya'), "the actor 'pya'"],
  ['the machine of a new child', spawnChild(createMachine({ on: { pay: { action: 'notify' } as never } })), "'action'"],
])('an event fails if it enqueues %s with an unknown name', async (_, enqueued, part) => {
  const actions = enqueueActions(({ enqueue }) => enqueue(enqueued as never));
  const it = await restartable('keyed', createMachine({ on: { pay: { actions } } }));
  expect(await it.settled(it.ref().request({ type: 'pay' }))).toMatchObject({ outcome: 'failed', reason: 'crashed' });
  const { letters } = await it.system().deadLettersOf(it.definition()).list();
  expect(letters.map(({ error }) => error)).toEqual([expect.stringContaining(part)]);
});

test('an unknown name in `enqueueActions` also crashes an actor that is not durable', async () => {
  const machine = createMachine({ on: { pay: { actions: enqueueActions(({ enqueue }) => enqueue('notfy')) } } });
  const it = await restartable('durable', machine, { durable: undefined } as never);
  await it.send('pay');
  expect(it.system().deadLetters().letters).toMatchObject([{ reason: 'crashed', event: { type: 'pay' } }]);
});

test('jobs and callbacks need no listing', () => {
  const ship = fromJob(defineJob({ name: 'ship', run: () => {} }));
  expect(() => define(createMachine({ invoke: [{ src: ship }, { src: fromCallback(() => {}) }] }))).not.toThrow();
});

const mail = async (): Promise<void> => {};

test.each<[string, AnyStateMachine]>([
  ['`setup`', setup({ actions: { mail } }).createMachine({})],
  [
    '`provide`',
    setup({ actions: { mail: () => {} } })
      .createMachine({})
      .provide({ actions: { mail } }),
  ],
  ['`entry`', createMachine({ entry: mail })],
  ['`exit`', createMachine({ initial: 'a', states: { a: { exit: [mail] } } })],
  ['`initial`', createMachine({ initial: { target: 'a', actions: mail }, states: { a: {} } } as never)],
  ['`on`', createMachine({ on: { pay: { actions: mail } } })],
  ['`always`', createMachine({ always: { guard: () => false, actions: mail } })],
  ['`after`', createMachine({ after: { 5: { actions: mail } } })],
  ['`onError`', createMachine({ invoke: { src: fromCallback(() => {}), onError: { actions: mail } } })],
  ['`enqueueActions`', createMachine({ entry: enqueueActions(mail) })],
  ['a spawned machine', createMachine({ entry: spawnChild(createMachine({ entry: mail })) })],
])('an async action in %s is refused, but only for a durable actor', (_, machine) => {
  expect(() => define(machine)).toThrow(/has an async action .* Invoke it as a task/);
  expect(() => define(machine, {})).not.toThrow();
});

test.each<[string, AnyStateMachine, object?]>([
  ['inline guard', createMachine({ on: { pay: { guard: mail as never } } })],
  ['named guard', setup({ guards: { isPaid: mail as never } }).createMachine({})],
  ['combined guard', createMachine({ always: { guard: and([not(mail as never)]) as never, actions: [] } })],
  ['guard of a child', createMachine({ invoke: { src: createMachine({ after: { 5: { guard: mail as never } } }) } })],
  ['`assign`', createMachine({ entry: assign(mail as never) })],
  ['`context`', createMachine({ context: mail as () => object })],
  ['`input`', createMachine({}), { input: mail }],
  ['`effects`', createMachine({}), { effects: mail }],
])('an async %s is refused for every actor', (_, machine, options) => {
  for (const kind of [{ durable }, {}])
    expect(() => define(machine, { ...kind, ...options })).toThrow('must be synchronous');
});

test('an async effect for an action is refused when the actor starts', async () => {
  const machine = setup({ actions: { mail: action() } }).createMachine({});
  const order = defineActor({ name: 'order', machine, durable, effects: () => ({ mail }) });
  await expect(createDeployment('a local store').start([actor(order)])).rejects.toThrow("async action ('mail')");
});

describe.each(kinds)('a %s actor', (kind) => {
  const failLater = (): Promise<void> => Promise.reject(new Error('connection refused'));
  const named = setup({ actions: { mail: failLater, effect: action() } });

  test.each<[string, object]>([
    ['an inline action', { entry: failLater }],
    ['a named action', { entry: 'mail' }],
    ['an effect', { entry: 'effect' }],
    ['an enqueued action', { entry: enqueueActions(({ enqueue }) => enqueue(failLater)) }],
    ['an action of a child machine', { invoke: { src: createMachine({ entry: failLater }) } }],
    ['an action of a final state', { type: 'final', entry: failLater }],
  ])('gets a dead letter if the promise of %s rejects', async (_, paid) => {
    const machine = named.createMachine({ initial: 'unpaid', states: { unpaid: { on: { pay: 'paid' } }, paid } });
    const it = await restartable(kind, machine, { effects: () => ({ effect: failLater }) });
    await it.send('pay');
    const letters =
      kind === 'singleton'
        ? (await it.settled(it.system().deadLettersOf(it.definition()).list())).letters.map(({ event }) => event)
        : await it.deadLetters();
    expect(letters.map(({ type, error }) => [type, String(error)])).toEqual([
      ['isochron.action', 'Error: connection refused'],
    ]);
  });
});

test('an action whose timer is rolled back and retried leaves no dead letter', async () => {
  let runCount = 0;
  const crashOnce = (): void => {
    if (++runCount === 1) throw new Error('a bug');
  };
  const machine = setup({ actions: { call: action() } }).createMachine({
    on: { open: { actions: () => {} } },
    after: { 1000: { actions: ['call', crashOnce] } },
  });
  const it = await restartable('keyed', machine, { effects: (world) => ({ call: () => world.idempotencyKey() }) });
  await it.send('open');
  await it.run.clock.advance(60_000);
  expect([runCount, await it.deadLetters()]).toEqual([2, []]);
});
