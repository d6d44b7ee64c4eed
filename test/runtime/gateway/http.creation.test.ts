import { describe, expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { z } from 'zod';
import { connect } from '../../../client/remote/index.ts';
import { type Access, defineActor, type KeyedOptions, keyed } from '../../../index.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { createDeployment, storageKinds } from '../../support/durable/deployment.ts';
import { startGateway } from '../../support/web/gateway.ts';

const machine = createMachine({ context: ({ input }) => ({ ...(input as object) }), on: { touch: {} } });
const tenant = defineActor({ name: 'tenant', machine, durable: { version: 1 }, operable: ['touch'] });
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
    const event = { type: 'touch' };
    const send = {
      HTTP: () => settle(app.actor('tenant', 'a').request(event)),
      NATS: () => settle(bus.ask('', 'tenant.send', { key: 'a', event }, { subject: 'tenant.send' })),
    };
    return { create, send, system, settle, peek: () => settle(system.peek(tenant, 'a')) };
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

    test('cannot create an actor with an event if there is an `acceptsInput`, even after a deletion', async () => {
      const { create, send, peek, system, settle } = await setUp({ acceptsInput });
      for (const plan of ['pro', 'free']) {
        expect(await send[route]()).toMatchObject({ outcome: 'refused', error: { code: 'NO_STATE', status: 404 } });
        expect(await peek()).toBeUndefined();
        await create[route]({ plan });
        expect(await send[route]()).toMatchObject({ outcome: 'handled', view: { context: { plan } } });
        await settle(system.forget(tenant, 'a'));
      }
      expect(await settle(system.actor(tenant, 'a').request({ type: 'touch' }))).toMatchObject({ outcome: 'handled' });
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

test('the `acceptsInput` of the gateway also applies if another process runs the actor', async () => {
  const deployment = createDeployment('a broker');
  await deployment.start([keyed(tenant)], { name: 'worker' });
  const { post, get } = await startGateway(tenant, {}, { acceptsInput, runsHere: false }, deployment);
  expect(await post('a', { type: 'touch' })).toMatchObject({ httpStatus: 404, outcome: 'refused' });
  expect(await get('a')).toMatchObject({ httpStatus: 404 });
});
