/** An application has no table of the cluster's methods. */
import { expect, test } from 'vitest';
import { createVirtualWorld } from '../../index.ts';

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

test('an application redirects a request that is meant for a cluster', async () => {
  const { ask, bus } = setUp();
  bus.answer('supervisor.tree', () => ({}));
  expect(await ask('shop', 'log.read')).toMatchObject({
    message: expect.stringContaining("'shop' is an application, so send it to a node of a cluster"),
  });
});
