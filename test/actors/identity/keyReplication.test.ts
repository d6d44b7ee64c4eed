/** Tests that keys reach the other validators in batches, and that revocations apply to every entry of a batch. */

import { expect, test } from 'vitest';
import { membersFact } from '../../../actors/facts.ts';
import { describeKeys, receiveKeyBatch, replicateKeys } from '../../../actors/identity/keyReplication.ts';
import { keyRotation } from '../../../actors/identity/keyRotation.ts';
import { type KeyMaterial, keyring } from '../../../actors/identity/keyring.ts';
import { revocations } from '../../../actors/tokens/revocations.ts';
import { fromHex } from '../../../protocol/bytes.ts';
import { sealSecrets } from '../../../protocol/identity/keyTransport.ts';
import type { KeyDescription } from '../../../protocol/identity/verbs.ts';
import { getMemberByName, withRevokedMember } from '../../../protocol/membership/successor.ts';
import { Members } from '../../../protocol/membership/types.ts';
import { banId } from '../../../protocol/tokens/mats.ts';
import { linkSecretOf } from '../../support/cluster/keyExchange.ts';
import { filled, firstSnapshot, macOf, TestNode } from '../../support/cluster/testNode.ts';
import { keysOf, settled } from '../../support/cluster/tokens.ts';

const keysFor = (fill: number, epoch = 10): KeyMaterial => ({
  ...keysOf(epoch, fill),
  deviceMac: filled(6, fill),
  validatorMac: macOf('validator-2'),
});
const fleetKeys = Array.from({ length: 20 }, (_, index) => keysFor(index + 1));

/** Starts to replicate `fleetKeys` from validator-2, and records the requests that validator-1 receives. */
const replicating = () => {
  const sender = new TestNode('validator-2');
  const requests: unknown[] = [];
  sender.connect('validator-1').answer('keys.replicate', ({ payload }) => {
    requests.push(payload);
    return { accepted: 0 } as never;
  });
  for (const keys of fleetKeys) keyring.of(sender.world).put(keys);
  const sent = Promise.all(fleetKeys.map((keys) => replicateKeys(sender.world, keys)));
  return { sender, requests, sent };
};

test("the keys of one event loop turn reach a validator in one request, once the receiver's key is known", async () => {
  const sender = new TestNode('validator-2');
  let receiver = new TestNode('validator-1');
  let requestCount = 0;
  sender.connect('validator-1').answer('keys.replicate', ({ from, payload }) => {
    requestCount++;
    return receiveKeyBatch(receiver.world, getMemberByName(firstSnapshot, from), payload as never);
  });
  const countRequests = async (batch: readonly KeyMaterial[]): Promise<number> => {
    requestCount = 0;
    for (const keys of batch) keyring.of(sender.world).put(keys);
    await settled(sender, Promise.all(batch.map((keys) => replicateKeys(sender.world, keys))));
    expect(batch.map(({ pseudonym }) => keyring.of(receiver.world).find(10, pseudonym))).toEqual(batch);
    return requestCount;
  };
  expect(await countRequests(fleetKeys.slice(0, 5))).toBe(2);
  expect(await countRequests(fleetKeys.slice(5, 10))).toBe(1);
  receiver.setClock({ epoch: 11 });
  expect(await countRequests(fleetKeys.slice(10, 15))).toBe(2);
  receiver = receiver.restart();
  expect(await countRequests(fleetKeys.slice(15))).toBe(2);
});

test('keys that are erased while they wait for their batch are not sent', async () => {
  const { sender, requests, sent } = replicating();
  keyring.of(sender.world).clear();
  await settled(sender, sent);
  expect(requests).toEqual([]);
});

const sendBatch = async (
  receiver: TestNode,
  from: string,
  batch: readonly KeyMaterial[],
  change: Partial<KeyDescription>,
  sealer = from,
) => {
  const { request } = receiver.load(keyRotation);
  const keys = batch.map((one, index) => ({ ...describeKeys(receiver.world, one), ...(index === 0 && change) }));
  const { replyKey = '' } = await request(from, 'keys.replicate', { keys });
  const binding = { linkSecret: linkSecretOf(sealer, 'validator-1'), descriptions: keys };
  const sealed = sealSecrets(replyKey, batch, binding, (length) => filled(length, 9));
  return request(from, 'keys.replicate', { keys, replyKey, sealed });
};

test.each<[string, KeyMaterial, Partial<KeyDescription>]>([
  ['has a banned pseudonym', keysFor(3), {}],
  ['comes from a sender that has missed a revocation', keysFor(1), { revocationVersion: -1 }],
  [
    'was derived for a replaced device key',
    { ...keysFor(1), deviceMac: macOf('device-1') },
    { deviceKey: '07'.repeat(32) },
  ],
  ['does not match its pseudonym', keysFor(1), { counter: 1 }],
  ['is for a distant epoch', keysFor(1, 12), {}],
])('an entry that %s is dropped, and the rest of its batch is kept', async (_, keys, change) => {
  const receiver = new TestNode('validator-1');
  revocations.of(receiver.world).merge([{ matId: fromHex(banId(keysFor(3).pseudonym)), epoch: 10 }], 10);
  expect(await sendBatch(receiver, 'validator-2', [keys, keysFor(2)], change)).toEqual({ accepted: 1 });
  expect(keyring.of(receiver.world).find(keys.epoch, keys.pseudonym)).toBeUndefined();
});

test('after a revocation, an entry from a sender that has missed it is dropped', async () => {
  const receiver = new TestNode('validator-1');
  receiver.facts.state(membersFact, new Members({ ...firstSnapshot, ...withRevokedMember(firstSnapshot, 'device-2') }));
  const reply = sendBatch(receiver, 'validator-2', [keysFor(1), keysFor(2)], { revocationVersion: 0 });
  expect(await reply).toEqual({ accepted: 1 });
});

test('only a current validator may send a batch', async () => {
  const reply = sendBatch(new TestNode('validator-1'), 'device-1', [keysFor(1)], {});
  await expect(reply).rejects.toMatchObject({ code: 'KEYS_DENIED' });
});

test("a batch is rejected unless it was sealed with the sender's link secret", async () => {
  const reply = sendBatch(new TestNode('validator-1'), 'validator-2', [keysFor(1)], {}, 'device-1');
  await expect(reply).rejects.toMatchObject({ code: 'DECRYPTION_FAILED' });
});
