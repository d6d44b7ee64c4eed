import { describe, expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { z } from 'zod';
import { connect } from '../../../client/remote/index.ts';
import { type Access, defineActor, type KeyedOptions } from '../../../index.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { storageKinds } from '../../support/durable/deployment.ts';
import { startGateway } from '../../support/web/gateway.ts';

const machine = createMachine({ context: ({ input }) => ({ ...(input as object) }) });
const tenant = defineActor({ name: 'tenant', machine, durable: { version: 1 } });
const acceptsInput = z.object({ plan: z.enum(['free', 'pro']) });

describe.each(storageKinds)('on %s', (kind) => {
  const setUp = async (options: KeyedOptions, authorize = (_access: Access) => true) => {
    const keyedOptions = { project: (view) => view, subject: 'tenant', ...options } satisfies KeyedOptions;
    const { handler, hub, clock, settle, system } = await startGateway(tenant, { authorize }, keyedOptions, kind);
    const app = connect('http://app', { fetch: (url, init) => handler(new Request(url, init)) });
    const bus = hub.connect({ cluster: 'local', node: 'client', clock, random: createSeededRandom(7) });
    const create = {
      HTTP: (input: unknown) => settle(app.actor('tenant', 'a').create(input)),
      NATS: (input: unknown) => settle(bus.ask('', 'tenant.create', { key: 'a', input }, { subject: 'tenant.create' })),
    };
    return { create, peek: () => settle(system.peek(tenant, 'a')) };
  };

  describe.each(['HTTP', 'NATS'] as const)('a caller over %s', (route) => {
    test('creates an actor once, with the input that the schema has parsed', async () => {
      const { create, peek } = await setUp({ acceptsInput });
      await expect(create[route]({ plan: 'gold' })).rejects.toMatchObject({ code: 'BAD_REQUEST' });
      expect(await peek()).toBeUndefined();
      for (const plan of ['pro', 'free'])
        expect(await create[route]({ plan, credit: 100 })).toMatchObject({
          outcome: 'handled',
          view: { context: { plan: 'pro' } },
        });
      expect((await peek())?.context).toEqual({ plan: 'pro' });
    });

    test('cannot create an actor without `acceptsInput`', async () => {
      const { create, peek } = await setUp({});
      await expect(create[route]({ plan: 'pro' })).rejects.toMatchObject({ code: 'NOT_OPERABLE' });
      expect(await peek()).toBeUndefined();
    });
  });

  test('`authorize` decides about a creation, and separately about showing its state', async () => {
    const { create, peek } = await setUp(
      { acceptsInput },
      (access) => access.action === 'create' && (access.input as { plan: string }).plan === 'free',
    );
    await expect(create.HTTP({ plan: 'pro' })).rejects.toMatchObject({ code: 'FORBIDDEN' });
    expect(await peek()).toBeUndefined();
    expect(await create.HTTP({ plan: 'free' })).toEqual({ outcome: 'handled' });
  });
});
