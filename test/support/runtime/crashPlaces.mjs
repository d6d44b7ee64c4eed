/**
 * A test script in which each actor holds a server, a connection and an interval, and throws once, either inside its
 * statechart or from asynchronous code.
 *
 * It prints one line of JSON that says which actors restarted and which handles the process held at each stage. It
 * imports from dist/.
 */
import { connect, createServer } from 'node:net';
import { emit, fromCallback, fromObservable, fromPromise, setup } from 'xstate';
import { MemoryHub } from '../../../dist/bus/memory.js';
import { createClock } from '../../../dist/runtime/clock/clock.js';
import { defineActor } from '../../../dist/runtime/core/definition/define.js';
import { action, activity, task } from '../../../dist/runtime/core/definition/placeholder.js';
import { installCrashHandlers } from '../../../dist/runtime/core/instance/strayErrors.js';
import { silentLog } from '../../../dist/runtime/observability/log/log.js';
import { createMetrics } from '../../../dist/runtime/observability/metrics/metrics.js';
import { defineSupervisor } from '../../../dist/runtime/supervisor/defineSupervisor.js';
import { actor } from '../../../dist/runtime/supervisor/tree.js';
import { System } from '../../../dist/runtime/system/system.js';
import { createRandom } from '../../../dist/runtime/world/random.js';
import { createMemoryStore } from '../../../dist/storage/memory/store.js';
import { every } from '../../../dist/timing/waiting.js';

const failing = (boom) => ({
  subscribe: ({ error }) => {
    try {
      boom();
    } catch (failure) {
      error(failure);
    }
    return { unsubscribe: () => {} };
  },
});

/** Builds a case whose activity starts code that throws later, without using the World's clock. */
const stray = (last) => ({ state: { invoke: { src: 'last' }, after: { 20: 'calm' } }, last });

/** Maps each actor's name to the state and the effects in which it throws. */
const placesOf = (boom, rejected) => ({
  entry: { state: { entry: 'go' }, go: boom },
  exit: { state: { exit: 'go', always: 'calm' }, go: boom },
  action: { state: { always: { target: 'calm', actions: 'go' } }, go: boom },
  asyncAction: { state: { entry: 'go' }, go: rejected },
  guard: { state: { always: { guard: boom, target: 'calm' } } },
  delay: { state: { after: { broken: 'calm' } } },
  task: { state: { invoke: { src: 'work' } }, work: rejected },
  activity: { state: { invoke: { src: 'last' } }, last: boom },
  promise: { state: { invoke: { src: 'promise' } } },
  callback: { state: { invoke: { src: 'callback' } } },
  callbackInTimer: { state: { invoke: { src: 'callbackInTimer' } } },
  observable: { state: { invoke: { src: 'observable' } } },
  emitListener: { state: { entry: ['listen', 'emitTold'] } },
  inspector: { state: { entry: 'inspect', after: { 1: 'calm' } } },
  circle: { state: { initial: 'a', states: { a: { always: 'b' }, b: { always: 'a' } } } },
  rejection: stray(() => void rejected()),
  afterAwait: stray(() => void pause(5).then(boom)),
  timer: stray(() => setTimeout(boom, 5)),
  interval: stray(() => {
    const interval = setInterval(() => {
      clearInterval(interval);
      boom();
    }, 5);
  }),
  immediate: stray(() => setImmediate(boom)),
  nextTick: stray(() => process.nextTick(boom)),
  reply: stray((_signal, { bus }) => void bus.ask('other', 'health.get', {}, { timeoutMs: 500 }).then(boom)),
  abortListener: stray((signal) => signal.addEventListener('abort', boom)),
});

/** The number of handles per actor: a server, both ends of a connection, and an interval. */
const handlesPerActor = 4;

/** Opens a server, a client connection and an interval, and releases them when `signal` aborts. */
const hold = (clock, signal) => {
  every(clock, 1_000, () => {}, signal);
  const server = createServer((socket) => signal.addEventListener('abort', () => socket.destroy()));
  signal.addEventListener('abort', () => server.close());
  server.listen(0, '127.0.0.1', () => {
    if (signal.aborted) return;
    const client = connect(server.address().port, '127.0.0.1');
    client.on('error', () => {});
    signal.addEventListener('abort', () => client.destroy());
  });
};

const disarmedActors = new Set();
const arm = (name) => () => {
  if (disarmedActors.has(name)) return false;
  disarmedActors.add(name);
  return true;
};

const defineCrashingActor = (name) => {
  const boom = () => {
    throw new Error(name);
  };
  const rejected = () => Promise.reject(new Error(name));
  const {
    state,
    go = () => {},
    work = async () => {},
    last = () => {},
  } = placesOf(boom, rejected)[name] ?? { state: {} };
  return defineActor({
    name,
    machine: setup({
      actions: {
        go: action(),
        listen: ({ self }) => self.on('told', boom),
        emitTold: emit({ type: 'told' }),
        inspect: ({ system }) => system.inspect(boom),
      },
      actors: {
        hold: activity(),
        work: task(),
        last: activity(),
        promise: fromPromise(rejected),
        callback: fromCallback(boom),
        callbackInTimer: fromCallback(() => void setTimeout(boom, 1)),
        observable: fromObservable(() => failing(boom)),
      },
      guards: { arm: arm(name) },
      delays: { broken: boom },
    }).createMachine({
      invoke: { src: 'hold' },
      initial: 'calm',
      states: { calm: { after: { 100: { guard: 'arm', target: 'trouble' } } }, trouble: state },
    }),
    input: () => undefined,
    effects: (world) => ({
      go,
      work,
      last: (_input, signal) => last(signal, world),
      hold: (_input, signal) => hold(world.clock, signal),
    }),
  });
};

const clock = createClock();
const random = createRandom();
const hub = new MemoryHub({ clock });
hub.connect({ cluster: 'test', node: 'other', role: 'validator', clock, random }).answer('health.get', () => ({}));
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const activeHandles = () => process.getActiveResourcesInfo().sort();
const unattributed = [];
installCrashHandlers((error) => unattributed.push(error.message));

const names = [...Object.keys(placesOf()), 'bystander'];
disarmedActors.add('bystander');
const backoff = { minMs: 0, maxMs: 0, jitter: 0, resetAfterMs: 1 };
const system = new System({
  world: {
    clock,
    random,
    bus: hub.connect({ cluster: 'test', node: 'node-1', role: 'validator', clock, random }),
    store: createMemoryStore(),
    identity: { name: 'node-1' },
    log: silentLog,
    metrics: createMetrics(),
    config: {},
  },
  tree: defineSupervisor({
    name: 'group',
    strategy: 'one_for_one',
    intensity: names.length,
    children: names.map((name) => actor(defineCrashingActor(name), { backoff })),
  }),
  onExit: () => setTimeout(() => Promise.reject(new Error('nobody')), 1),
});

/** Waits until `condition` returns true, for at most 40 seconds. */
const until = async (condition) => {
  const deadline = clock.elapsed() + 40_000;
  while (!condition() && clock.elapsed() < deadline) await pause(10);
};
const restarted = () => system.tree().children.filter(({ restarts }) => restarts > 0).length;

// Node opens stdout and stderr lazily. Open them now, and wait for handles left over from module loading to close.
void [process.stdout, process.stderr];
await until(() => !activeHandles().includes('CloseReq'));
const before = activeHandles();
await system.start();
await until(() => restarted() === names.length - 1);
// Wait until the restarted actors have opened their connections again.
await until(() => activeHandles().length === before.length + handlesPerActor * names.length);
const after = activeHandles();
const units = system.tree().children.map(({ actor: name, restarts, status, lastExit }) => ({
  name,
  restarts,
  status,
  why: lastExit?.detail,
}));
system.stop();
await until(() => activeHandles().length === before.length && unattributed.length > 0);
process.stdout.write(JSON.stringify({ units, unattributed, before, after, stopped: activeHandles() }));
