/**
 * Prints how many times as many function calls an actor needs when it is ten times as large. It is a program of its
 * own, because counting calls turns off the optimiser for a whole process. Its argument is a directory for the stores.
 */
import { Session } from 'node:inspector/promises';
import { join } from 'node:path';
import { assign, createMachine, enqueueActions, setup } from 'xstate';
import { createSystem, defineActor, keyed, task } from '../../../../dist/index.js';

const dayMs = 86_400_000;
const session = new Session();
session.connect();
await session.post('Profiler.enable');
await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: false });

const countCalls = async (run) => {
  await session.post('Profiler.takePreciseCoverage');
  await run();
  const { result } = await session.post('Profiler.takePreciseCoverage');
  return result.flatMap(({ functions }) => functions).reduce((sum, { ranges }) => sum + ranges[0].count, 0);
};

const indicesOf = (count) => Array.from({ length: count }, (_, index) => index);
const repeat = (act) =>
  enqueueActions(({ enqueue, event }) => {
    for (const index of indicesOf(event.count)) act(enqueue, `part-${index}`);
  });

const machine = setup({
  actors: { lot: createMachine({ context: { bids: 0 }, after: { [dayMs]: {} } }), call: task(), charge: task() },
}).createMachine({
  context: { touches: 0, refs: [] },
  on: {
    touch: { actions: assign({ touches: ({ context }) => context.touches + 1 }) },
    machines: { actions: repeat((enqueue, id) => enqueue.spawnChild('lot', { id })) },
    refs: { actions: assign({ refs: ({ spawn, event }) => indicesOf(event.count).map(() => spawn('lot')) }) },
    timers: { actions: repeat((enqueue, id) => enqueue.raise({ type: 'touch' }, { id, delay: dayMs })) },
    idempotentTasks: { actions: repeat((enqueue, id) => enqueue.spawnChild('call', { id })) },
    otherTasks: { actions: repeat((enqueue, id) => enqueue.spawnChild('charge', { id })) },
  },
});

const measure = async (type, count) => {
  let onKey = () => {};
  const effects = (world) => {
    const call = () => world.idempotencyKey().then((key) => new Promise(() => onKey(key)));
    return { call, charge: call };
  };
  const definition = defineActor({
    name: 'it',
    machine,
    effects,
    durable: { version: 1 },
    restore: { idempotent: ['call'] },
  });
  const store = join(process.argv[2], `${type}-${count}.db`);
  const open = () => createSystem({ store, children: [keyed(definition, { shutdown: 1 })], staysUp: true });
  const keys = new Set();
  /** Resolves once this many more tasks have their keys. */
  const whenStarted = (taskCount) =>
    new Promise((resolve) => {
      let remainingCount = taskCount;
      onKey = (key) => keys.add(key) && --remainingCount === 0 && resolve();
      if (taskCount === 0) resolve();
    });
  let system = await open();
  const send = async (event) => {
    if (!(await system.actor(definition, 'a').send(event))) throw new Error(`'${event.type}' was not handled`);
  };
  const taskCount = type.endsWith('Tasks') ? count : 0;
  const costs = {
    growth: await countCalls(() => Promise.all([whenStarted(taskCount), send({ type, count })])),
    event: await countCalls(() => send({ type: type === 'timers' ? type : 'touch', count })),
  };
  await system.stop();
  // Each interrupted task is an event of its own.
  if (type === 'otherTasks') return costs;
  costs.restore = await countCalls(async () => {
    const started = whenStarted(taskCount);
    system = await open();
    await Promise.all([started, send({ type: 'touch' })]);
  });
  await system.stop();
  if (keys.size !== taskCount) throw new Error(`${taskCount} tasks had ${keys.size} keys`);
  return costs;
};

const door = defineActor({
  name: 'door',
  durable: { version: 1 },
  defers: ['pass'],
  machine: createMachine({
    initial: 'closed',
    states: { closed: { on: { open: 'open' } }, open: { on: { pass: {} } } },
  }),
});

/** Each event is still looked at, but it must not be encoded again for each other one. */
const measureRelease = async (fieldCount) => {
  const system = await createSystem({ store: ':memory:', children: [keyed(door)], staysUp: true });
  const ref = system.actor(door, 'a');
  await Promise.all(indicesOf(200).map(() => ref.send({ type: 'pass', fields: indicesOf(fieldCount) })));
  const calls = await countCalls(() => ref.send({ type: 'open' }));
  await system.stop();
  return calls;
};

const ratios = { 'release of larger deferred events': (await measureRelease(300)) / (await measureRelease(0)) };
for (const type of ['machines', 'refs', 'timers', 'idempotentTasks', 'otherTasks']) {
  const [small, large] = [await measure(type, 30), await measure(type, 300)];
  for (const name of Object.keys(small)) ratios[`${name} with ${type}`] = large[name] / small[name];
}
process.stdout.write(JSON.stringify(ratios));
