/** Tests how an instance is defined, starts and exits. */

import { describe, expect, test } from 'vitest';
import { setup } from 'xstate';
import { action, activity, DefinitionError, defineActor, fact, task } from '../../../../index.ts';
import { anyDefinition, placeholdersOf } from '../../../../runtime/core/definition/define.ts';
import { troubled } from '../../../support/cluster/troubled.ts';
import { boom, expectNothingLeft, nothing, runInstance, testWorld } from '../../../support/runtime/runtime.ts';

describe('the lifecycle of an instance', () => {
  test('an observer sees every dispatch and the resulting state', () => {
    const world = testWorld();
    const seen: unknown[] = [];
    const { instance } = runInstance(world, troubled().definition, (event, { context }) =>
      seen.push([event.type, (context as { ticks: number }).ticks]),
    );
    instance.start();
    instance.deliver({ type: 'tick' });
    instance.deliver({ type: 'tick' });
    instance.watch(undefined);
    instance.deliver({ type: 'tick' });
    expect(seen).toEqual([
      ['tick', 1],
      ['tick', 2],
    ]);
  });

  test('a machine that reaches its final state exits normally, once, and leaks nothing', async () => {
    const world = testWorld();
    const definition = anyDefinition(
      defineActor({
        name: 'short',
        machine: setup({ actors: { last: activity() } }).createMachine({
          initial: 'a',
          invoke: { src: 'last' },
          states: { a: { on: { end: 'b' } }, b: { type: 'final' } },
        }),
        input: () => undefined,
        effects: ({ clock }) => ({ last: () => void clock.after(1_000, () => {}) }),
      }),
    );
    const { instance, exits, starts } = runInstance(world, definition);
    instance.start();
    instance.deliver({ type: 'end' });
    instance.stop();
    instance.kill();
    expect(starts()).toBe(1);
    expect(exits).toEqual([{ type: 'normal' }]);
    await expectNothingLeft(instance, world);
  });

  test('events queued during a pause are not handled after a crash', () => {
    const world = testWorld();
    const done: string[] = [];
    const machine = setup({ actions: { note: action(), fail: action() } }).createMachine({
      on: { note: { actions: 'note' }, fail: { actions: 'fail' } },
    });
    const effects = () => ({
      note: () => void done.push('noted'),
      fail: () => {
        throw new Error('boom');
      },
    });
    const { instance, exits } = runInstance(world, anyDefinition(defineActor({ name: 'paused', machine, effects })));
    instance.start();
    instance.pause();
    for (const type of ['note', 'fail', 'note']) instance.deliver({ type });
    expect(done).toEqual([]);
    instance.resume();
    expect([done, exits]).toEqual([['noted'], [boom]]);
  });

  test('a graceful stop releases resources immediately and reports the exit once running effects have settled', async () => {
    const world = testWorld();
    const finish: (() => void)[] = [];
    const slowly = () => new Promise<void>((resolve) => finish.push(resolve));
    const definition = anyDefinition(
      defineActor({
        name: 'slow',
        machine: setup({
          actions: { write: action() },
          actors: { work: task<void>(), loop: activity() },
        }).createMachine({
          invoke: [{ src: 'work', onDone: {}, onError: {} }, { src: 'loop' }],
          on: { write: { actions: 'write' } },
        }),
        input: () => undefined,
        effects: () => ({ write: slowly, work: slowly, loop: slowly as () => void }),
      }),
    );
    const { instance, exits } = runInstance(world, definition);
    instance.start();
    instance.deliver({ type: 'write' });
    await world.clock.settle();
    instance.stop();
    instance.stop();
    expect(instance.held).toEqual(nothing);
    expect(finish).toHaveLength(3);
    for (const settle of finish) {
      await world.clock.settle();
      expect(exits).toEqual([]);
      settle();
    }
    await world.clock.settle();
    expect(exits).toEqual([{ type: 'shutdown' }]);
  });

  test('a kill interrupts a graceful stop, and the exit is reported only once', async () => {
    const world = testWorld();
    const finish: (() => void)[] = [];
    const definition = anyDefinition(
      defineActor({
        name: 'slow',
        machine: setup({ actors: { work: task<void>() } }).createMachine({
          invoke: { src: 'work', onDone: {}, onError: {} },
        }),
        input: () => undefined,
        effects: () => ({ work: () => new Promise<void>((resolve) => finish.push(resolve)) }),
      }),
    );
    const { instance, exits } = runInstance(world, definition);
    instance.start();
    instance.stop();
    instance.kill();
    expect(exits).toEqual([{ type: 'killed', signal: 'SIGKILL' }]);
    finish[0]?.();
    await world.clock.settle();
    expect(exits).toHaveLength(1);
  });

  test('an actor that exits during a transition publishes no facts afterwards', () => {
    const world = testWorld();
    const leads = fact<boolean>('leader.leads', { orphaned: () => false });
    const machine = setup({ actions: { end: action() } }).createMachine({
      initial: 'on',
      states: { on: { on: { go: { target: 'after', actions: 'end' } } }, after: {} },
    });
    const definition = defineActor({
      name: 'leader',
      machine,
      effects: () => ({ end: () => instance.kill() }),
      states: (state) => [state(leads, () => true)],
    });
    const { instance } = runInstance(world, anyDefinition(definition));
    instance.start();
    expect(world.facts.get(leads)).toBe(true);
    instance.deliver({ type: 'go' });
    expect(world.facts.get(leads)).toBe(false);
  });

  test('an error during a stop becomes the exit reason', async () => {
    const world = testWorld();
    let fail: (error: Error) => void = () => {};
    const definition = anyDefinition(
      defineActor({
        name: 'slow',
        machine: setup({ actions: { write: action() } }).createMachine({ entry: 'write' }),
        input: () => undefined,
        effects: () => ({
          write: () =>
            new Promise<void>((_resolve, reject) => {
              fail = reject;
            }) as unknown as undefined,
        }),
      }),
    );
    const { instance, exits } = runInstance(world, definition);
    instance.start();
    instance.stop();
    fail(new Error('disk full'));
    await world.clock.settle();
    expect(exits).toEqual([{ ...boom, message: 'disk full' }]);
  });

  test('the start fails if a verb already has a handler', async () => {
    const world = testWorld();
    const first = runInstance(world, troubled('first').definition);
    const second = runInstance(world, troubled('second').definition);
    first.instance.start();
    second.instance.start();
    expect(second.starts()).toBe(0);
    expect(second.exits).toMatchObject([{ type: 'error', code: expect.any(String) }]);
    expect(second.instance.held).toEqual(nothing);
    expect(first.exits).toEqual([]);
  });
});

describe('definitions', () => {
  const machine = setup({
    actions: { write: action<{ readonly n: number }>(), pure: () => {} },
    actors: { work: task<number, string>(), last: activity<boolean>() },
  }).createMachine({ on: { go: { actions: ['pure', { type: 'write', params: { n: 1 } }] } } });
  const defined = (effects: Record<string, () => unknown>) =>
    anyDefinition(defineActor({ name: 'a', machine, input: () => undefined, effects: () => effects as never }));
  const complete = { write: () => {}, work: async () => 1, last: () => {} };

  test('placeholdersOf lists placeholders but not implemented actions', () => {
    expect(placeholdersOf(machine)).toEqual({ actions: ['write'], actors: ['work', 'last'], tasks: ['work'] });
  });

  test.each(['write', 'work', 'last'])('the missing effect %s is reported before anything starts', (name) => {
    const { [name as 'write']: _left, ...rest } = complete;
    const start = () => runInstance(testWorld(), defined(rest));
    expect(start).toThrow(DefinitionError);
    expect(start).toThrow(`a: ${name} is a placeholder without an effect`);
  });

  test.each(['other', 'pure'])('the superfluous effect %s is reported', (name) => {
    const start = () => runInstance(testWorld(), defined({ ...complete, [name]: () => {} }));
    expect(start).toThrow(`a: ${name} is an effect without a placeholder`);
  });

  test('a name that cannot be used in an id or a subject is rejected', () => {
    for (const name of ['', 'é', 'a.b', 'a b', 'a/b', 'a'.repeat(129)]) {
      expect(() => defineActor({ name, machine, input: () => undefined, effects: () => complete })).toThrow(
        DefinitionError,
      );
    }
  });

  test.each([
    ['receives', 'beacon.nothing', 'DEFINITION_INVALID'],
    ['answers', 'epoch.nothing', 'UNKNOWN_VERB'],
  ])('an unknown entry in `%s` fails the start and is named: %s', (field, name, code) => {
    const known = { receives: 'beacon.beacon', answers: 'epoch.get' }[field] ?? '';
    const listens = { [field]: () => ({ [known]: () => undefined, [name]: () => undefined }) };
    const { instance, exits } = runInstance(testWorld(), { ...defined(complete), ...listens });
    instance.start();
    expect(exits).toMatchObject([{ type: 'error', code, message: expect.stringContaining(name) }]);
    expect(instance.held).toEqual(nothing);
  });

  test('an operable event that the machine does not have is rejected', () => {
    const operable = ['nothing'] as never;
    expect(() =>
      defineActor({ name: 'a', machine, input: () => undefined, effects: () => complete, operable }),
    ).toThrow("operable 'nothing' is not an event of its machine");
  });
});
