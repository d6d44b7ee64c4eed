/** A read completes an outdated state with the definition's own code, which must not see the reader's async context. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { type AnyDefinition, defineActor, keyed } from '../../../../../index.ts';
import { createDeployment, storageKinds } from '../../../../support/durable/deployment.ts';

const tenants = new AsyncLocalStorage<string>();
const readTenant = (): string => tenants.getStore() ?? 'none';

const defineOrder = (context: () => object, durable: object): AnyDefinition =>
  defineActor({ name: 'order', machine: createMachine({ context, on: { touch: {} } }), durable } as never);

const changes = {
  'an added field': () => defineOrder(() => ({ total: 1, tenant: readTenant() }), { version: 1, index: ['tenant'] }),
  'a migration': () =>
    defineOrder(() => ({ total: 1, tenant: '' }), {
      version: 2,
      index: ['tenant'],
      migrate: (old: object) => ({ ...old, context: { total: 1, tenant: readTenant() } }),
    }),
};

test.each(storageKinds.flatMap((kind) => Object.entries(changes).map(([name, change]) => ({ kind, name, change }))))(
  "$name does not get the reader's tenant on $kind",
  async ({ kind, change }) => {
    const { start, settle } = createDeployment(kind);
    const oldOrder = defineOrder(() => ({ total: 1 }), { version: 1 });
    const old = await start([keyed(oldOrder)]);
    await settle(old.system.actor(oldOrder, 'a').send({ type: 'touch' }));
    await old.stop();
    const order = change();
    const { system } = await start([keyed(order)]);
    for (const tenant of ['acme', 'globex']) {
      const view = await settle(tenants.run(tenant, () => system.peek(order, 'a')));
      const page = await settle(tenants.run(tenant, () => system.keys(order, { where: { tenant: 'none' } })));
      expect([view?.context.tenant, page.total]).toEqual(['none', 1]);
    }
  },
);
