/** Tests that keys are sealed for one-time keys, and that a request must have such a key. */

import { describe, expect, test } from 'vitest';
import { deriveDeviceKeys } from '../../../actors/identity/deviceKeys.ts';
import { askForKeys } from '../../../actors/identity/keyExchange.ts';
import { describeKeys } from '../../../actors/identity/keyReplication.ts';
import { keyRotation } from '../../../actors/identity/keyRotation.ts';
import { keyring } from '../../../actors/identity/keyring.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { x25519Public } from '../../../protocol/crypto.ts';
import { DecryptionError } from '../../../protocol/cryptoTypes.ts';
import { identityMethods, type KeyMaterialReply } from '../../../protocol/identity/verbs.ts';
import { getMemberByName } from '../../../protocol/membership/successor.ts';
import { openReply } from '../../support/cluster/keyExchange.ts';
import { replyKey } from '../../support/cluster/replyKey.ts';
import { filled, firstSnapshot, macOf, TestNode } from '../../support/cluster/testNode.ts';
import { keysOf, settled } from '../../support/cluster/tokens.ts';

const { signal } = new AbortController();
const wanted = { deviceMac: toHex(macOf('device-1')), epoch: 10 };
const load = (node = new TestNode()) => node.load(keyRotation, { context: { epoch: 10 } });
const kexKeyOf = (name: string) => toHex(getMemberByName(firstSnapshot, name).kexKey);

describe('a reply to a request with a reply key', () => {
  test('hides the nonce, and opens only with the link secret of both ends', async () => {
    const node = new TestNode();
    const reply = await load(node).request('device-1', 'keys.derive', { ...wanted, replyKey });
    expect(reply).not.toHaveProperty('nonce');
    expect(keyring.of(node.world).findDerivedKeys(10, wanted.deviceMac)).toMatchObject(openReply(reply));
    expect(() => openReply(reply, 'device-2')).toThrow(DecryptionError);
  });

  test.each<Partial<KeyMaterialReply>>([
    { epoch: 11 },
    { deviceMac: toHex(macOf('device-2')) },
    { validator: 'validator-1' },
    { counter: 1 },
    { channel: 'sampler' },
  ])('does not open after a change to %j', async (change) => {
    const reply = await load().request('device-1', 'keys.derive', { ...wanted, replyKey });
    expect(() => openReply({ ...reply, ...change })).toThrow(DecryptionError);
  });

  test.each<[string, Partial<typeof wanted>, Partial<KeyMaterialReply>, string]>([
    ['for another device', { deviceMac: toHex(macOf('device-2')) }, {}, 'REPLY_INVALID'],
    ['for another epoch', { epoch: 11 }, {}, 'REPLY_INVALID'],
    ['from a device', {}, { sealerKey: kexKeyOf('device-2') }, 'KEYS_OUTDATED'],
    ['in the name of another validator', {}, { sealerKey: kexKeyOf('validator-3') }, 'DECRYPTION_FAILED'],
  ])('is rejected if a server obtains one %s', async (_, requestChange, replyChange, code) => {
    const reply = askForKeys(new TestNode('validator-1').world, wanted, async (request) => ({
      ...(await load().request('validator-1', 'keys.derive', { ...request, ...requestChange })),
      ...replyChange,
    }));
    await expect(reply).rejects.toMatchObject({ code });
  });

  test('is refused if the key is a small-order point', async () => {
    const reply = load().request('device-1', 'keys.derive', { ...wanted, replyKey: '00'.repeat(32) });
    await expect(reply).rejects.toMatchObject({ code: 'KEY_AGREEMENT_FAILED' });
  });
});

describe('nonces', () => {
  const enrolled = ['0a0000000001', '0a0000000002'];
  const withFleet = async () => {
    const actor = load();
    const devices = enrolled.map((deviceMac) => ({ deviceMac, kexKey: toHex(x25519Public(filled(32, 1))) }));
    await actor.request('operator', 'keys.enrol', { devices });
    const nonceOf = async (request: object) => {
      const reply = await actor.request('validator-1', 'keys.derive', { ...wanted, replyKey, own: true, ...request });
      return toHex(openReply(reply, 'validator-1').nonce);
    };
    return { actor, nonceOf };
  };

  test('differ between all devices', async () => {
    const { actor, nonceOf } = await withFleet();
    await actor.effects.deriveKeys({ epoch: 10, home: null, maySubstitute: false }, signal);
    const nonces = new Set<string>();
    for (const deviceMac of [wanted.deviceMac, toHex(macOf('device-2')), ...enrolled])
      nonces.add(await nonceOf({ deviceMac }));
    expect(nonces.size).toBe(4);
  });

  test('from a caller are used for an enrolled device, and only detect replays for a member', async () => {
    const { nonceOf } = await withFleet();
    const nonce = '01'.repeat(16);
    expect(await nonceOf({ deviceMac: enrolled[0], nonce })).toBe(nonce);
    expect(await nonceOf({ nonce })).not.toBe(nonce);
    await expect(nonceOf({ nonce, epoch: 11 })).rejects.toMatchObject({ code: 'NONCE_REPLAYED' });
  });
});

test('the reply to an announcement has no keys', async () => {
  const node = new TestNode();
  const { pseudonym } = await load(node).request('device-1', 'keys.derive', { ...wanted, replyKey });
  const reply = await load(node).request('device-1', 'keys.get', {
    ...wanted,
    pseudonym,
    announce: true,
    replyKey: undefined,
  });
  expect(reply.sealed).toBe('');
});

describe('an exchange without a reply key', () => {
  test.each(['keys.get', 'keys.derive', 'keys.confirm'] as const)('is an invalid %s request', (verb) => {
    const invalidFields = (request: object) =>
      identityMethods[verb].request.safeParse(request).error?.issues.map(({ path }) => path[0]) ?? [];
    expect(invalidFields(wanted)).toContain('replyKey');
    expect(invalidFields({ ...wanted, replyKey })).not.toContain('replyKey');
  });

  test('is refused by the requester', async () => {
    const device = new TestNode('device-1');
    const { sealerKey: _, ...reply } = await load().request('device-1', 'keys.derive', wanted);
    device.connect('validator-2').answer('keys.derive', () => ({ ...reply, nonce: '01'.repeat(16) }));
    const derived = deriveDeviceKeys(device.world, { epoch: 10, home: 'validator-2' }, signal);
    await expect(settled(device, derived)).rejects.toMatchObject({ code: 'REPLY_INVALID' });
    expect(keyring.of(device.world).epochs()).toEqual([]);
  });

  test('delivers no batch', async () => {
    const node = new TestNode('validator-1');
    const keys = { ...keysOf(10), deviceMac: macOf('device-1'), validatorMac: macOf('validator-2') };
    const batch = { keys: [describeKeys(node.world, keys)], sealed: 'AAAA' };
    expect(await load(node).request('validator-2', 'keys.replicate', batch)).toMatchObject({ accepted: 0 });
  });
});
