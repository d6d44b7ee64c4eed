/** Tests that a system tolerates invalid events, children that throw when they are stopped, and long names. */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { setup } from 'xstate';
import {
  type ActorWorld,
  action,
  actor,
  type ChildDefinition,
  type ChildHooks,
  createMetrics,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineSupervisor,
  program,
  supervisor,
  UnitNotFoundError,
} from '../../../index.ts';
import { attributeUncaughtErrors } from '../../../runtime/core/instance/strayErrors.ts';
import { actorMeters } from '../../../runtime/observability/metrics/metricsActor.ts';
import { ProcessLifetime } from '../../../runtime/system/processExit.ts';
import { createActorRef } from '../../../runtime/system/ref.ts';
import type { System } from '../../../runtime/system/system.ts';
import { openStore } from '../../../storage/sqlite/store.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { Stage } from '../../support/web/programs.ts';

const machine = setup({
  types: { events: {} as { type: 'go' } | { type: 'end' } },
}).createMachine({ initial: 'on', states: { on: { on: { go: {}, end: 'over' } }, over: { type: 'final' } } });
const quiet = (name: string) => defineActor({ name, machine, input: () => undefined, effects: () => ({}) });

const start = async (...children: ChildDefinition[]) => {
  const virtual = createVirtualWorld();
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
  const system = await createSystem({ tree, world: virtual.world, attributeErrors: false });
  const names = () => system.whichChildren().map(({ name, status }) => `${name} ${status}`);
  return { ...virtual, system, names };
};

describe('a sender', () => {
  test.each([
    ['a text', 'go', "'go'"],
    ['nothing', undefined, 'undefined'],
    ['an object without a type', { go: 1 }, '{ go: 1 }'],
  ])('that sends %s gets a TypeError, and the receiver keeps running', async (_, sent, shown) => {
    const { system } = await start(actor(quiet('one')));
    const message = `an event must be an object with a type, such as { type: 'count' }; got ${shown}`;
    expect(() => system.actor('one').send(sent as never)).toThrow(new TypeError(message));
    expect(system.whichChildren()).toMatchObject([{ status: 'running', incarnation: 1 }]);
  });

  test('gets false when it sends to a supervisor or a `program` child', async () => {
    const below = defineSupervisor({ name: 'below', strategy: 'one_for_one', children: [] });
    const { system } = await start(supervisor(below), new Stage().program('other'));
    for (const name of ['below', 'other']) expect(system.actor(name).send({ type: 'go' })).toBe(false);
    expect(system.deadLetters().letters).toMatchObject([
      { to: 'node-1/below', reason: 'unsendable' },
      { to: 'node-1/other', reason: 'unsendable' },
    ]);
    expect(system.tree().children.map(({ mailbox }) => mailbox)).toEqual([0, 0]);
  });
});

describe('a `program` child', () => {
  const rude = (name: string, how: 'stop' | 'kill'): ChildDefinition => {
    const begin = (hooks: ChildHooks) => {
      hooks.started();
      const end = (asked: string) => () => {
        if (asked === how) throw new Error(`no ${asked}`);
        hooks.exited({ type: 'killed', signal: 'SIGKILL' });
      };
      const view = () => ({ state: '', mailbox: 0, isolation: 'inline', pid: null }) as const;
      return { id: name, view, stop: end('stop'), kill: end('kill') };
    };
    return program({ name, start: begin }, { shutdown: how === 'stop' ? 1_000 : 'kill' });
  };

  test('that throws when it is stopped is killed, and its siblings keep running', async () => {
    const { system, names } = await start(actor(quiet('one')), rude('rude', 'stop'));
    await system.terminateChild('rude');
    expect(names()).toEqual(['rude failed', 'one running']);
    expect(system.tree().children[1]?.lastExit?.detail).toContain('no stop');
    expect(await system.stop()).toEqual({ type: 'shutdown' });
  });

  test('that throws when it is killed is abandoned, and the system can still stop', async () => {
    const { system, names } = await start(actor(quiet('one')), rude('rude', 'kill'));
    await system.terminateChild('rude');
    expect(names()).toEqual(['rude failed', 'one running']);
    await system.restartChild('rude');
    expect(await system.stop()).toEqual({ type: 'shutdown' });
  });

  test('that reports its start after a stop request does not count as started', async () => {
    const stage = new Stage();
    const slow = stage.program('slow', { start: 'later', stop: 'deaf' });
    const { system } = await start();
    const starting = system.startChild('app', slow);
    const settled: string[] = [];
    void starting.catch(({ code }) => settled.push(code));
    const stopping = system.terminateChild('slow').then(() => settled.push('down'));
    stage.hooks('slow').started();
    await Promise.resolve();
    expect(settled).toEqual([]);
    stage.ends('slow', { type: 'shutdown' });
    await stopping;
    await expect(starting).rejects.toMatchObject({ code: 'CHILD_NOT_STARTED' });
  });
});

describe('an actor', () => {
  const talker = (does: (world: ActorWorld) => void) =>
    defineActor({
      name: 'talker',
      machine: setup({ types: { events: {} as { type: 'go' } }, actions: { talk: action() } }).createMachine({
        on: { go: { actions: 'talk' } },
      }),
      input: () => undefined,
      effects: (world) => ({ talk: () => does(world) }),
    });

  test('can address another actor by definition, name or id, and knows its own id', async () => {
    const said: unknown[] = [];
    const one = talker(({ self, actor: of }) => {
      said.push(self.id, of(quiet('two')).id, of(quiet('two'), 'three').id, of('node-2/x').id);
      said.push(of('two').send({ type: 'go' }), of('nobody').send({ type: 'go' }));
      expect(() => of('two').send('go' as never)).toThrow(TypeError);
    });
    const { system } = await start(actor(one), actor(quiet('two')));
    system.actor(one).send({ type: 'go' });
    expect(said).toEqual(['node-1/talker', 'node-1/two', 'node-1/three', 'node-2/x', true, false]);
    expect(system.deadLetters().letters).toMatchObject([{ to: 'node-1/nobody', reason: 'stopped' }]);
  });

  test('cannot send after it has exited, and such sends are counted', async () => {
    const worlds: ActorWorld[] = [];
    const one = talker((world) => void worlds.push(world));
    const { system, world } = await start(actor(one), actor(quiet('two')));
    system.actor(one).send({ type: 'go' });
    await system.terminateChild('talker');
    expect(worlds[0]?.actor('two').send({ type: 'go' })).toBe(false);
    expect(world.metrics.read()).toContainEqual({ name: 'late_messages_total', labels: { actor: 'talker' }, value: 1 });
    expect(system.deadLetters().total).toBe(0);
  });
});

describe('a child that was deleted and added again', () => {
  const twice = async () => {
    const stage = new Stage();
    const started = await start();
    const { system } = started;
    await system.startChild('app', stage.program('one', { stop: 'deaf' }));
    const old = stage.hooks('one');
    const gone = system.terminateChild('one');
    old.exited({ type: 'shutdown' });
    await gone;
    await system.deleteChild('one');
    return { ...started, stage, old };
  };

  test('restarts at incarnation 1 and ignores reports from the old child', async () => {
    const { system, stage, old } = await twice();
    const starting = system.startChild('app', stage.program('one', { start: 'later' }));
    const settled: string[] = [];
    void starting.then(() => settled.push('up'));
    const child = () => system.whichChildren()[0];
    expect(child()).toMatchObject({ status: 'starting', incarnation: 1 });
    old.started();
    await Promise.resolve();
    expect([child()?.status, settled]).toEqual(['starting', []]);
    stage.hooks('one').started();
    await starting;
    old.exited({ type: 'error', code: 'CRASH', message: 'late' });
    old.ignored?.();
    old.handled?.();
    old.returned?.([{ type: 'late' }]);
    old.kept?.({ value: 'late', context: {}, history: {}, delayed: [], invoked: [] });
    expect(child()).toMatchObject({ status: 'running', incarnation: 1 });
    expect(system.tree().children[0]).toMatchObject({ restarts: 0, mailbox: 0 });
  });

  test('is not affected by the backoff or shutdown timeout of the old child', async () => {
    const { system, stage, clock, pending } = await twice();
    const wait = { backoff: { minMs: 500, maxMs: 500, jitter: 0, resetAfterMs: 1 } };
    await system.startChild('app', stage.program('one', {}, wait));
    stage.ends('one');
    await system.terminateChild('one');
    await system.deleteChild('one');
    expect(pending()).toBe(0);
    await system.startChild('app', stage.program('one', { stop: 'deaf' }, { ...wait, shutdown: 800 }));
    const gone = system.terminateChild('one');
    await clock.advance(400);
    stage.ends('one', { type: 'shutdown' });
    await gone;
    await system.deleteChild('one');
    await system.startChild('app', stage.program('one', {}, wait));
    await clock.advance(10_000);
    expect(system.whichChildren()).toMatchObject([{ name: 'one', status: 'running', incarnation: 1 }]);
    expect(stage.events.filter((event) => event === 'start one')).toHaveLength(4);
    expect(stage.events).not.toContain('kill one');
  });
});

test('generated child names stay within the length limit', async () => {
  const pool = defineSupervisor({ name: 'pool', strategy: 'dynamic', template: actor(quiet('a'.repeat(128))) });
  const { system } = await start(supervisor(pool));
  const ids = new Set<string>();
  for (let n = 0; n < 12; n++) ids.add((await system.startChild(pool)).id);
  expect(ids.size).toBe(12);
  expect([...ids].at(-1)).toBe(`node-1/${'a'.repeat(125)}-12`);
});

test('all descendants of a stopped supervisor are shown as stopped', async () => {
  const inner = defineSupervisor({ name: 'inner', strategy: 'one_for_one', children: [actor(quiet('one'))] });
  const children = [supervisor(inner), new Stage().program('other')];
  const outer = defineSupervisor({ name: 'outer', strategy: 'one_for_one', children });
  const { system } = await start(supervisor(outer));
  await system.terminateChild('outer');
  const [stopped] = system.tree().children;
  const rest = { status: 'stopped', state: '', incarnation: 0, mailbox: 0, pid: null };
  expect(stopped).toMatchObject({ id: 'node-1/outer', status: 'stopped' });
  expect(stopped?.children).toMatchObject([
    {
      ...rest,
      id: 'node-1/inner',
      actor: 'supervisor',
      children: [{ ...rest, id: 'node-1/one', isolation: 'inline' }],
    },
    { ...rest, id: 'node-1/other', actor: 'other', isolation: 'process', children: [] },
  ]);
  await system.restartChild('outer');
  expect(system.tree().children[0]?.children).toMatchObject([{ status: 'running' }, { status: 'running' }]);
});

test('dead letters are counted per child, and the exits of dynamic children per definition', async () => {
  const pool = defineSupervisor({ name: 'pool', strategy: 'dynamic', intensity: 9, template: actor(quiet('worker')) });
  const { system, world } = await start(supervisor(pool), actor(quiet('one')));
  await system.terminateChild('one');
  for (const name of ['one', 'one', 'pool']) system.actor(name).send({ type: 'go' });
  (await system.startChild(pool, { name: 'worker-a' })).send({ type: 'end' });
  const read = (metric: string) => world.metrics.read().filter(({ name }) => name === metric);
  expect(read('unit_dead_letters').map(({ labels, value }) => [labels.unit, value])).toEqual([
    ['node-1/one', 2],
    ['node-1/pool', 1],
    ['other', 0],
  ]);
  expect(read('unit_exits_total').map(({ labels }) => labels)).toContainEqual({ unit: 'worker', reason: 'normal' });
});

test('waitFor releases its subscriptions on success, error and timeout', async () => {
  const { clock, world } = createVirtualWorld();
  const { system } = await start(actor(quiet('one')));
  let held = 0;
  const hold = () => {
    held++;
    return () => void held--;
  };
  const view = await system.actor('one').snapshot();
  const look = (id: string) => {
    if (id === 'nobody') throw new UnitNotFoundError(id);
    return view as never;
  };
  const refs = {
    clock: world.clock,
    send: () => true,
    look,
    watch: hold,
    whenGone: hold,
    notices: { hear: hold },
    byKey: () => undefined,
    downFor: () => undefined,
    rests: async () => true,
    hostIdOf: (id: string) => id,
  } as unknown as System;
  await createActorRef(refs, 'one').waitFor(() => true);
  await expect(createActorRef(refs, 'nobody').waitFor(() => true)).rejects.toThrow(UnitNotFoundError);
  const failing = () => {
    throw new Error('boom');
  };
  await expect(createActorRef(refs, 'one').waitFor(failing)).rejects.toThrow('boom');
  const late = createActorRef(refs, 'one').waitFor(() => false, { withinMs: 10 });
  const told = expect(late).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' });
  await clock.advance(10);
  await told;
  expect(held).toBe(0);
});

test('a limit of 0 lists no dead letters', async () => {
  const { system } = await start();
  system.actor('nobody').send({ type: 'go' });
  expect(system.deadLetters({ limit: 0 })).toMatchObject({ total: 1, letters: [] });
});

test('definitions beyond the label limit share one set of meters', () => {
  const { clock } = createVirtualWorld().world;
  const metrics = createMetrics();
  const meters = Array.from({ length: 200 }, (_, n) => actorMeters(metrics, clock, `actor-${n}`));
  expect(new Set(meters).size).toBe(65);
  expect(actorMeters(metrics, clock, 'actor-3')).toBe(meters[3]);
});

test('systems in one process share the error listeners, and the last one removes them', () => {
  const events = ['uncaughtExceptionMonitor', 'unhandledRejection', 'newListener', 'removeListener'];
  const listening = () => events.map((event) => process.listenerCount(event));
  const before = listening();
  const first = attributeUncaughtErrors();
  const one = listening();
  const second = attributeUncaughtErrors();
  expect(listening()).toEqual(one);
  first();
  first();
  expect(listening()).toEqual(one);
  second();
  expect(listening()).toEqual(before);
  expect(one).not.toEqual(before);
});

test('the store is closed if the bus cannot connect', async () => {
  const store = `${temporaryDirectory()}/state.db`;
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [] });
  const refusing = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  onTestFinished(() => void refusing.close());
  await once(refusing, 'listening');
  const nats = { servers: `nats://127.0.0.1:${(refusing.address() as AddressInfo).port}` };
  await expect(createSystem({ tree, store, nats, attributeErrors: false })).rejects.toMatchObject({
    code: 'BUS_UNAVAILABLE',
  });
  openStore(store).close();
});

test('a `finally` callback on `exited` runs even if the shutdown fails', async () => {
  const tidy = vi.fn();
  const exited = new ProcessLifetime('tree', false, async () => {}).trackExited(
    Promise.reject(new Error('the disk is full')),
  );
  await expect(exited.finally(tidy)).rejects.toThrow('the disk is full');
  expect(tidy).toHaveBeenCalledOnce();
});
