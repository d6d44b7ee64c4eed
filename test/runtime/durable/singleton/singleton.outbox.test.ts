/** Events from and to singletons go through the outbox, so they arrive exactly once whenever a process dies. */
import { describe, expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import { action, defineActor, keyed, singleton } from '../../../../index.ts';
import { createDeployment, storageKinds, takeoverMs } from '../../../support/durable/deployment.ts';

const machine = setup({
  types: { context: {} as { readonly balance: number }, events: {} as { type: 'transfer' | 'credit' | 'fail' } },
  actions: {
    debit: assign({ balance: ({ context }) => context.balance - 1 }),
    credit: assign({ balance: ({ context }) => context.balance + 1 }),
    pay: action(),
    fail: action(),
  },
}).createMachine({
  context: { balance: 0 },
  on: { transfer: { actions: ['debit', 'pay'] }, credit: { actions: 'credit' }, fail: { actions: ['pay', 'fail'] } },
});
const fail = (): never => {
  throw new Error('a bug');
};
const bank = defineActor({
  name: 'bank',
  machine,
  durable: { version: 1 },
  effects: (world) => ({ pay: (): void => void world.actor(account, 'a').send({ type: 'credit' }), fail }),
});
const account = defineActor({
  name: 'account',
  machine,
  durable: { version: 1 },
  effects: (world) => ({ pay: (): void => void world.actor(bank).send({ type: 'credit' }), fail }),
});
const children = [singleton(bank), keyed(account)];

describe.each(storageKinds)('on %s', (kind) => {
  const deploy = async () => {
    const deployment = createDeployment(kind);
    const start = async () => {
      const process = await deployment.start(children);
      await deployment.clock.advance(takeoverMs);
      const refs = { singleton: process.system.actor(bank), 'keyed actor': process.system.actor(account, 'a') };
      const balanceOf = async (name: keyof typeof refs) =>
        (await deployment.settle(refs[name].snapshot())).context.balance;
      return { ...process, refs, balanceOf };
    };
    return { ...deployment, start, first: await start() };
  };

  test.each([
    ['singleton', 'keyed actor'],
    ['keyed actor', 'singleton'],
  ] as const)('a transfer from a %s to a %s is applied once, whenever the process dies', async (from, to) => {
    const debits = new Set<number>();
    for (let step = 0; step < 8; step++) {
      const { first, start, clock } = await deploy();
      // On a local store the process dies before its nth write, and on a broker after n round trips.
      const { putAll } = first.store;
      let writes = 0;
      first.store.putAll = (entries) => {
        if (writes++ === step) first.kill();
        putAll.call(first.store, entries);
      };
      void first.refs[from].send({ type: 'transfer' });
      await clock.advance(kind === 'a broker' ? 2 * step : 100);
      first.kill();
      const { balanceOf } = await start();
      const debit = Math.abs(await balanceOf(from));
      expect(await balanceOf(to)).toBe(debit);
      debits.add(debit);
    }
    expect([Math.max(...debits), debits.has(1)]).toEqual([1, true]);
  });

  test('an event on which a singleton crashes has sent nothing', async () => {
    const { first, clock } = await deploy();
    void first.refs.singleton.send({ type: 'fail' });
    await clock.advance(takeoverMs);
    expect(await first.balanceOf('keyed actor')).toBe(0);
  });
});
