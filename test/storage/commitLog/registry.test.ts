/** When a definition must not run on the commit log. */
import { expect, test } from 'vitest';
import { migrate } from '../../../storage/commitLog/migration.ts';
import { commitLogDefinitions, LayoutRegistry } from '../../../storage/commitLog/registry.ts';
import { actorsBucket } from '../../../storage/distributed/layout.ts';
import { legacyShardConfig } from '../../support/durable/layouts.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';

const address = { cluster: 'local', name: 'order' };
const unavailable = { code: 'STORAGE_LAYOUT' };

const setUp = async () => {
  const network = memoryNetwork();
  const broker = network.connect();
  await network.settled(broker.createBucket(actorsBucket('local')));
  return { ...network, broker, registry: new LayoutRegistry(broker, address, network.clock) };
};

test('an existing commit log is not opened on a server that cannot fence it', async () => {
  const { registry, server, settled } = await setUp();
  expect(await settled(registry.resolve())).toBe(4);
  server.faults.overwriteRaceMs = 1;
  await expect(settled(registry.resolve())).rejects.toMatchObject(unavailable);
});

test('a migration does not begin on a server that cannot fence the commit log', async () => {
  const { broker, clock, registry, server, settled } = await setUp();
  await settled(broker.createStream(legacyShardConfig(address, 0)));
  server.faults.overwriteRaceMs = 1;
  await expect(settled(migrate({ broker, address, clock }))).rejects.toMatchObject(unavailable);
  expect(await settled(registry.state())).toBeUndefined();
});

test.each(['open', 'list', 'migrate'] as const)(
  'this release refuses to %s the layout of a later one',
  async (action) => {
    const { broker, clock, registry, settled } = await setUp();
    await settled(registry.replaceState(undefined, 'future'));
    const actions = {
      open: () => registry.resolve(),
      list: () => commitLogDefinitions(broker, 'local', clock),
      migrate: () => migrate({ broker, address, clock }),
    };
    await expect(settled<unknown>(actions[action]())).rejects.toMatchObject(unavailable);
  },
);
