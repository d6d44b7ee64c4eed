/** Tests when a measurement shapes the keys, and what happens to the keys that it replaces. */
import { expect, test } from 'vitest';
import { EpochKeys } from '../../../actors/identity/epochKeys.ts';
import { keyRotation } from '../../../actors/identity/keyRotation.ts';
import { keyring } from '../../../actors/identity/keyring.ts';
import { mat } from '../../../actors/tokens/mat.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { labParameters } from '../../../protocol/parameters.ts';
import { type Verb, verbs } from '../../../protocol/verbs.ts';
import { macOf, TestNode } from '../../support/cluster/testNode.ts';
import { claimOf, keysOf } from '../../support/cluster/tokens.ts';

const wanted = { deviceMac: toHex(macOf('device-1')), epoch: 10 };
const featureVector = Array.from({ length: 52 }, (_, at) => Math.sin(at));
const features = { count: 8, bits: 'Wg==' };

const load = (node = new TestNode('validator-3')) => {
  const { request } = node.load(keyRotation, { context: { epoch: 10 } });
  const derive = (fields: object = {}) => request('device-1', 'keys.derive', { ...wanted, ...fields });
  return { node, request, derive };
};

test('a vector replaces keys that no application has received, and only equal bits count as used', async () => {
  const { derive, request } = load();
  const announced = await derive({ prefetch: true });
  await request('validator-1', 'keys.get', { ...wanted, pseudonym: announced.pseudonym });
  const measured = { featureVector, nonce: '01'.repeat(16) };
  const { pseudonym, ...reply } = await derive(measured);
  expect(reply).toMatchObject({ channel: 'request', measurement: 'used' });
  expect(await derive(measured)).toMatchObject({ pseudonym, measurement: 'used' });
  for (const other of [{ featureVector: featureVector.map((value) => -value) }, { features }])
    expect(await derive(other)).toMatchObject({ pseudonym, measurement: 'ignored' });
  expect(await derive()).not.toHaveProperty('measurement');
});

test.each(['keys.get', 'keys.derive'] as const)(
  'keys returned by %s survive a vector and an agreement, even after a restart',
  async (verb) => {
    const first = load();
    await first.derive({ prefetch: true });
    const { pseudonym } = await first.request('validator-1', verb, wanted);
    for (const { derive, request } of [first, load(first.node.restart())]) {
      expect(await derive({ featureVector })).toMatchObject({ pseudonym, measurement: 'ignored' });
      for (const step of ['keys.agree', 'keys.confirm'] as Verb[])
        await expect(request('device-1', step, { ...wanted, prefetch: true })).rejects.toMatchObject({
          code: 'KEYS_IN_USE',
        });
    }
  },
);

test('after a restart, replaced keys are found by their pseudonym alone until they expire', async () => {
  const first = load();
  const { pseudonym, digest } = await first.derive();
  const current = await first.derive({ features });
  const { derive, node, request } = load(first.node.restart());
  expect(await derive()).toMatchObject({ pseudonym: current.pseudonym, counter: 1 });
  for (const from of ['validator-1', 'device-1'])
    expect(await request(from, 'keys.get', { pseudonym })).toMatchObject({ ...wanted, digest });
  await expect(request('device-2', 'keys.get', { pseudonym })).rejects.toMatchObject({ code: 'KEYS_NOT_FOUND' });
  await expect(request('operator', 'keys.get', { pseudonym })).rejects.toMatchObject({ code: 'KEYS_DENIED' });
  node.setClock({ epoch: 12 });
  await expect(request('validator-1', 'keys.get', { pseudonym })).rejects.toMatchObject({ code: 'KEYS_NOT_FOUND' });
});

test('keys are found by their pseudonym during the overlap, even with an epochTolerance of 0', async () => {
  const { derive, node, request } = load();
  Object.assign(node.world.config, { parameters: { ...labParameters, epochTolerance: 0 } });
  const { pseudonym } = await derive();
  node.setClock({ epoch: 11 });
  expect(await request('validator-1', 'keys.get', { pseudonym })).toMatchObject(wanted);
});

test.each([{}, { epoch: 10 }, { deviceMac: wanted.deviceMac }])('%o does not select any keys', (request) => {
  expect(verbs['keys.get'].request.safeParse(request).success).toBe(false);
});

test('only the last eight replaced keys are stored, and the highest counter is current', () => {
  const mac = '00'.repeat(6);
  const written = new EpochKeys(10);
  for (let counter = 0; counter < 12; counter++) written.put(mac, { ...keysOf(10, counter), counter });
  const loaded = new EpochKeys(10);
  loaded.loadShard(0, written.shards[0]!.toStoredBytes());
  expect(loaded.listByDevice(mac).map(({ counter }) => counter)).toEqual([3, 4, 5, 6, 7, 8, 9, 10, 11]);
  expect(loaded.derivationCount(mac)).toBe(12);
});

test('replaced keys that arrive late do not become the cached current keys', () => {
  const ring = keyring.of(new TestNode().world);
  for (const counter of [1, 0]) ring.put({ ...keysOf(10, counter), counter });
  expect(ring.findReceivedKeys(10, '00'.repeat(6))?.counter).toBe(1);
});

test('onlyMeasuredKeys refuses unmeasured keys and their tokens, and accepts a vector after a restart', async () => {
  const first = load();
  const { pseudonym } = await first.derive({ prefetch: true });
  const { derive, node, request } = load(first.node.restart());
  Object.assign(node.world.config, { parameters: { ...labParameters, onlyMeasuredKeys: true } });
  const issue = () =>
    node
      .start(mat)
      .request('device-1', 'mat.issue', claimOf(keyring.of(node.world).findDerivedKeys(10, wanted.deviceMac)!));
  const lookUp = () => request('validator-1', 'keys.get', { pseudonym });
  for (const attempt of [derive, () => derive({ epoch: 11 }), lookUp, issue])
    await expect(attempt()).rejects.toMatchObject({ code: 'MEASUREMENT_REQUIRED' });
  expect(await derive({ featureVector })).toMatchObject({ measurement: 'used' });
  expect(await issue()).toHaveProperty('token');
});
