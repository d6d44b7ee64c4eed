/** The delivery of emitted events to `ref.on`, for keyed actors and singletons, in virtual time. */

import { describe, expect, test } from 'vitest';
import { assign, emit, setup } from 'xstate';
import { defineActor, keyed, singleton } from '../../../../index.ts';
import { createDeployment, type StorageKind, takeoverMs } from '../../../support/durable/deployment.ts';
import { wasHandled } from '../../../support/durable/sends.ts';

const till = defineActor({
  name: 'till',
  durable: { version: 1 },
  machine: setup({
    types: {
      context: {} as { sales: unknown },
      events: {} as { type: 'sell' | 'spoil' | 'close' },
      emitted: {} as { type: 'sold' | 'closed'; sales: unknown },
    },
    actions: { announce: emit(({ context }) => ({ type: 'sold' as const, sales: context.sales })) },
  }).createMachine({
    context: { sales: 0 },
    initial: 'open',
    states: {
      open: {
        on: {
          sell: { actions: [assign({ sales: ({ context }) => Number(context.sales) + 1 }), 'announce'] },
          spoil: { actions: ['announce', assign({ sales: () => Symbol('cannot be stored') })] },
          close: 'closing',
        },
      },
      closing: { after: { 100: 'closed' } },
      closed: { type: 'final', entry: emit({ type: 'closed', sales: 'all' }) },
    },
  }),
});

const cases = [
  ['a keyed actor', 'a local store', 'a'],
  ['a keyed actor', 'a broker', 'a'],
  ['a singleton', 'a broker', undefined],
] as const satisfies readonly (readonly [string, StorageKind, string | undefined])[];

describe.each(cases)('%s on %s', (_, kind, key) => {
  const deploy = async () => {
    const deployment = createDeployment(kind);
    const start = (name: string) => deployment.start([key === undefined ? singleton(till) : keyed(till)], { name });
    const first = await start('one');
    await deployment.clock.advance(takeoverMs);
    await deployment.settle(first.system.actor(till, key).send({ type: 'sell' }));
    await deployment.clock.advance(100);
    const ref = (kind === 'a broker' ? await start('two') : first).system.actor(till, key);
    const received: unknown[] = [];
    ref.on('*', ({ sales }) => received.push(sales));
    return { ...deployment, first, ref, received };
  };

  test('delivers each committed event that follows the subscription once, in order', async () => {
    const { ref, received, settle, clock } = await deploy();
    const types = [...Array<'sell'>(100).fill('sell'), 'spoil', 'close'] as const;
    await settle(Promise.all(types.map((type) => wasHandled(ref.send({ type })))));
    await clock.advance(12_000);
    expect(received).toEqual([...Array.from({ length: 100 }, (_, index) => index + 2), 'all']);
  });

  if (kind !== 'a broker') return;
  test('repeats no event after a failover', async () => {
    const { ref, received, settle, clock, first } = await deploy();
    await settle(ref.send({ type: 'sell' }));
    first.kill();
    await settle(ref.send({ type: 'sell' }));
    await clock.advance(takeoverMs);
    expect(received).toEqual([2, 3]);
  });
});
