/** Tests the placeholders for actions, tasks and activities. */

import { expect, test } from 'vitest';
import { createActor, setup } from 'xstate';
import { action, activity, task } from '../../../../index.ts';
import { placeholderKind } from '../../../../runtime/core/definition/placeholder.ts';

test('placeholderKind recognises each kind and nothing else', () => {
  expect([action(), task(), activity()].map(placeholderKind)).toEqual(['action', 'task', 'activity']);
  for (const part of [() => {}, {}, 'action', 1, null, undefined]) expect(placeholderKind(part)).toBeUndefined();
});

test('each call creates a distinct placeholder', () => {
  expect(action()).not.toBe(action());
  expect(task()).not.toBe(task());
});

const errorOf = (machine: Parameters<typeof createActor>[0]): unknown => {
  let thrown: unknown;
  const actor = createActor(machine);
  actor.subscribe({
    error: (error) => {
      thrown = error;
    },
  });
  actor.start();
  return thrown;
};

test('running a machine with an unimplemented placeholder throws a helpful error', () => {
  const withAction = setup({ actions: { act: action() } }).createMachine({ entry: 'act' });
  const withActivity = setup({ actors: { last: activity() } }).createMachine({ invoke: { src: 'last' } });
  for (const machine of [withAction, withActivity]) {
    expect(String(errorOf(machine))).toContain('unprovided effect: define the actor with defineActor()');
  }
});
