import { expect, test } from 'vitest';
import { setup } from 'xstate';
import { defineActor, keyed } from '../../../index.ts';
import { createDeployment, storageKinds } from '../../support/durable/deployment.ts';

const cart = defineActor({
  name: 'cart',
  durable: { version: 1 },
  machine: setup({}).createMachine({ context: { items: ['tea'] }, on: { touch: {} } }),
});

test.each(storageKinds)("on %s, changing a request's view does not change that of its retry", async (kind) => {
  const { start, settle } = createDeployment(kind);
  const { system } = await start([keyed(cart)]);
  for (const _ of [1, 2, 3]) {
    const { view } = await settle(system.actor(cart, 'a').request({ type: 'touch' }, { id: 'once' }));
    expect(view?.context.items).toEqual(['tea']);
    view?.context.items.push('cake');
  }
});
