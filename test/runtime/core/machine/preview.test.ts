/** Tests that a preview runs real guards and assigns without side effects. */

import { expect, test } from 'vitest';
import { assign, raise, setup } from 'xstate';
import { action, activity, defineActor } from '../../../../index.ts';
import { anyDefinition } from '../../../../runtime/core/definition/define.ts';
import { startSystem } from '../../../support/runtime/counter.ts';

const id = 'node-1/door';

const startDoor = async () => {
  const done: string[] = [];
  const machine = setup({
    types: { context: {} as { knocks: number[]; seen: Map<string, number> } },
    actions: {
      ring: action<string>(),
      // This mutates the context, which XState forbids but applications sometimes do.
      knock: assign(({ context }) => {
        context.knocks.push(1);
        context.seen.set('knock', context.knocks.length);
        return {};
      }),
    },
    actors: { guard: activity<undefined>() },
    guards: {
      knockedTwice: ({ context }) => context.knocks.length > 1,
      broken: () => {
        throw new Error('no key');
      },
    },
  }).createMachine({
    context: () => ({ knocks: [], seen: new Map() }),
    initial: 'closed',
    states: {
      closed: {
        on: {
          knock: { actions: ['knock', { type: 'ring', params: 'loud' }, raise({ type: 'listen' })] },
          listen: { guard: 'knockedTwice', target: 'open' },
          unlock: { guard: 'broken', target: 'open' },
          leave: 'left',
        },
      },
      open: { tags: 'wide', invoke: { id: 'guard', src: 'guard' }, after: { 1000: 'closed' } },
      left: { type: 'final' },
    },
  });
  const definition = anyDefinition(
    defineActor({
      name: 'door',
      machine,
      effects: () => ({ ring: () => done.push('ring'), guard: () => void done.push('guard') }),
      operable: ['knock'],
    }),
  );
  const system = await startSystem([{ kind: 'actor', definition, options: {} }]);
  const preview = (type: string) => system.ask('actor.preview', { id, event: { type } });
  return { ...system, preview, done };
};

test('a preview shows the resulting state, including raised events, and changes nothing', async () => {
  const { ask, preview, done, pending } = await startDoor();
  expect(await preview('knock')).toMatchObject({ value: 'closed', taken: [{ event: 'knock', to: [] }] });
  await ask('actor.send', { id, event: { type: 'knock' } });
  const before = await ask('actor.snapshot', { id });
  const timers = pending();
  for (let i = 0; i < 2; i++) {
    expect(await preview('knock')).toMatchObject({
      value: 'open',
      tags: ['wide'],
      changed: true,
      taken: [
        { from: 'closed', to: [], event: 'knock' },
        { from: 'closed', to: ['open'], event: 'listen' },
      ],
      actions: [
        { type: 'ring', params: 'loud' },
        { type: 'xstate.raise', params: { delay: 1_000 } },
        { type: 'xstate.spawnChild', params: { src: 'guard' } },
      ],
    });
  }
  expect(await ask('actor.snapshot', { id })).toEqual(before);
  expect({ done, timers: pending() }).toEqual({ done: ['ring'], timers });
});

test('a preview shows when an event would be ignored, finish the actor or crash it', async () => {
  const { preview, exits, system } = await startDoor();
  expect(await preview('nonsense')).toMatchObject({ value: 'closed', changed: false, taken: [], actions: [] });
  expect(await preview('leave')).toMatchObject({ value: 'left', status: 'done' });
  expect(await preview('unlock')).toEqual({ code: 'PREVIEW_FAILED' });
  expect(await preview('knock')).toMatchObject({ value: 'closed' });
  expect(exits).toEqual([]);
  expect(system.tree().children[0]).toMatchObject({ status: 'running', restarts: 0 });
});
