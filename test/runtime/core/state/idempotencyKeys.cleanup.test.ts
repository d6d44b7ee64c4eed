/** A record holds the idempotency keys of running tasks only. */
import { expect, test } from 'vitest';
import { type AnyActorLogic, setup, spawnChild, stopChild } from 'xstate';
import { type AnyDefinition, defineActor, keyed, singleton, task } from '../../../../index.ts';
import { readRecordEntry } from '../../../../runtime/durable/keyed/queries/storedActor.ts';
import { decodeRecord } from '../../../../runtime/durable/record.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

const createDispatcher = (usedKeys: string[]): AnyDefinition =>
  defineActor({
    name: 'dispatcher',
    durable: { version: 1 },
    restore: { idempotent: ['work'] },
    machine: setup({ actors: { work: task() as AnyActorLogic } }).createMachine({
      initial: 'open',
      states: { open: { on: { close: 'closed' } }, closed: { type: 'final' } },
      on: {
        start: { actions: spawnChild('work', { id: ({ event }) => event.id }) },
        stop: { actions: stopChild(({ event }) => event.id) },
      },
    }),
    effects: (world: { idempotencyKey(): Promise<string> }) => ({
      work: async () => {
        usedKeys.push(await world.idempotencyKey());
        await new Promise(() => {});
      },
    }),
  } as never);

test.each(['keyed', 'singleton'])(
  'a %s actor drops the key of each task that has ended, and no other',
  async (kind) => {
    const { start, settle, clock } = createDeployment('a local store');
    const usedKeys: string[] = [];
    const dispatcher = createDispatcher(usedKeys);
    const { system, store } = await start([kind === 'keyed' ? keyed(dispatcher) : singleton(dispatcher)]);
    const ref = kind === 'keyed' ? system.actor(dispatcher, 'a') : system.actor(dispatcher);
    const storedKeysAfter = async (...events: readonly { type: string; id?: string }[]) => {
      for (const event of events) await settle(ref.send(event));
      await clock.advance(10);
      if (kind === 'singleton') return store.get('actor.one/dispatcher.works');
      return readRecordEntry(dispatcher, 'a', decodeRecord(store.get('keyed.dispatcher.a') as Uint8Array), '.works');
    };
    const starts = ['first', 'second', 'third'].map((id) => ({ type: 'start', id }));
    const stops = ['first', 'third'].map((id) => ({ type: 'stop', id }));
    expect(await storedKeysAfter(...starts, ...stops)).toEqual({ second: usedKeys[1] });
    expect(await storedKeysAfter({ type: 'close' })).toEqual({});
  },
);
