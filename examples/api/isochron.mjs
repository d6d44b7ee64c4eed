/**
 * Examples for each function of `isochron`. They are included in docs/api/. Run them with `node
 * examples/api/isochron.mjs`.
 */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  action,
  activity,
  actor,
  ask,
  callerOf,
  checkStore,
  checkTree,
  createClock,
  createLog,
  createMetrics,
  createSystem,
  createVirtualWorld,
  deadline,
  defineActor,
  defineJob,
  defineMessage,
  defineSupervisor,
  defineVerb,
  delay,
  every,
  fact,
  fromJob,
  hears,
  httpHandler,
  jobs,
  keyed,
  noticesOf,
  now,
  program,
  refuse,
  say,
  serveHealth,
  singleton,
  supervisor,
  task,
  transfer,
  withCaller,
} from 'isochron';
import { assign, setup } from 'xstate';

// ── defineActor, action
const doorMachine = setup({ actions: { ring: action() } }).createMachine({
  initial: 'shut',
  states: {
    shut: { on: { open: { target: 'open', actions: 'ring' } } },
    open: { on: { shut: 'shut' } },
  },
});
let rings = 0;
const door = defineActor({ name: 'door', machine: doorMachine, effects: () => ({ ring: () => void rings++ }) });

// ── createSystem, defineSupervisor, actor
const tree = defineSupervisor({ name: 'house', strategy: 'one_for_one', children: [actor(door)] });
const house = await createSystem({ tree, store: ':memory:' });
house.actor(door).send({ type: 'open' });
assert.equal((await house.actor(door).snapshot()).value, 'open');
assert.equal(rings, 1);

// ── supervisor
const floor = defineSupervisor({ name: 'floor', strategy: 'rest_for_one', children: [actor(door)] });
const tower = defineSupervisor({
  name: 'tower',
  strategy: 'one_for_one',
  children: [supervisor(floor), supervisor({ ...floor, name: 'second', children: [] })],
});
assert.deepEqual(
  tower.children.map(({ definition }) => definition.name),
  ['floor', 'second'],
);

// ── task
const loader = defineActor({
  name: 'loader',
  machine: setup({ actors: { load: task() } }).createMachine({
    initial: 'loading',
    states: { loading: { invoke: { src: 'load', onDone: 'ready', onError: 'broken' } }, ready: {}, broken: {} },
  }),
  effects: () => ({ load: async (_input, signal) => signal.throwIfAborted() }),
});
await house.startChild('house', actor(loader));
await house.actor(loader).waitFor(({ value }) => value === 'ready');

// ── activity, every
const ticker = defineActor({
  name: 'ticker',
  machine: setup({
    actors: { tick: activity() },
    actions: { add: assign({ ticks: ({ context }) => context.ticks + 1 }) },
  }).createMachine({ context: { ticks: 0 }, invoke: { src: 'tick' }, on: { tick: { actions: 'add' } } }),
  effects: ({ clock }) => ({
    tick: (_input, signal, send) => every(clock, 1_000, () => send({ type: 'tick' }), signal),
  }),
});

// ── createVirtualWorld
const { world, clock: virtualClock, pending } = createVirtualWorld();
const simulation = await createSystem({
  children: [actor(ticker)],
  world,
});
await virtualClock.advance(3_600_000);
assert.equal((await simulation.actor(ticker).snapshot()).context.ticks, 3_600);
await simulation.stop();
assert.equal(pending(), 0);

// ── fact, hears
const weather = fact('house.weather');
const station = defineActor({
  name: 'station',
  machine: setup({ actions: { record: assign({ isWet: ({ event }) => event.isWet }) } }).createMachine({
    context: { isWet: false },
    on: { rain: { actions: 'record' } },
  }),
  states: (state) => [state(weather, ({ context }) => context.isWet)],
});
const awning = defineActor({
  name: 'awning',
  machine: setup({}).createMachine({
    initial: 'in',
    states: { in: { on: { wet: 'out' } }, out: { on: { dry: 'in' } } },
  }),
  hears: () => [hears(weather, (isWet) => ({ type: isWet ? 'wet' : 'dry' }))],
});
await house.startChild('house', actor(station));
await house.startChild('house', actor(awning));
house.actor(station).send({ type: 'rain', isWet: true });
await house.actor(awning).waitFor(({ value }) => value === 'out');

// ── noticesOf
const monitor = defineActor({
  name: 'monitor',
  machine: setup({ actions: { record: assign({ exits: ({ context }) => context.exits + 1 }) } }).createMachine({
    context: { exits: 0 },
    on: { ended: { actions: 'record' } },
  }),
  hears: () => [noticesOf(door, ({ type }) => (type === 'ended' ? { type } : undefined))],
});
await house.startChild('house', actor(monitor));
await house.terminateChild('door');
await house.actor(monitor).waitFor(({ context }) => context.exits === 1);

// ── defineVerb, defineMessage, refuse
const price = defineVerb('shop.price');
const changed = defineMessage('shop.changed');
const shop = defineActor({
  name: 'shop',
  machine: setup({ actions: { set: assign({ tea: ({ event }) => event.tea }) } }).createMachine({
    context: { tea: 5 },
    on: { changed: { actions: 'set' } },
  }),
  serves: ({ answer, hear }) => [
    answer(price, ({ context }) => ({ price: context.tea })),
    hear(changed, ({ payload: { tea } }) => (tea > 0 ? { type: 'changed', tea } : refuse('free_tea'))),
  ],
});

// ── ask, say
const till = createVirtualWorld({ name: 'till' });
const shopSystem = await createSystem({
  tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [actor(shop)] }),
  world: till.world,
});
const customer = createVirtualWorld({ name: 'customer', clock: till.clock, hub: till.hub }).world;
say(customer.bus, changed, { tea: 6 });
await till.clock.advance(10);
const answer = ask(customer.bus, price, {}, { to: 'till' });
await till.clock.advance(10);
assert.deepEqual(await answer, { price: 6 });
await shopSystem.stop();

// ── defineJob, jobs
const double = defineJob({ name: 'double', module: import.meta.url, run: ({ number }) => 2 * number });
await house.startChild('house', jobs(double, { isolation: 'inline' }));
assert.equal(await house.pool(double).run({ number: 21 }), 42);

// ── fromJob
const quote = defineActor({
  name: 'quote',
  machine: setup({ actors: { double: fromJob(double) } }).createMachine({
    initial: 'computing',
    states: { computing: { invoke: { src: 'double', input: { number: 21 }, onDone: 'ready' } }, ready: {} },
  }),
});
await house.startChild('house', actor(quote));
await house.actor(quote).waitFor(({ value }) => value === 'ready');

// ── now
// A guard that reads the actor's clock, which is virtual in a test.
const isOverdue = ({ context }) => context.dueMs < now();
assert.equal(isOverdue({ context: { dueMs: 0 } }), true);

// ── keyed
const meter = defineActor({
  name: 'meter',
  machine: setup({ actions: { add: assign({ sum: ({ context, event }) => context.sum + event.kWh }) } }).createMachine({
    context: { sum: 0 },
    on: { read: { actions: 'add' } },
  }),
  durable: { version: 1 },
});
await house.startChild('house', keyed(meter, { project: ({ context: { sum } }) => ({ context: { sum } }) }));
assert.equal(await house.actor(meter, 'Hill Road 7').send({ type: 'read', kWh: 3 }), true);

// ── checkStore
const meterFolder = mkdtempSync(join(tmpdir(), 'meters-'));
const meterStore = join(meterFolder, 'meters.db');
const meterTree = defineSupervisor({ name: 'meters', strategy: 'one_for_one', children: [keyed(meter)] });
const meters = await createSystem({ tree: meterTree, store: meterStore });
await meters.actor(meter, 'Hill Road 7').send({ type: 'read', kWh: 3 });
await meters.stop();
assert.deepEqual((await checkStore([meter], meterStore)).checked, [{ actor: 'meter', total: 1, stuck: [] }]);
rmSync(meterFolder, { recursive: true });

// ── httpHandler
const handler = httpHandler(house, { meter }, { authorize: ({ action }) => action === 'read' });
const response = await handler(new Request('http://localhost/actors/meter/Hill%20Road%207'));
assert.deepEqual((await response.json()).context, { sum: 3 });

// ── withCaller
const signedReading = withCaller({ type: 'read', kWh: 1 }, 'ann');
assert.equal(await house.actor(meter, 'Hill Road 8').send(signedReading), true);

// ── callerOf
const isFromOwner = ({ context, event }) => callerOf(event) === context.owner; // a guard
assert.equal(isFromOwner({ context: { owner: 'ann' }, event: signedReading }), true);

// ── singleton
const billing = defineActor({ ...meter, name: 'billing' });
// With `nats`, one of the connected processes runs the singleton. Without it, this process does.
await house.startChild('house', singleton(billing));

// ── program
const siren = program({
  name: 'siren',
  start: (hooks) => {
    const end = () => hooks.exited({ type: 'shutdown' });
    queueMicrotask(() => hooks.started());
    return {
      id: 'siren',
      view: () => ({ state: 'on', mailbox: 0, isolation: 'inline', pid: null }),
      stop: end,
      kill: end,
    };
  },
});
await house.startChild('house', siren);

// ── checkTree, serveHealth, createMetrics, createClock
const clock = createClock();
const metrics = createMetrics();
const health = await serveHealth({
  port: 0,
  clock,
  metrics,
  about: { cluster: 'home', node: 'house', version: '1' },
  checks: () => [checkTree(house.tree())],
});
assert.equal((await fetch(`${health.url}/livez`)).status, 200);
metrics.count('orders_total', { kind: 'mail' });
assert.match(await (await fetch(`${health.url}/metrics`)).text(), /isochron_orders_total\{kind="mail"\} 1/);
await health.close();

// ── createLog
const log = createLog({ node: 'house', clock, level: 'error' });
log.info('door_opened', { by: 'anna' });

// ── delay, deadline
await delay(clock, 5);
await assert.rejects(
  deadline(clock, 10, (signal) => delay(clock, 60_000, signal)),
  { code: 'DEADLINE_EXCEEDED' },
);

// ── transfer
const image = new Uint8Array(1_000_000);
const event = transfer({ type: 'see', image }, [image.buffer]); // the buffer is moved instead of copied
assert.equal(event.type, 'see');

await house.stop();
