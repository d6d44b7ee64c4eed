/** An application has no table of the cluster's methods, but released applications may serve some of them. */
import { expect, test } from 'vitest';
import { createVirtualWorld } from '../../index.ts';
import { reservedMethods } from '../../protocol/reservedMethods.ts';
import { verbs } from '../../protocol/verbs.ts';

const setUp = () => {
  const { clock, hub, world } = createVirtualWorld({ name: 'shop' });
  const caller = createVirtualWorld({ name: 'caller', clock, hub }).world.bus;
  const ask = async (to: string, verb: string): Promise<unknown> => {
    const outcome = caller.ask(to, verb, {}).catch((error: unknown) => error);
    await clock.advance(100);
    return outcome;
  };
  return { ask, bus: world.bus };
};

test('each reserved method is load-balanced exactly if the cluster method is', () => {
  const loadBalancing = Object.entries(reservedMethods).map(([name, { any }]) => [name, { any }]);
  expect(verbs).toMatchObject(Object.fromEntries(loadBalancing));
});

test('an application can serve a method of the cluster, by name and through any', async () => {
  const { ask, bus } = setUp();
  bus.answer('epoch.get', () => ({ epoch: 7 }));
  bus.setReady(true);
  expect(await ask('shop', 'epoch.get')).toEqual({ epoch: 7 });
  expect(await ask('any', 'epoch.get')).toEqual({ epoch: 7 });
});

test('an application redirects a request that is meant for a cluster', async () => {
  const { ask, bus } = setUp();
  bus.answer('supervisor.tree', () => ({}));
  expect(await ask('shop', 'mat.verify')).toMatchObject({
    message: expect.stringContaining("'shop' is an application, so send it to a node of a cluster"),
  });
});
