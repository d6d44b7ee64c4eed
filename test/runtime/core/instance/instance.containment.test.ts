/** Tests crash containment: wherever an actor's code throws, only that actor restarts. */

import { describe, expect, test } from 'vitest';
import { type AnyEventObject, type AnyStateMachine, assign, raise, setup } from 'xstate';
import { getShortestPaths } from 'xstate/graph';
import { type AnyDefinition, actor, defineActor } from '../../../../index.ts';
import { anyDefinition } from '../../../../runtime/core/definition/define.ts';
import type { Instance } from '../../../../runtime/core/instance/instance.ts';
import { breakFact, type Place, troubled } from '../../../support/cluster/troubled.ts';
import {
  expectNothingLeft,
  nothing,
  runInstance,
  type TestWorld,
  testWorld,
} from '../../../support/runtime/runtime.ts';
import { triggerEvent, type UserMachine, userMachines } from '../../../support/runtime/userMachines.ts';
import { atOnce, supervise } from '../../../support/web/programs.ts';

const whole = 'held.waiting | fragile.whole';
const errorOf = (state: string) => `xstate.error.actor.0.troubled.fragile.${state}`;

/** Each crash site, with the state and event that are reported. The event is empty outside a dispatch. */
const thrown: readonly (readonly [Place, state: string, event: string])[] = [
  ['guard', whole, 'break'],
  ['assign', whole, 'break'],
  ['action', whole, 'break'],
  ['async action', whole, ''],
  ['entry', whole, 'break'],
  ['exit', whole, 'break'],
  ['delay', whole, 'break'],
  ['delay that is no number', whole, 'break'],
  ['input of an effect', whole, 'break'],
  ['task', 'held.waiting | fragile.failedTask', errorOf('failedTask')],
  ['task that throws at once', 'held.waiting | fragile.failedTaskAtOnce', errorOf('failedTaskAtOnce')],
  ['activity', 'held.waiting | fragile.failedActivity', errorOf('failedActivity')],
  ['async activity', 'held.waiting | fragile.failedAsyncActivity', errorOf('failedAsyncActivity')],
  ['callback of an activity', 'held.waiting | fragile.failedCallback', ''],
  ['timer', whole, ''],
  ['soon', whole, ''],
  ['statement of a fact', whole, 'break'],
  ['hearing of a fact', whole, ''],
];

const breakAt = async (place: Place, instance: Instance, { clock, facts }: TestWorld): Promise<void> => {
  if (place === 'hearing of a fact') {
    facts.state(breakFact, -1);
    // Restore a harmless value, because the next incarnation receives the retained one.
    facts.state(breakFact, 1);
  } else instance.deliver({ type: 'break', place });
  await clock.advance(50);
};

describe('an exception', () => {
  test.each(thrown)('in %s reports the state and the event in the exit reason', async (place, state, event) => {
    const world = testWorld();
    const { instance, exits } = runInstance(world, troubled().definition);
    instance.start();
    await breakAt(place, instance, world);
    expect(exits).toMatchObject([{ type: 'error', code: 'CRASH', at: { state, event } }]);
    expect(world.logged('actor_crashed')).toMatchObject([{ fields: { state, event } }]);
  });

  test.each(thrown)('in %s restarts only the responsible actor and leaks nothing', async (place) => {
    const world = testWorld();
    const bystander = bystanderOf();
    const { node, unit } = supervise([actor(troubled().definition, { backoff: atOnce }), actor(bystander)], {}, world);
    unit.start();
    await world.clock.advance(10);
    const timers = world.pending();
    const guilty = unit.childHandle('troubled') as Instance;
    const { held } = guilty;
    await breakAt(place, guilty, world);
    expect(node('troubled')).toMatchObject({ status: 'running', restarts: 1, incarnation: 2 });
    expect(node('bystander')).toMatchObject({ status: 'running', restarts: 0, incarnation: 1, state: 'a' });
    expect((unit.childHandle('troubled') as Instance).held).toEqual(held);
    expect(world.pending()).toBe(timers);
    expect(guilty.held).toEqual(nothing);
  });
});

const bystanderOf = (): AnyDefinition =>
  anyDefinition(
    defineActor({
      name: 'bystander',
      machine: setup({}).createMachine({ initial: 'a', states: { a: { after: { 60000: 'b' } }, b: {} } }),
      input: () => undefined,
      effects: () => ({}),
    }),
  );

describe("an exception in a definition's function fails only that start", () => {
  const fields = ['input', 'effects', 'states', 'receives', 'answers', 'hears'] as const;

  test.each(fields)('in `%s`', async (field) => {
    const world = testWorld();
    const { definition } = troubled();
    let calls = 0;
    const declared = definition[field] as (given: unknown) => unknown;
    const second = (given: unknown): unknown => {
      if (++calls === 2) throw new Error('boom');
      return declared(given);
    };
    const brittle = { ...definition, [field]: second } as AnyDefinition;
    const { node, unit } = supervise([actor(bystanderOf()), actor(brittle, { backoff: atOnce })], {}, world);
    unit.start();
    await world.clock.advance(10);
    const timers = world.pending();
    (unit.childHandle('troubled') as Instance).crash(new Error('first'));
    await world.clock.advance(50);
    expect(calls).toBe(3);
    expect(node('troubled')).toMatchObject({ status: 'running', lastExit: { detail: 'error(CRASH): boom' } });
    expect(node('bystander')).toMatchObject({ status: 'running', restarts: 0, incarnation: 1 });
    expect(world.pending()).toBe(timers);
  });
});

describe('an infinite transition loop crashes its actor instead of hanging Node', () => {
  const loops = {
    'a loop of always transitions': setup({}).createMachine({
      initial: 'rest',
      states: { rest: { on: { go: 'a' } }, a: { always: 'b' }, b: { always: 'a' } },
    }),
    'a loop of always transitions with assign': setup({ types: { context: {} as { n: number } } }).createMachine({
      context: { n: 0 },
      initial: 'rest',
      states: {
        rest: { on: { go: 'a' } },
        a: { always: { target: 'a', reenter: true, actions: assign({ n: ({ context }) => context.n + 1 }) } },
      },
    }),
    'a loop of raised events': setup({}).createMachine({ on: { go: { actions: raise({ type: 'go' }) } } }),
    'a loop in an invoked machine': setup({
      actors: {
        inner: setup({}).createMachine({ initial: 'a', states: { a: { always: 'b' }, b: { always: 'a' } } }),
      },
    }).createMachine({ initial: 'rest', states: { rest: { on: { go: 'a' } }, a: { invoke: { src: 'inner' } } } }),
  };

  test.each(Object.entries(loops) as [string, AnyStateMachine][])('%s', async (_name, machine) => {
    const world = testWorld();
    const definition = anyDefinition(defineActor({ name: 'a', machine, input: () => undefined, effects: () => ({}) }));
    const { exits, instance } = runInstance(world, definition);
    instance.start();
    instance.deliver({ type: 'go' });
    expect(exits).toMatchObject([{ type: 'error', message: expect.stringContaining('Infinite loop') }]);
    await expectNothingLeft(instance, world);
  });

  test('a loop in the initial state fails the start', () => {
    const machine = setup({}).createMachine({ initial: 'a', states: { a: { always: 'b' }, b: { always: 'a' } } });
    const definition = anyDefinition(defineActor({ name: 'a', machine, input: () => undefined, effects: () => ({}) }));
    const { exits, instance, starts } = runInstance(testWorld(), definition);
    instance.start();
    expect(starts()).toBe(0);
    expect(exits).toMatchObject([{ message: expect.stringContaining('Infinite loop') }]);
  });

  test('a machine can set a lower iteration limit', () => {
    const machine = setup({}).createMachine({
      options: { maxIterations: 7 },
      initial: 'rest',
      states: { rest: { on: { go: 'a' } }, a: { always: 'b' }, b: { always: 'a' } },
    });
    const definition = anyDefinition(defineActor({ name: 'a', machine, input: () => undefined, effects: () => ({}) }));
    const { exits, instance } = runInstance(testWorld(), definition);
    instance.start();
    instance.deliver({ type: 'go' });
    expect(exits).toMatchObject([{ message: expect.stringContaining('more than 7 microsteps') }]);
  });
});

// ── Crashes on every transition of realistic machines ───────────────────────

type Path = readonly AnyEventObject[];

/** Returns a path through every transition: the shortest path to its state, followed by its event. */
const pathsOf = ({ machine, events }: UserMachine): Path[] => {
  const paths = getShortestPaths(machine, {
    events: [...events],
    limit: 10_000,
    serializeState: ({ value, context }: never) => JSON.stringify([value, context]),
  } as never);
  const stepsOf = ({ steps }: (typeof paths)[number]): AnyEventObject[] =>
    steps.map(({ event }) => event as AnyEventObject).filter(({ type }) => type !== 'xstate.init');
  return [[], ...paths.flatMap((path) => events.map((event) => [...stepsOf(path), event]))];
};

/** Follows a path and records each crash point that it passes. The point `crashAt` throws. */
const follow = async (user: UserMachine, path: Path, crashAt?: string) => {
  const world = testWorld();
  const passed: string[] = [];
  const reached = (id: string) => {
    passed.push(id);
    if (id === crashAt) throw new Error('boom');
  };
  const running = new Map();
  const run = runInstance(world, user.definition({ reached }, running));
  run.instance.start();
  for (const event of path) await triggerEvent(event, world, running, (one) => run.instance.deliver(one));
  return { ...run, world, passed };
};

describe.each(userMachines)('a crash injected at every crash point of $name', (user) => {
  test('leaks nothing and reports the state and the event', async () => {
    const first = new Map<string, Path>();
    for (const path of pathsOf(user)) {
      if (first.size === user.points.length) break;
      for (const id of (await follow(user, path)).passed) if (!first.has(id)) first.set(id, path);
    }
    expect([...first.keys()].sort(), 'every crash point lies on some path').toEqual([...user.points].sort());
    for (const [id, path] of first) {
      const { exits, instance, world } = await follow(user, path, id);
      expect(exits, id).toMatchObject([{ type: 'error', message: 'boom', at: { event: expect.stringMatching(/./) } }]);
      await expectNothingLeft(instance, world);
    }
  });
});
