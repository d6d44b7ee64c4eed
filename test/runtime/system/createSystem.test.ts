/** Tests the library API: starting and stopping, failure rules, `explain` and actor references. */
import { describe, expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import {
  action,
  actor,
  type ChildOptions,
  type CreateSystemOptions,
  createMetrics,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineSupervisor,
  type SupervisorOptions,
  supervisor,
} from '../../../index.ts';
import { atOnce } from '../../support/web/programs.ts';

const machine = setup({
  types: {
    input: {} as { readonly from: number },
    context: {} as { readonly count: number },
    events: {} as { type: 'count' } | { type: 'crash' } | { type: 'finish' } | { type: 'later' },
  },
  actions: { add: assign({ count: ({ context }) => context.count + 1 }), crash: action() },
}).createMachine({
  context: ({ input }) => ({ count: input.from }),
  initial: 'counting',
  on: { crash: { actions: 'crash' } },
  states: {
    counting: { on: { count: { actions: 'add' }, finish: 'over', later: 'later' } },
    later: { after: { 100: 'counting' } },
    over: { type: 'final' },
  },
});

const counter = (name: string) =>
  defineActor({
    name,
    machine,
    input: () => ({ from: 0 }),
    effects: () => ({
      crash: () => {
        throw new Error('boom');
      },
    }),
  });
const one = counter('one');
const two = counter('two');

const start = async (options: Omit<SupervisorOptions, 'name'>, how: Partial<CreateSystemOptions> = {}) => {
  const virtual = createVirtualWorld();
  const tree = defineSupervisor({ name: 'app', ...options });
  const system = await createSystem({ tree, world: virtual.world, attributeErrors: false, ...how });
  const names = () => system.whichChildren().map(({ name, status }) => `${name} ${status}`);
  return { ...virtual, system, tree, names };
};
const oneForOne = (first: ChildOptions = {}) =>
  start({ strategy: 'one_for_one', children: [actor(one, { backoff: atOnce, ...first }), actor(two)] });

describe('a system', () => {
  test('starts, handles events, and stops without leaking timers', async () => {
    const { system, pending } = await oneForOne();
    expect(system.actor(one).id).toBe('node-1/one');
    system.actor(one).send({ type: 'count' });
    expect(await system.actor('one').snapshot()).toMatchObject({ value: 'counting', context: { count: 1 } });
    expect(await system.stop()).toEqual({ type: 'shutdown' });
    expect(await system.exited).toEqual({ type: 'shutdown' });
    expect(pending()).toBe(0);
  });

  test('works in real time with the defaults', async () => {
    const system = await createSystem({
      tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [actor(one)] }),
      attributeErrors: false,
    });
    const ref = system.actor(one);
    ref.send({ type: 'later' });
    expect(await ref.waitFor(({ value }) => value === 'counting')).toMatchObject({ value: 'counting' });
    expect(await system.stop()).toEqual({ type: 'shutdown' });
  });
});

test('an option that is explicitly undefined takes its default', async () => {
  const options = { input: undefined, mailbox: { capacity: undefined }, backoff: { minMs: undefined } } as object;
  const rules = { intensity: undefined, autoShutdown: undefined } as object;
  const { system, clock } = await start({ strategy: 'one_for_one', children: [actor(one, options)], ...rules });
  const ref = system.actor(one);
  ref.send({ type: 'crash' });
  expect([ref.send({ type: 'count' }), ref.send({ type: 'count' })]).toEqual([true, true]);
  await clock.advance(1_000);
  expect((await ref.snapshot()).context).toEqual({ count: 2 });
});

test('a system records metrics in the given registry', async () => {
  const metrics = createMetrics();
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [actor(one)] });
  const system = await createSystem({ tree, metrics, attributeErrors: false });
  system.actor(one).send({ type: 'count' });
  expect(metrics.read()).toContainEqual({ name: 'dispatches_total', labels: { actor: 'one' }, value: 1 });
  expect(metrics.read()).toContainEqual({ name: 'restarts_total', labels: { unit: 'one' }, value: 0 });
  await system.stop();
});

test('waitFor sees the initial state of a restarted actor', async () => {
  const backoff = { minMs: 100, maxMs: 100, jitter: 0, resetAfterMs: 1_000 };
  const { system, clock } = await oneForOne({ backoff });
  const ref = system.actor(one);
  for (const type of ['count', 'crash'] as const) ref.send({ type });
  const fresh = ref.waitFor(({ value, context }) => value === 'counting' && context.count === 0);
  await clock.advance(100);
  expect(await fresh).toMatchObject({ status: 'active', context: { count: 0 } });
});

describe('failure rules', () => {
  test('restart, resume, stop or escalate, depending on the state, event and error code', async () => {
    for (const [remedy, then] of [
      ['restart', 0],
      ['resume', 3],
    ] as const) {
      const { system } = await oneForOne({ failures: [{ events: ['crash'], states: ['counting'], remedy }] });
      for (const type of ['count', 'count', 'count', 'crash'] as const) system.actor(one).send({ type });
      expect((await system.actor(one).snapshot()).context).toEqual({ count: then });
      expect(system.whichChildren()[1]).toMatchObject({ name: 'one', incarnation: 2 });
    }
    const stops = await oneForOne({ failures: [{ codes: ['CRASH'], remedy: 'stop' }] });
    stops.system.actor(one).send({ type: 'crash' });
    expect(stops.names()).toEqual(['two running', 'one failed']);
    const escalates = await oneForOne({ failures: [{ remedy: 'escalate' }] });
    escalates.system.actor(one).send({ type: 'crash' });
    expect(await escalates.system.exited).toMatchObject({ type: 'error', message: 'boom' });
  });

  test('can be predicted with explain', async () => {
    const inner = defineSupervisor({
      name: 'inner',
      strategy: 'rest_for_one',
      intensity: 1,
      children: [actor(one, { backoff: atOnce }), actor(two)],
    });
    const { system } = await start({
      strategy: 'one_for_one',
      children: [supervisor(inner, { backoff: atOnce }), actor(counter('three'))],
    });
    expect(system.explain('one')).toMatchObject({
      id: 'node-1/one',
      restarts: ['node-1/one', 'node-1/two'],
      stops: [],
      escalates: false,
      remaining: 1,
    });
    expect(system.explain('two').restarts).toEqual(['node-1/two']);
    system.actor(two).send({ type: 'crash' });
    const last = system.explain('one');
    expect(last).toMatchObject({ escalates: true, remaining: 0 });
    expect(last.restarts).toEqual(['node-1/inner', 'node-1/one', 'node-1/two']);
    expect(last.text).toContain('node-1/inner would give up');
    expect(() => system.explain('nobody')).toThrow('nobody');
  });

  test('are explained for the current state, including escalations', async () => {
    const { system } = await oneForOne({ failures: [{ states: ['later'], remedy: 'stop' }] });
    expect(system.explain('one').text).toContain('would restart');
    system.actor(one).send({ type: 'later' });
    expect(system.explain('one').text).toBe('node-1/one would stay down.');
    const inner = defineSupervisor({ name: 'inner', strategy: 'one_for_one', intensity: 0, children: [actor(one)] });
    const nested = await start({ strategy: 'one_for_one', children: [supervisor(inner, { restart: 'transient' })] });
    const told = 'node-1/one would stay down, because node-1/inner would give up.';
    expect(nested.system.explain('one')).toMatchObject({ restarts: [], escalates: true, text: told });
    nested.system.actor(one).send({ type: 'crash' });
    expect(nested.names()).toEqual(['inner stopped']);
    const last = await oneForOne({ failures: [{ remedy: 'escalate' }] });
    expect(last.system.explain('one').text).toMatch(/^node-1\/one would stop the whole tree/);
  });

  test('are explained for a child that is stopped, temporary or in backoff', async () => {
    const { system } = await oneForOne({ restart: 'temporary' });
    expect(system.explain('one').text).toBe('node-1/one would stay down.');
    expect(system.explain('two').text).toBe('node-1/two would restart; node-1 has 5 restarts left.');
    const host = await start({ strategy: 'one_for_one', intensity: 10_000, children: [actor(one)] });
    expect(host.system.explain('one').text).toBe('node-1/one would restart; node-1 has no restart limit.');
    await system.terminateChild('two');
    expect(system.explain('two')).toMatchObject({
      restarts: [],
      stops: [],
      text: 'node-1/two is down, and stays down until it is started manually.',
    });
    const waiting = await oneForOne({ backoff: { minMs: 100, maxMs: 100, jitter: 0, resetAfterMs: 1_000 } });
    waiting.system.actor(one).send({ type: 'crash' });
    expect(waiting.system.explain('one').text).toBe('node-1/one is not running: it is about to be started.');
  });
});

describe('an actor reference', () => {
  test('waits for a state across a restart', async () => {
    const slow = { minMs: 100, maxMs: 100, jitter: 0, resetAfterMs: 1_000 };
    const { system, clock } = await oneForOne({ backoff: slow });
    const ref = system.actor(one);
    ref.send({ type: 'crash' });
    ref.send({ type: 'count' });
    const waiting = ref.waitFor(({ context }) => context.count === 1);
    await clock.advance(100);
    expect((await waiting).context).toEqual({ count: 1 });
  });

  test('times out a wait without leaking a timer', async () => {
    const { system, clock, pending } = await oneForOne();
    const waiting = system.actor(one).waitFor(() => false, { withinMs: 50 });
    const refused = expect(waiting).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    await clock.advance(50);
    await refused;
    expect(pending()).toBe(0);
  });

  test('rejects a wait whose predicate throws, without affecting the actor', async () => {
    const { system, names } = await oneForOne();
    const waiting = system.actor(one).waitFor(() => {
      throw new Error('mine');
    });
    await expect(waiting).rejects.toThrow('mine');
    expect(names()).toContain('one running');
  });

  test('rejects a wait when the system stops', async () => {
    const { system, pending } = await oneForOne();
    const never = expect(system.actor(one).waitFor(() => false)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await system.stop();
    await never;
    expect(pending()).toBe(0);
  });

  test('keeps a subscription across restarts until it is cancelled', async () => {
    const { system } = await oneForOne();
    const seen: number[] = [];
    const unsubscribe = system.actor(one).subscribe(({ context }) => seen.push(context.count));
    for (const type of ['count', 'count', 'crash', 'count'] as const) system.actor(one).send({ type });
    unsubscribe();
    system.actor(one).send({ type: 'count' });
    expect(seen).toEqual([1, 2, 1]);
  });

  test('rejects for an unknown or stopped actor', async () => {
    const { system } = await oneForOne();
    await expect(system.actor('nobody').snapshot()).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(system.actor('nobody').waitFor(() => true)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await system.terminateChild('one');
    await expect(system.actor(one).snapshot()).rejects.toMatchObject({ code: 'UNIT_STATE' });
  });
});

test('a restarting child reports its exit reason, last state and remaining backoff', async () => {
  const { clock, system } = await oneForOne({ backoff: { minMs: 800, maxMs: 800, jitter: 0 } });
  system.actor(one).send({ type: 'crash' });
  await clock.advance(300);
  expect(system.tree().children[0]).toMatchObject({ status: 'restarting', lastState: 'counting', startsInMs: 500 });
  await expect(system.actor(one).snapshot()).rejects.toThrow('it starts again in 500 ms, after error(CRASH): boom');
  await clock.advance(600);
  expect(system.tree().children[0]).not.toHaveProperty('startsInMs');
});
