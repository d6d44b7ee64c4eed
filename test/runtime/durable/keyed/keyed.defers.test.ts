/** Keyed actors store the events that they defer. */
import { describe, expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import { type AnyDefinition, defineActor, keyed } from '../../../../index.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../support/durable/deployment.ts';

const sign = assign(({ context, event }) => {
  if (event.by === undefined) throw new Error('a bug');
  return { signers: [...context.signers, event.by] };
});
const contract: AnyDefinition = defineActor({
  name: 'contract',
  durable: { version: 1 },
  defers: ['sign'],
  machine: setup({}).createMachine({
    context: { signers: [] },
    initial: 'draft',
    states: {
      draft: { on: { submit: 'waiting', review: 'reviewing', cancel: 'cancelled' } },
      reviewing: { after: { 60000: 'waiting' } },
      waiting: { on: { sign: { actions: sign } } },
      cancelled: { type: 'final' },
    },
  } as never),
  replies: { submit: () => 'submitted', sign: () => 'signed' },
  errors: { sign: () => ({ code: 'TOO_EARLY', status: 409 }) },
} as never);

const deploy = async (storage: StorageKind) => {
  const { start, settle, clock, server } = createDeployment(storage);
  server.shardCount = 1;
  const { system } = await start([keyed(contract, { idleMs: 1_000 })]);
  const request = (event: object) => settle(system.actor(contract, 'a').request(event));
  const signers = async () => (await settle(system.peek(contract, 'a')))?.context.signers;
  const letters = async () => (await settle(system.deadLettersOf(contract).list())).letters;
  return { system, clock, request, signers, letters };
};

describe.each(storageKinds)('on %s', { tags: 'slow' }, (storage) => {
  test('a deferred request is accepted without a reply, and survives passivation', async () => {
    const { system, clock, request, signers } = await deploy(storage);
    expect(await request({ type: 'sign', by: 'Ann' })).toEqual({ outcome: 'handled' });
    await clock.advance(5_000);
    expect(system.tree().children[0]?.state).toBe('0 awake');
    expect(await request({ type: 'submit' })).toEqual({ outcome: 'handled', reply: 'submitted' });
    expect(await signers()).toEqual(['Ann']);
  });

  test.each(['submit', 'review'])('a deferred event that fails after %s holds up no other', async (type) => {
    const { clock, request, signers, letters } = await deploy(storage);
    for (const by of ['Ann', undefined, 'Bob']) await request({ type: 'sign', by });
    expect((await request({ type })).outcome).toBe('handled');
    await clock.advance(70_000);
    expect([await signers(), await letters()]).toMatchObject([['Ann', 'Bob'], [{ reason: 'crashed' }]]);
  });

  test('events that are still deferred in the final state become dead letters', async () => {
    const { request, letters } = await deploy(storage);
    await request({ type: 'sign', by: 'Ann' });
    await request({ type: 'cancel' });
    expect(await letters()).toMatchObject([{ event: { by: 'Ann' }, reason: 'stopped' }]);
  });
});
