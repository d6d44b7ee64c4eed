/** Tests that all nodes return the same keys, although only one validator derived them. */
// @module-tag slow
import { expect, test } from 'vitest';
import { Client } from '../../../client/index.ts';
import { toHex } from '../../../protocol/bytes.ts';
import type { SimulatedCluster } from '../../../simulation/index.ts';
import { localApiOf } from '../../../simulation/invariants/keys.ts';
import { settled, startSimulatedCluster } from '../../support/cluster/tokens.ts';

const wanted = { deviceMac: '020100000001', epoch: 2 };
const featureVector = Array.from({ length: 64 }, (_, at) => Math.sin(at));

const clientOf = (cluster: SimulatedCluster, name: string): Client => {
  const { kex, mac, role } = cluster.member(name);
  return new Client(cluster.connect(name), {
    cluster: 'sim',
    name,
    role,
    nats: '',
    natsSeed: '',
    kexSecret: kex.secret,
    systemKey: cluster.material.system.publicKey,
    mac,
  });
};

const sessionKeysOf = async (cluster: SimulatedCluster, request: object): Promise<readonly string[]> => {
  const nodes = cluster.nodes.filter((node) => cluster.isRunning(node));
  const replies = await settled(
    cluster,
    Promise.all(nodes.map((node) => localApiOf(cluster, node).get_key_material(request))),
  );
  return [...new Set(replies.map(({ sessionKey }) => sessionKey))];
};

test('all nodes return the keys that an application has replaced through the client library', async () => {
  const cluster = await startSimulatedCluster({}, 10_500);
  expect(await sessionKeysOf(cluster, wanted)).toHaveLength(1);
  const features = { count: 8, packed: Uint8Array.of(0x5a) };
  const keys = await settled(cluster, clientOf(cluster, 'device-1').deriveKeys({ epoch: 2, features }));
  expect(keys.measurement).toBe('used');
  expect(await sessionKeysOf(cluster, wanted)).toEqual([toHex(keys.sessionKey)]);
});

test('after a failover, all nodes agree on new keys and still find the old ones by pseudonym', async () => {
  const cluster = await startSimulatedCluster({ validators: 3, threshold: 1 }, 10_500);
  const old = await settled(
    cluster,
    localApiOf(cluster, 'validator-3').generate_or_get_key_material({ ...wanted, featureVector }),
  );
  cluster.crash('validator-3');
  await cluster.clock.advance(3_000);
  expect(await sessionKeysOf(cluster, wanted)).toEqual([expect.not.stringMatching(old.sessionKey)]);
  expect(await sessionKeysOf(cluster, { pseudonym: old.pseudonym })).toEqual([old.sessionKey]);
  const client = clientOf(cluster, 'validator-1');
  expect(toHex((await settled(cluster, client.keysByPseudonym(old.pseudonym)))!.sessionKey)).toBe(old.sessionKey);
  expect(await settled(cluster, client.keysByPseudonym(new Uint8Array(12)))).toBeUndefined();
});

test.each([2, 3])('a follower waits for a busy leader instead of returning other keys for epoch %i', async (epoch) => {
  const cluster = await startSimulatedCluster({}, 10_500);
  cluster.clockOf('validator-2')?.stall(700);
  const keys = localApiOf(cluster, 'validator-1').generate_or_get_key_material({ ...wanted, epoch, featureVector });
  expect(await settled(cluster, keys)).toMatchObject({ validator: 'validator-2', measurement: 'used' });
});

test('cached keys report that a measurement was ignored', async () => {
  const cluster = await startSimulatedCluster({}, 10_500);
  cluster.stopServer();
  for (const node of ['device-1', 'validator-1']) {
    const keys = localApiOf(cluster, node).generate_or_get_key_material({ ...wanted, featureVector });
    expect(await settled(cluster, keys)).toMatchObject({ validator: 'validator-2', measurement: 'ignored' });
  }
});
