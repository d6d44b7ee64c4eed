/** An outbox event that reaches an older version of its receiver becomes a dead letter, and is applied when resent. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { assign, createMachine, setup } from 'xstate';
import { action, defineActor, keyed, singleton } from '../../../../index.ts';
import { anyDefinition } from '../../../../runtime/core/definition/define.ts';
import { SharedDeadLetterLog } from '../../../../storage/distributed/deadLetterLog.ts';
import { LocalDeadLetterLog } from '../../../../storage/embedded/deadLetterLog.ts';
import { createDeployment, storageKinds } from '../../../support/durable/deployment.ts';

/** An account that stays `open`, and handles refunds in these states. */
const accountOf = (refundsIn: readonly string[]) => {
  const on = { refund: { actions: assign({ refunds: ({ context }) => context.refunds + 1 }) } };
  const states = Object.fromEntries(['open', 'closed'].map((name) => [name, refundsIn.includes(name) ? { on } : {}]));
  const machine = createMachine({ context: { refunds: 0 }, initial: 'open', states } as never);
  return anyDefinition(defineActor({ name: 'account', machine, durable: { version: 1 } } as never));
};

describe.each(['keyed', 'singleton'])('a %s receiver', { tags: 'slow' }, (kind) => {
  test.each([
    ['does not know the event', [], ['open']],
    ['handles the event in fewer states', ['closed'], ['open', 'closed']],
  ])('that %s', async (_, before, after) => {
    const { start, settle, clock, server } = createDeployment();
    server.shardCount = 1;
    const key = kind === 'keyed' ? 'a' : undefined;
    const account = accountOf(after);
    const childOf = (definition: typeof account, runsHere = true) =>
      kind === 'keyed' ? keyed(definition, { runsHere }) : singleton(definition);
    const claim = defineActor({
      name: 'claim',
      durable: { version: 1 },
      machine: setup({ actions: { refund: action() } }).createMachine({ on: { approve: { actions: 'refund' } } }),
      effects: (world) => ({ refund: () => void world.actor(account, key).send({ type: 'refund' }) }),
    });
    const old = await start([childOf(accountOf(before))], { name: 'old' });
    await clock.advance(1_000);
    const { system } = await start([childOf(account, false), keyed(claim)], { name: 'new' });
    await settle(system.actor(claim, 'a').send({ type: 'approve' }));
    await clock.advance(1_000);
    const letters = system.deadLettersOf(account);
    // A resend that comes too early must not lose the event either.
    await settle(letters.resendAll());
    await clock.advance(1_000);
    expect((await settle(letters.list())).total).toBe(1);

    await old.stop();
    await start([childOf(account)], { name: 'upgraded' });
    await settle(letters.resendAll());
    await clock.advance(1_000);
    expect((await settle(system.actor(account, key).snapshot())).context).toEqual({ refunds: 1 });
  });
});

describe.each(storageKinds)('on %s', { tags: 'slow' }, (storage) => {
  test.each(['keyed', 'singleton'])('an event to a %s receiver waits until its dead letter is stored', async (kind) => {
    const { start, settle, clock, server } = createDeployment(storage);
    server.shardCount = 1;
    const key = kind === 'keyed' ? 'a' : undefined;
    const account = accountOf(['open']);
    const claim = defineActor({
      name: 'claim',
      durable: { version: 1 },
      machine: setup({ actions: { refund: action() } }).createMachine({ on: { approve: { actions: 'refund' } } }),
      effects: (world) => ({
        refund: () => {
          for (const type of ['refund', 'refund', 'bonus', 'refund']) void world.actor(account, key).send({ type });
        },
      }),
    });
    const { system } = await start([kind === 'keyed' ? keyed(account) : singleton(account), keyed(claim)]);
    onTestFinished(() => void vi.restoreAllMocks());
    for (const log of [LocalDeadLetterLog, SharedDeadLetterLog])
      vi.spyOn(log.prototype, 'add').mockRejectedValue(new Error('the disk is full'));
    await settle(system.actor(claim, 'a').send({ type: 'approve' }));
    await clock.advance(2_000);
    vi.restoreAllMocks();
    await clock.advance(6_000);
    expect((await settle(system.deadLettersOf(account).list())).letters).toMatchObject([{ event: { type: 'bonus' } }]);
    expect((await settle(system.actor(account, key).snapshot())).context).toEqual({ refunds: 3 });
  });
});
