/** Tests who may obtain a device's keys, how a device verifies them, and when they are erased. */

import { describe, expect, test } from 'vitest';
import { isResyncForcedFact } from '../../../actors/facts.ts';
import { deriveDeviceKeys } from '../../../actors/identity/deviceKeys.ts';
import { findEnrolled } from '../../../actors/identity/enrolled.ts';
import { readEpochSecrets } from '../../../actors/identity/epochSecrets.ts';
import { linkSecret } from '../../../actors/identity/fleet.ts';
import { keyRotation } from '../../../actors/identity/keyRotation.ts';
import { Keyring, keyring } from '../../../actors/identity/keyring.ts';
import { decryptKeyEntry, keyEntryPrefix, storedEpochs } from '../../../actors/identity/keyStorage.ts';
import { replicateFleet } from '../../../actors/identity/sharedFleet.ts';
import { resync } from '../../../actors/time/resync.ts';
import { checkKeyReply, UnknownPseudonymError } from '../../../actors/tokens/keys.ts';
import { resyncMachine } from '../../../machines/resync.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { x25519Public } from '../../../protocol/crypto.ts';
import { DecryptionError } from '../../../protocol/cryptoTypes.ts';
import { sealSecrets } from '../../../protocol/identity/keyTransport.ts';
import { getMemberByName, withoutMember, withUpdatedMember } from '../../../protocol/membership/successor.ts';
import type { Verb } from '../../../protocol/verbs.ts';
import { linkSecretOf, openReply } from '../../support/cluster/keyExchange.ts';
import { replyKey } from '../../support/cluster/replyKey.ts';
import { filled, firstSnapshot, macOf, startMs, TestNode } from '../../support/cluster/testNode.ts';
import { keysOf, settled } from '../../support/cluster/tokens.ts';
import { drive } from '../../support/runtime/machine.ts';

const { signal } = new AbortController();
const deviceMac = toHex(macOf('device-1'));
const wanted = { deviceMac, epoch: 10 };
const load = (node = new TestNode()) => node.load(keyRotation, { context: { epoch: 10 } });

describe.each(['keys.get', 'keys.derive', 'keys.agree', 'keys.confirm'] as const)('%s', (verb) => {
  test.each([
    ['device-2', 10, 'KEYS_DENIED'],
    ['operator', 10, 'KEYS_DENIED'],
    ['device-1', 8, 'EPOCH_NOT_TOLERATED'],
    ['device-1', 12, 'EPOCH_NOT_TOLERATED'],
  ])('from %s for epoch %i fails with %s', async (from, keyEpoch, code) => {
    await expect(load().request(from, verb, { deviceMac, epoch: keyEpoch })).rejects.toMatchObject({ code });
  });

  test('is denied to a device that was removed or became a client', async () => {
    const client = { ...getMemberByName(firstSnapshot, 'device-1'), role: 'client' } as const;
    for (const change of [withoutMember(firstSnapshot, 'device-1'), withUpdatedMember(firstSnapshot, client)]) {
      const node = new TestNode();
      node.setMembers(change);
      await expect(load(node).request('device-1', verb, wanted)).rejects.toMatchObject({ code: 'KEYS_DENIED' });
    }
  });

  test('fails while the validator is resynchronising', async () => {
    await expect(new TestNode().load(keyRotation).request('device-1', verb, wanted)).rejects.toMatchObject({
      code: 'NOT_SYNCHRONIZED',
    });
  });
});

test.each<Verb>(['keys.agree', 'keys.confirm'])('%s is denied to validators', async (verb) => {
  await expect(load().request('validator-1', verb, wanted)).rejects.toMatchObject({ code: 'KEYS_DENIED' });
});

test('a device cannot obtain the keys of another device through their pseudonym', async () => {
  const { request } = load();
  const { pseudonym } = await request('device-1', 'keys.derive', wanted);
  await expect(
    request('device-2', 'keys.get', { deviceMac: toHex(macOf('device-2')), epoch: 10, pseudonym }),
  ).rejects.toMatchObject({ code: 'KEYS_NOT_FOUND' });
});

test('fetched keys open only for the requester, and must match the pseudonym', async () => {
  const reply = await load().request('validator-1', 'keys.derive', { ...wanted, replyKey });
  const open = (name: string, pseudonym: string) =>
    checkKeyReply(new TestNode(name).world, { ...reply, pseudonym, secrets: openReply(reply, name) });
  expect(toHex(open('validator-1', reply.pseudonym).deviceMac)).toBe(deviceMac);
  expect(() => open('validator-3', reply.pseudonym)).toThrow(DecryptionError);
  expect(() => open('validator-1', '00'.repeat(12))).toThrow(UnknownPseudonymError);
});

test('keys are not sent before they are stored', async () => {
  const node = new TestNode();
  node.store.resize(0);
  await expect(load(node).request('device-1', 'keys.derive', wanted)).rejects.toMatchObject({ code: 'STORE_FULL' });
});

test.each<Verb>(['keys.derive', 'keys.agree'])(
  '%s rejects a used nonce after a restart and after erasure',
  async (verb) => {
    const node = new TestNode();
    const replay = { deviceMac, epoch: 11, nonce: '01'.repeat(16) };
    const reply = await load(node).request('device-1', 'keys.derive', { ...replay, ...wanted });
    // A member's keys are derived from a secret nonce, which is the one that is stored with them.
    const storedReplay = { ...replay, nonce: toHex(openReply(reply).nonce) };
    await expect(load(node.restart()).request('device-1', verb, storedReplay)).rejects.toMatchObject({
      code: 'NONCE_REPLAYED',
    });
    load(node).effects.clearKeys(undefined);
    await expect(load(node).request('device-1', verb, replay)).rejects.toMatchObject({ code: 'NONCE_REPLAYED' });
  },
);

test('the link secret changes when a member gets a new key', () => {
  const { world } = new TestNode();
  const device = getMemberByName(firstSnapshot, 'device-1');
  expect(linkSecret(world, device)).not.toEqual(linkSecret(world, { ...device, kexKey: x25519Public(filled(32, 1)) }));
});

test.each(['validator', 'digest', 'featureKey', 'sessionKey', 'nonce'] as const)(
  'a device rejects keys with a wrong %s',
  async (field) => {
    const device = new TestNode('device-1');
    const correctReply = await load().request('device-1', 'keys.derive', { ...wanted, replyKey });
    const changes: Record<string, object> = {
      validator: { validator: 'validator-1' },
      digest: { digest: '00'.repeat(32) },
    };
    const reply = { ...correctReply, ...changes[field] };
    const secrets = { ...openReply(correctReply), [field]: filled(field === 'nonce' ? 16 : 32, 0) };
    const binding = { linkSecret: linkSecretOf('validator-2', 'device-1'), descriptions: [reply] };
    device.connect('validator-2').answer('keys.derive', ({ payload }) => ({
      ...reply,
      sealed: sealSecrets((payload as { replyKey: string }).replyKey, [secrets], binding, (length) =>
        filled(length, 1),
      ),
    }));
    await expect(
      settled(device, deriveDeviceKeys(device.world, { epoch: 10, home: 'validator-2' }, signal)),
    ).rejects.toMatchObject({ code: 'KEYS_DIFFER' });
    expect(keyring.of(device.world).epochs()).toEqual([]);
  },
);

describe('erasure', () => {
  /** Creates a validator that has superseded, current and received keys for epoch 10. */
  const withKeys = () => {
    const node = new TestNode();
    const ring = keyring.of(node.world);
    const superseded = keysOf(10, 1);
    const current = { ...keysOf(10, 2), sessionKey: filled(32, 9), counter: 1 };
    const received = keysOf(10, 3);
    for (const keys of [superseded, current]) ring.keysForEpoch(10).put(toHex(keys.deviceMac), keys);
    ring.put(received);
    ring.save();
    const isOnDisk = (secret: Uint8Array): boolean =>
      node.store
        .keys(keyEntryPrefix)
        .some((name) =>
          readEpochSecrets(node.store).some((epochSecret) =>
            toHex(decryptKeyEntry(name, node.store.get(name), epochSecret) ?? new Uint8Array()).includes(toHex(secret)),
          ),
        );
    const remaining = () => ({
      inMemory: [superseded, current, received].filter(({ pseudonym }) => ring.find(10, pseudonym)).length,
      onDisk: [current.featureKey, current.sessionKey].filter(isOnDisk).length,
    });
    return { node, ring, received, remaining };
  };

  test('removes keys from memory and disk exactly when they expire, and does not accept them again', () => {
    const { node, ring, received, remaining } = withKeys();
    const { effects, snapshot } = load(node);
    expect(snapshot.context.retentionEpochs).toBe(1);
    effects.deleteExpiredKeys({ before: 10 });
    expect(remaining()).toEqual({ inMemory: 3, onDisk: 2 });
    effects.deleteExpiredKeys({ before: 11 });
    ring.put(received);
    expect(remaining()).toEqual({ inMemory: 0, onDisk: 0 });
    ring.put(keysOf(11));
    expect(ring.epochs()).toEqual([11]);
  });

  test('covers keys that were stored before a restart', () => {
    const { node, remaining } = withKeys();
    load(node.restart()).effects.deleteExpiredKeys({ before: 11 });
    expect(remaining().onDisk).toBe(0);
  });

  test('removes all keys after a holdover, but retains the derivation counter', () => {
    const { node, received, remaining } = withKeys();
    const actor = load(node);
    expect(actor.eventForFact(isResyncForcedFact, true)).toEqual({ type: 'resync.forced' });
    actor.effects.clearKeys(undefined);
    expect(remaining()).toEqual({ inMemory: 0, onDisk: 0 });
    const reloaded = new Keyring(node.world);
    reloaded.load();
    expect(reloaded.keysForEpoch(10).derivationCount(toHex(received.deviceMac))).toBe(2);
  });

  test.each([
    [5, false],
    [6, true],
  ])('is forced after %i epochs of holdover: %s', (epochs, isForced) => {
    const node = new TestNode();
    const machine = drive(resyncMachine, node.load(resync).snapshot.context);
    machine.send({ type: 'time.lost', epochs });
    expect(node.load(resync, { value: machine.state() }).published(isResyncForcedFact)).toBe(isForced);
  });
});

test('each epoch has its own keys, which a restart does not change', async () => {
  const node = new TestNode();
  const rotate = async (validator: TestNode): Promise<string[]> => {
    const { effects } = load(validator);
    for (const keyEpoch of [10, 11])
      await effects.deriveKeys({ epoch: keyEpoch, home: null, maySubstitute: false }, signal);
    return [10, 11].map((keyEpoch) =>
      toHex(keyring.of(validator.world).findDerivedKeys(keyEpoch, deviceMac)!.featureKey),
    );
  };
  const keys = await rotate(node);
  expect(keys[0]).not.toBe(keys[1]);
  expect(storedEpochs(node.store)).toEqual([10, 11]);
  expect(await rotate(node.restart())).toEqual(keys);
});

test('no keys are derived for an epoch that expired while the request was waiting', async () => {
  const node = new TestNode();
  const reply = load(node).request('device-1', 'keys.derive', wanted);
  node.setClock({ epoch: 12 });
  await expect(reply).rejects.toMatchObject({ code: 'EPOCH_NOT_TOLERATED' });
});

test('the keyring never returns keys of another device, validator or pseudonym', () => {
  const ring = new Keyring(new TestNode().world);
  const keys = { ...keysOf(10), deviceMac: macOf('device-1'), validatorMac: macOf('validator-3') };
  ring.put(keys);
  expect(ring.findReceivedKeys(10, deviceMac, macOf('validator-3'))).toBe(keys);
  expect(ring.findReceivedKeys(10, deviceMac, macOf('validator-1'))).toBeUndefined();
  expect(ring.findReceivedKeys(10, toHex(macOf('device-2')))).toBeUndefined();
  for (const fill of [1, 2]) ring.keysForEpoch(10).put(deviceMac, keysOf(10, fill));
  expect(ring.find(10, keysOf(10, 1).pseudonym)?.featureKey).toEqual(filled(32, 1));
  expect(ring.find(10, keysOf(10, 3).pseudonym)).toBeUndefined();
});

test.each([
  [-1, false],
  [1, true],
])('a key that a peer enrolled %i ms later replaces the local one: %s', async (laterMs, isReplaced) => {
  const node = new TestNode();
  const own = { deviceMac: '0a0000000001', kexKey: toHex(x25519Public(filled(32, 1))) };
  const remote = { ...own, kexKey: toHex(x25519Public(filled(32, 2))), enrolledAtMs: startMs + laterMs };
  await load(node).request('operator', 'keys.enrol', { devices: [own] });
  node.connect('validator-1').answer('keys.enrolled', () => ({ devices: [remote], next: null }));
  await settled(node, replicateFleet(node.world, new AbortController().signal));
  expect(toHex(findEnrolled(node.restart().world, own.deviceMac)!.kexKey!)).toBe((isReplaced ? remote : own).kexKey);
});
