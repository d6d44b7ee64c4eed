/** An action gets its idempotency key whenever its transition is stored. */
// @module-tag slow
import { expect, test } from 'vitest';
import { setup } from 'xstate';
import { type AnyDefinition, action, defineActor, keyed, singleton, task } from '../../../../index.ts';
import { createDeployment, storageKinds } from '../../../support/durable/deployment.ts';

const finish = { target: 'done', actions: 'charge' };
const triggers = {
  event: { always: finish },
  timer: { after: { 100: finish } },
  task: { invoke: { src: 'work', onDone: finish } },
};
const combinations = storageKinds.flatMap((storage) =>
  ['keyed', 'singleton'].flatMap((kind) =>
    Object.entries(triggers).map(([trigger, waiting]) => ({ storage, kind, trigger, waiting })),
  ),
);

test.each(combinations)('when a $trigger finishes a $kind actor on $storage', async ({ storage, kind, waiting }) => {
  const { start, settle, clock } = createDeployment(storage);
  const keys: Promise<unknown>[] = [];
  const rent: AnyDefinition = defineActor({
    name: 'rent',
    durable: { version: 1 },
    restore: { idempotent: ['work'] },
    machine: setup({ actions: { charge: action() }, actors: { work: task() } }).createMachine({
      initial: 'idle',
      states: { idle: { on: { go: 'waiting' } }, waiting, done: { type: 'final' } },
    } as never),
    effects: (world: { idempotencyKey(): Promise<string> }) => ({
      work: async () => {},
      charge: () => void keys.push(world.idempotencyKey().catch((error) => error)),
    }),
  } as never);
  const { system } = await start([kind === 'keyed' ? keyed(rent) : singleton(rent, { restart: 'transient' })]);
  await settle(Promise.resolve((kind === 'keyed' ? system.actor(rent, 'a') : system.actor(rent)).send({ type: 'go' })));
  await clock.advance(5_000);
  expect(await Promise.all(keys)).toEqual([expect.any(String)]);
});
