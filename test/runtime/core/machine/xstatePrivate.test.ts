/** Tests each private XState API separately, so that a failure after an upgrade names what has changed. */
import { expect, test } from 'vitest';
import {
  type AnyMachineSnapshot,
  assign,
  createActor,
  createMachine,
  fromCallback,
  fromObservable,
  fromTransition,
  type InspectionEvent,
  raise,
  setup,
  spawnChild,
} from 'xstate';
import {
  builtInActionOf,
  collectMicrosteps,
  createErrorEvent,
  createSandboxScope,
  delayedSendsOf,
  handlesErrorEvent,
  hasStateId,
  inertLogic,
  interceptEvents,
  isActorRef,
  isEventHandled,
  isInvokedChild,
  isObservableSnapshot,
  replaceLogic,
  replaceTimersById,
  reserveIds,
  resumeSnapshotSync,
  runningActorsOf,
  sendLater,
  stopChildSilently,
  stopDescendants,
  syncsSnapshots,
  trackActors,
} from '../../../../runtime/core/machine/xstatePrivate.ts';

const machine = setup({
  types: { context: {} as { count: number }, events: {} as { type: 'go' } | { type: 'a.b' } | { type: 'back' } },
  actors: { other: createMachine({}) },
}).createMachine({
  id: 'door',
  context: { count: 0 },
  initial: 'closed',
  states: {
    closed: { on: { go: { target: 'open', actions: [assign({ count: 1 }), raise({ type: 'back' })] } } },
    open: { on: { 'a.*': {}, back: 'left' }, invoke: { id: 'beside', src: 'other' }, after: { 50: 'closed' } },
    left: { always: { guard: () => false, target: 'closed' }, on: { back: 'open' } },
  },
});

const started = (value = 'closed') => {
  const snapshot = machine.resolveState({ value, context: { count: 0 } } as never);
  const actor = createActor(machine, { snapshot });
  actor.start();
  return { actor, snapshot: () => actor.getSnapshot() as AnyMachineSnapshot };
};

test('inspectors receive each transition: `@xstate.microstep` with `_transitions`', () => {
  const { actor, snapshot } = started();
  const scope = createSandboxScope(actor, () => {});
  const { taken } = collectMicrosteps(scope, () =>
    machine.transition(snapshot() as never, { type: 'go' }, scope as never),
  );
  expect(taken).toEqual([
    { from: 'closed', to: ['open'], event: 'go' },
    { from: 'open', to: ['left'], event: 'back' },
  ]);
});

test('every event passes through `_relay`, including those between actors', () => {
  const actor = createActor(
    createMachine({ invoke: { src: fromCallback(({ sendBack }) => sendBack({ type: 'hello' })) } }),
  );
  const types: string[] = [];
  const relay = interceptEvents(actor, (source, target, event) => {
    types.push(event.type);
    relay(source, target, event);
  });
  actor.start().send({ type: 'outside' });
  expect(types).toEqual(['hello', 'outside']);
});

test('a system registers its running actors, which can be stopped after their parent failed: `_register`, `_stop`', () => {
  let isRunning = false;
  const ticker = fromCallback(() => {
    isRunning = true;
    return () => {
      isRunning = false;
    };
  });
  const fail = (): never => {
    throw new Error('a bug');
  };
  const actor = createActor(createMachine({ entry: spawnChild(ticker), on: { fail: { actions: fail } } }));
  trackActors(actor, () => {});
  actor.subscribe({ error: () => {} });
  actor.start().send({ type: 'fail' });
  expect([isRunning, runningActorsOf(actor).map(isActorRef)]).toEqual([true, [true]]);
  stopDescendants(actor, fail);
  expect([isRunning, runningActorsOf(actor)]).toEqual([false, []]);
  expect({ ...builtInActionOf(spawnChild(ticker, { id: 'a' })) }).toMatchObject({
    type: 'xstate.spawnChild',
    src: ticker,
    id: 'a',
  });
});

test('a system numbers its anonymous actors: `_bookId`', () => {
  const { actor } = started();
  const next = Number(createActor(inertLogic).id.slice('x:'.length)) + 1;
  reserveIds(actor, new Set([`x:${next}`]));
  expect(createActor(inertLogic, { parent: actor }).id).toBe(`x:${next + 1}`);
});

test('a child reports snapshots and can be stopped externally: `_syncSnapshot`, `_snapshot`, `_unregister`', () => {
  const parent = createActor(
    createMachine({ context: { reports: 0 }, on: { 'xstate.snapshot.child': { actions: assign({ reports: 1 }) } } }),
  ).start();
  const child = createActor(
    fromTransition((count: number) => count + 1, 0),
    { parent, id: 'child', systemId: 'it' },
  ).start();
  resumeSnapshotSync(child);
  expect([syncsSnapshots(child), parent.getSnapshot().context.reports]).toEqual([true, 0]);
  child.send({ type: 'count' });
  expect(parent.getSnapshot().context.reports).toBe(1);
  stopChildSilently(child, { status: 'error' });
  expect([child.getSnapshot().status, parent.system.get('it')]).toEqual(['error', undefined]);
  const observable = createActor(fromObservable(() => ({ subscribe: () => ({ unsubscribe: () => {} }) })));
  expect([observable, child].map((one) => isObservableSnapshot(one.getSnapshot()))).toEqual([true, false]);
});

test('a machine reports which transitions an event would take: `getTransitionData`', () => {
  const invoke = { id: 'handled', src: inertLogic, onError: {} };
  const snapshot = createActor(createMachine({ invoke, on: { '*': {} } })).getSnapshot();
  expect(['handled', 'other'].map((id) => handlesErrorEvent(snapshot, createErrorEvent(id, 'why')))).toEqual([
    true,
    false,
  ]);
});

test('a snapshot exposes its active states with their transitions and invocations: `_nodes`', () => {
  const { actor, snapshot } = started('left');
  expect(['back', 'go', 'xstate.stop'].map((type) => isEventHandled(snapshot(), type))).toEqual([true, false, true]);
  actor.send({ type: 'back' });
  expect(['a.b', 'ab', 'back'].map((type) => isEventHandled(snapshot(), type))).toEqual([true, false, true]);
  expect(['beside', 'spawned'].map((id) => isInvokedChild(snapshot(), id))).toEqual([true, false]);
});

test('a machine indexes its states by id: `idMap`', () => {
  expect(['door.open', 'door', 'door.gone'].map((id) => hasStateId(machine, id))).toEqual([true, true, false]);
});

test('an actor system lists and schedules delayed events: `_scheduledEvents`, `scheduler`', () => {
  const timers: number[] = [];
  const clock = { setTimeout: (_run: unknown, ms: number) => timers.push(ms), clearTimeout: () => {} };
  const actor = createActor(machine, { clock });
  actor.start();
  sendLater(actor, actor, { type: 'back' }, 70, 'mine');
  const [sent] = delayedSendsOf(actor);
  expect(sent).toMatchObject({ source: actor, target: actor, event: { type: 'back' }, delay: 70, id: 'mine' });
  expect(timers).toEqual([70]);
});

test('a delayed event can be made to cancel the one with its id: `scheduler.cancel`', () => {
  const cleared: number[] = [];
  const clock = { setTimeout: (_run: unknown, ms: number) => ms, clearTimeout: (ms: number) => cleared.push(ms) };
  const actor = createActor(machine, { clock });
  replaceTimersById(actor);
  actor.start();
  for (const delayMs of [70, 80, 90]) sendLater(actor, actor, { type: 'back' }, delayMs, 'mine');
  expect([cleared, delayedSendsOf(actor).map(({ delay }) => delay)]).toEqual([[70, 80], [90]]);
});

test('an actor can be created from the class of another, and its logic replaced before it starts', () => {
  const { actor } = started();
  expect(createSandboxScope(actor, () => {}).self.getSnapshot()).toMatchObject({ status: 'active' });
  const inspect = ({ type, actorRef }: InspectionEvent): void => {
    if (type === '@xstate.actor') replaceLogic(actorRef, () => inertLogic);
  };
  const failing = createMachine({
    entry: () => {
      throw new Error('a real effect');
    },
  });
  const idle = createActor(failing, { inspect });
  idle.start();
  expect(idle.getSnapshot()).toEqual({ status: 'active', output: undefined, error: undefined });
});
