/** Tests that enrolled devices cost no writes, and that their keys still survive restarts and end with revocations. */

import { expect, test, vi } from 'vitest';
import { bucketChecksums, countEnrolled, enrol } from '../../../actors/identity/enrolled.ts';
import { keyHandlers } from '../../../actors/identity/keyRequests.ts';
import { keyRotation } from '../../../actors/identity/keyRotation.ts';
import { keyring } from '../../../actors/identity/keyring.ts';
import { replaceEnrolments } from '../../../actors/identity/lockOut.ts';
import { persistKeys, rotateKeys } from '../../../actors/identity/validatorKeys.ts';
import { revocations } from '../../../actors/tokens/revocations.ts';
import { fromHex, toHex } from '../../../protocol/bytes.ts';
import { removedDeviceKey } from '../../../protocol/identity/verbs.ts';
import { banId } from '../../../protocol/tokens/mats.ts';
import { encodeEntry } from '../../../storage/entries.ts';
import { StoreError } from '../../../storage/errors.ts';
import { replyKey } from '../../support/cluster/replyKey.ts';
import { filled, TestNode } from '../../support/cluster/testNode.ts';
import { settled } from '../../support/cluster/tokens.ts';

const deviceOf = (n: number, secret = 1) => ({
  mac: Uint8Array.of(6, 0, 0, 0, n >> 8, n & 0xff),
  linkSecret: filled(32, secret),
  kexKey: filled(32, secret),
});
const features = { count: 8, bits: 'Wg==' };

const validatorOf = (node: TestNode) => {
  const { request } = node.load(keyRotation, { context: { epoch: 10 } });
  const writes: number[] = [];
  const putAll = node.store.putAll.bind(node.store);
  const spy = vi.spyOn(node.store, 'putAll').mockImplementation((entries) => {
    writes.push(Object.entries(entries).reduce((sum, [key, value]) => sum + encodeEntry('', key, value).length, 0));
    putAll(entries);
  });
  const selector = (n: number) => ({ deviceMac: toHex(deviceOf(n).mac), epoch: 10, own: true }) as const;
  return {
    node,
    writes,
    spy,
    get: (n: number) => request('validator-1', 'keys.get', selector(n)),
    derive: (n: number, inputs = {}) => request('validator-1', 'keys.derive', { ...selector(n), ...inputs }),
    find: (pseudonym: string) => request('validator-1', 'keys.get', { pseudonym, own: true }),
    restart: () => {
      spy.mockRestore();
      const next = node.restart();
      // A new process draws other random numbers.
      next.world.random.bytes(7);
      return validatorOf(next);
    },
  };
};

const withFleet = (size: number) => {
  const node = new TestNode();
  enrol(
    node.world,
    Array.from({ length: size }, (_, n) => deviceOf(n)),
  );
  return validatorOf(node);
};

test('an epoch with a silent fleet writes as much as one without', async () => {
  const [empty, large] = [withFleet(0), withFleet(500)];
  const counts = [empty, large].map(({ node }) => rotateKeys(node.world, 10, new AbortController().signal));
  expect(await Promise.all(counts)).toEqual([2, 502]);
  expect(large.writes).toEqual(empty.writes);
});

test('only the first request of an epoch writes, and the keys are the same after a power cut', async () => {
  const validator = withFleet(300);
  const [first, last] = [await validator.get(0), await validator.derive(299)];
  // The first write stores the epoch's secret, and the second one the seed.
  expect(validator.writes).toHaveLength(2);
  const restarted = validator.restart();
  const measured = await restarted.derive(0, { featureVector: Array.from({ length: 64 }, (_, at) => Math.sin(at)) });
  expect(measured).toMatchObject({ digest: first.digest, measurement: 'ignored' });
  expect(await restarted.find(last.pseudonym)).toMatchObject({ deviceMac: last.deviceMac, digest: last.digest });
  expect(restarted.writes).toEqual([]);
});

test('no keys are sent until their seed is stored', async () => {
  const validator = withFleet(1);
  validator.spy.mockImplementationOnce(() => {
    throw new StoreError('STORE_FULL', 'store', 'the disk is full');
  });
  await expect(validator.get(0)).rejects.toMatchObject({ code: 'STORE_FULL' });
  const { digest } = await validator.get(0);
  expect(await validator.restart().get(0)).toMatchObject({ digest });
});

test('replaced keys and their replacement both survive a restart', async () => {
  const validator = withFleet(1);
  const [seeded, measured] = [await validator.get(0), await validator.derive(0, { features })];
  const restarted = validator.restart();
  expect(await restarted.get(0)).toMatchObject({ digest: measured.digest, counter: 1 });
  expect(await restarted.find(seeded.pseudonym)).toMatchObject({ digest: seeded.digest, counter: 0 });
});

test('erased keys do not return after a restart, and their counter is not reused', async () => {
  const validator = withFleet(1);
  const { pseudonym } = await validator.get(0);
  keyring.of(validator.node.world).clear();
  persistKeys(validator.node.world);
  const restarted = validator.restart();
  expect(await restarted.get(0)).toMatchObject({ counter: 1 });
  await expect(restarted.find(pseudonym)).rejects.toMatchObject({ code: 'KEYS_NOT_FOUND' });
});

test('re-enrolling a device after a restart bans the pseudonym that it had before', async () => {
  const validator = withFleet(1);
  const { pseudonym } = await validator.get(0);
  const restarted = validator.restart();
  for (const secret of [2, 1]) replaceEnrolments(restarted.node.world, [deviceOf(0, secret)]);
  const { node, find, get } = restarted.restart();
  expect(revocations.of(node.world).inMemory.has(banId(fromHex(pseudonym)))).toBe(true);
  await expect(find(pseudonym)).rejects.toMatchObject({ code: 'KEYS_NOT_FOUND' });
  expect(await get(0)).toMatchObject({ counter: 1 });
});

test('measured keys that are requested together share a write, which does not repeat earlier ones', async () => {
  const { derive, node, writes } = withFleet(41);
  const handle = keyHandlers(node.world)['keys.derive'] as (snapshot: unknown, request: unknown) => Promise<unknown>;
  const replies = Array.from({ length: 40 }, (_, n) => {
    const payload = { deviceMac: toHex(deviceOf(n).mac), epoch: 10, own: true, features, replyKey };
    return handle({ context: { epoch: 10 } }, { from: 'validator-1', verb: 'keys.derive', payload });
  });
  await settled(node, Promise.all(replies));
  await derive(40, { features });
  // The first write stores the epoch's secret.
  expect(writes).toHaveLength(3);
  expect(writes[2]).toBeLessThan(1_000);
});

test('one more enrolment writes a small shard, and keeps the count and the checksums correct', () => {
  const { node, restart, writes } = withFleet(1_000);
  bucketChecksums(node.world);
  for (const device of [deviceOf(1_000), deviceOf(5, 2), { ...deviceOf(6), kexKey: fromHex(removedDeviceKey) }])
    enrol(node.world, [device]);
  expect(Math.max(...writes)).toBeLessThan(2_000);
  const { world } = restart().node;
  expect([countEnrolled(node.world), countEnrolled(world)]).toEqual([1_000, 1_000]);
  expect(bucketChecksums(node.world)).toEqual(bucketChecksums(world));
});
