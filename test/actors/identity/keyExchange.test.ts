/** Tests that keys are sealed for one-time keys, and that the old form is counted, reported and refused on request. */
import { describe, expect, test } from 'vitest';
import { deriveDeviceKeys } from '../../../actors/identity/deviceKeys.ts';
import { askForKeys, oldFormPeers } from '../../../actors/identity/keyExchange.ts';
import { describeKeys, replicateKeys } from '../../../actors/identity/keyReplication.ts';
import { keyRotation } from '../../../actors/identity/keyRotation.ts';
import { keyring } from '../../../actors/identity/keyring.ts';
import { announceKeysTo } from '../../../actors/identity/peerKeys.ts';
import { runNodeChecks } from '../../../cluster/host/nodeHealth.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { x25519Public } from '../../../protocol/crypto.ts';
import { DecryptionError } from '../../../protocol/cryptoTypes.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type { KeyMaterialReply } from '../../../protocol/identity/verbs.ts';
import { getMemberByName } from '../../../protocol/membership/successor.ts';
import { labParameters } from '../../../protocol/parameters.ts';
import { treeOf } from '../../support/cluster/clusterViews.ts';
import { openReply, replyKey, sealOldFormBatch } from '../../support/cluster/keyExchange.ts';
import { filled, firstSnapshot, macOf, TestNode } from '../../support/cluster/testNode.ts';
import { keysOf, settled } from '../../support/cluster/tokens.ts';

const { signal } = new AbortController();
const wanted = { deviceMac: toHex(macOf('device-1')), epoch: 10 };
const load = (node = new TestNode()) => node.load(keyRotation, { context: { epoch: 10 } });
const strict = (name: string): TestNode => {
  const node = new TestNode(name);
  Object.assign(node.world.config, { parameters: { ...labParameters, onlyForwardSecretKeys: true } });
  return node;
};
const counted = ({ world }: TestNode) =>
  world.metrics
    .read()
    .filter(({ name }) => name === 'keys_without_forward_secrecy_total')
    .map(({ labels, value }) => `${value} ${labels.outcome}`);
const kexKeyOf = (name: string) => toHex(getMemberByName(firstSnapshot, name).kexKey);

describe('a reply to a request with a reply key', () => {
  test('hides the nonce, and opens only with the link secret of both ends', async () => {
    const node = new TestNode();
    const reply = await load(node).request('device-1', 'keys.derive', { ...wanted, replyKey });
    expect(reply).not.toHaveProperty('nonce');
    expect(keyring.of(node.world).findDerivedKeys(10, wanted.deviceMac)).toMatchObject(openReply(reply));
    expect(() => openReply(reply, 'device-2')).toThrow(DecryptionError);
    expect(counted(node)).toEqual([]);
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
    const reply = askForKeys(new TestNode('validator-1').world, 'validator-2', wanted, async (request) => ({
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

test('the reply to an announcement has no keys, and is not in the old form', async () => {
  const node = strict('validator-2');
  const { pseudonym } = await load(node).request('device-1', 'keys.derive', { ...wanted, replyKey });
  const reply = await load(node).request('device-1', 'keys.get', { ...wanted, pseudonym, announce: true });
  expect([reply.sealed, reply.nonce, counted(node)]).toEqual(['', undefined, []]);
});

describe('the old form', () => {
  const warningOf = (node: TestNode) => {
    const { name } = node.world.identity;
    const system = { facts: node.facts, memory: node.world.memory, tree: () => treeOf(name) };
    const checks = runNodeChecks({ ...node.world, bus: node.connect(name) }, system, {});
    return checks.find((check) => check.name === 'forward secrecy')?.warning;
  };

  test('is served and counted, and the health check names the peer until it has stopped', async () => {
    const node = new TestNode();
    expect(await load(node).request('device-1', 'keys.derive', wanted)).toHaveProperty('nonce');
    await load(node).request('device-1', 'keys.get', wanted);
    expect(counted(node)).toEqual(['2 accepted']);
    expect(warningOf(node)).toContain('without forward secrecy with device-1');
    await node.clock.advance(600_000);
    expect(warningOf(node)).toBeUndefined();
  });

  test.each(['keys.get', 'keys.derive', 'keys.confirm'] as const)('of %s is refused on request', async (verb) => {
    const node = strict('validator-2');
    await expect(load(node).request('device-1', verb, wanted)).rejects.toMatchObject({
      code: 'FORWARD_SECRECY_REQUIRED',
    });
    expect([counted(node), keyring.of(node.world).epochs()]).toEqual([['1 refused'], []]);
    expect(warningOf(node)).toContain('refused');
  });

  /** Lets a device request its keys from a validator that ignores the reply key. */
  const deriveWithOldValidator = async (device: TestNode) => {
    const reply = await load().request('device-1', 'keys.derive', wanted);
    device.connect('validator-2').answer('keys.derive', () => reply);
    return settled(device, deriveDeviceKeys(device.world, { epoch: 10, home: 'validator-2' }, signal));
  };

  test('of a reply is accepted and reported by a device', async () => {
    const device = new TestNode('device-1');
    await deriveWithOldValidator(device);
    expect([counted(device), keyring.of(device.world).epochs()]).toEqual([['1 accepted'], [10]]);
    expect(warningOf(device)).toContain('with validator-2');
  });

  test('of a reply is refused on request', async () => {
    const device = strict('device-1');
    await expect(deriveWithOldValidator(device)).rejects.toMatchObject({ code: 'FORWARD_SECRECY_REQUIRED' });
    expect(keyring.of(device.world).epochs()).toEqual([]);
  });

  const keys = { ...keysOf(10), deviceMac: macOf('device-1'), validatorMac: macOf('validator-2') };

  test('of a batch is accepted and reported, or refused on request', async () => {
    const send = (node: TestNode) =>
      load(node).request('validator-2', 'keys.replicate', {
        keys: [{ ...describeKeys(node.world, keys), nonce: toHex(keys.nonce) }],
        sealed: sealOldFormBatch('validator-1', [keys]),
      });
    const node = new TestNode('validator-1');
    await send(node);
    expect([keyring.of(node.world).find(10, keys.pseudonym), oldFormPeers(node.world)]).toEqual([
      keys,
      ['validator-2'],
    ]);
    await expect(send(strict('validator-1'))).rejects.toMatchObject({ code: 'FORWARD_SECRECY_REQUIRED' });
  });

  test('is reported if a validator answers an announcement with the keys', async () => {
    const device = new TestNode('device-1');
    const reply = await load().request('device-1', 'keys.derive', wanted);
    device.connect('validator-1').answer('keys.get', () => reply);
    await settled(device, announceKeysTo(device.world, 'validator-1', keys));
    expect(oldFormPeers(device.world)).toEqual(['validator-1']);
  });

  test.each([
    [false, 1],
    [true, 0],
  ])(
    'if refused (%s), a validator on version 0.7 gets %i announcements instead of a batch',
    async (isStrict, count) => {
      const sender = isStrict ? strict('validator-2') : new TestNode('validator-2');
      const requests: unknown[] = [];
      const receiver = sender.connect('validator-1');
      receiver.answer('keys.replicate', ({ payload }) => {
        expect(payload).not.toHaveProperty('sealed');
        throw new IsochronError('BAD_REQUEST', 400, 'sealed: expected a string');
      });
      receiver.answer('keys.get', ({ payload }) => ({ received: requests.push(payload) }));
      keyring.of(sender.world).put(keys);
      await settled(sender, replicateKeys(sender.world, keys));
      expect(requests).toHaveLength(count);
    },
  );
});
