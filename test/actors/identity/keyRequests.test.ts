/** The order of storing, replicating and replying, and the conditions of each `keys.*` request. */

import { describe, expect, test, vi } from 'vitest';
import { configFact, membersFact } from '../../../actors/facts.ts';
import { linkSecret } from '../../../actors/identity/fleet.ts';
import { keyHandlers } from '../../../actors/identity/keyRequests.ts';
import { keyRotation } from '../../../actors/identity/keyRotation.ts';
import { keyring } from '../../../actors/identity/keyring.ts';
import { links } from '../../../actors/radio/links.ts';
import { checkNonceReplay } from '../../../actors/signedMessages.ts';
import { createChannel } from '../../../hardware/channel.ts';
import { fromHex, toHex } from '../../../protocol/bytes.ts';
import { x25519Public } from '../../../protocol/crypto.ts';
import { type KeyMaterialReply, removedDeviceKey } from '../../../protocol/identity/verbs.ts';
import { getMemberByName } from '../../../protocol/membership/successor.ts';
import { labParameters } from '../../../protocol/parameters.ts';
import {
  agreementToJson,
  createSketchMessage,
  createSubcarrierOffer,
  replyFromJson,
} from '../../../protocol/radio/agreement.ts';
import { LinkHistory } from '../../../protocol/radio/history.ts';
import { deferred } from '../../../timing/promises.ts';
import { openReply } from '../../support/cluster/keyExchange.ts';
import { replyKey } from '../../support/cluster/replyKey.ts';
import { filled, firstSnapshot, macOf, TestNode } from '../../support/cluster/testNode.ts';
import { settled } from '../../support/cluster/tokens.ts';
import { measure } from '../../support/servers/link.ts';

const deviceMac = toHex(macOf('device-1'));
const wanted = { deviceMac, epoch: 10 };
const features = { count: 8, bits: 'Wg==' };
const nonceOf = (byte: number): string => toHex(filled(16, byte));

const load = (node = new TestNode()) => {
  const { handle, request, snapshot } = node.load(keyRotation, { context: { epoch: 10 } });
  const derive = (fields: object = {}) => request('device-1', 'keys.derive', { ...wanted, ...fields });
  /** Starts `keys.derive` without advancing the clock. */
  const startDerive = (fields: object = {}, routing: { any?: true } = {}) => {
    const call = {
      from: 'device-1',
      verb: 'keys.derive',
      payload: { ...wanted, replyKey, ...fields },
      format: 'json',
      ...routing,
    };
    const derive = keyHandlers(node.world)['keys.derive'] as (snapshot: unknown, request: object) => unknown;
    return derive(snapshot, call) as Promise<KeyMaterialReply>;
  };
  const counted = vi.spyOn(node.world.metrics, 'count');
  return { node, handle, request, derive, startDerive, counted };
};

describe('replication', () => {
  /** Adds a validator that acknowledges batches only when the test says so. */
  const withSlowPeer = () => {
    const validator = load();
    const acknowledgement = deferred<{ accepted: number }>();
    const receiveBatch = vi.fn(() => acknowledgement.promise);
    validator.node.connect('validator-1').answer('keys.replicate', receiveBatch);
    return { ...validator, receiveBatch, acknowledge: () => acknowledgement.resolve({ accepted: 1 }) };
  };

  test.each([
    ['measured keys, which replace earlier ones, are sent only after', { features }, 0],
    ['other keys are sent before', {}, 1],
  ])('%s the other validators have acknowledged them', async (_, fields, earlyReplies) => {
    const { node, startDerive, receiveBatch, acknowledge } = withSlowPeer();
    const replied = vi.fn();
    void startDerive(fields).then(replied);
    await node.clock.advance(100);
    expect([receiveBatch.mock.calls.length, replied.mock.calls.length]).toEqual([1, earlyReplies]);
    acknowledge();
    await node.clock.advance(10);
    expect(replied).toHaveBeenCalledOnce();
  });

  test('keys are replicated once, when an application first receives them', async () => {
    const { node, derive, receiveBatch } = withSlowPeer();
    await derive({ prefetch: true });
    expect(receiveBatch).not.toHaveBeenCalled();
    expect(keyring.of(node.world).keysForEpoch(10).prefetchedMacs).toEqual(new Set([deviceMac]));
    for (const _ of [1, 2]) await derive();
    expect(receiveBatch).toHaveBeenCalledOnce();
  });

  test.each(['device-1', 'operator'])('%s may not send a batch', async (from) => {
    await expect(load().request(from, 'keys.replicate', { keys: [], sealed: '' })).rejects.toMatchObject({
      code: 'KEYS_DENIED',
      message: `${from} is not allowed to access the keys of any device`,
    });
  });
});

describe('storage', () => {
  test('stored keys are served at once and without a write, even if the disk is full', async () => {
    const { node, derive, startDerive, request } = load();
    const { pseudonym } = await derive();
    await derive({ epoch: 11 });
    keyring.of(node.world).keysForEpoch(11).markInUse('00'.repeat(6));
    const save = vi.spyOn(keyring.of(node.world), 'save');
    expect(await startDerive()).toMatchObject({ pseudonym });
    await request('validator-1', 'keys.get', { pseudonym });
    expect(save).not.toHaveBeenCalled();
  });

  test('keys that could not be stored are not served by their pseudonym either', async () => {
    const { node, derive, request } = load();
    node.store.resize(0);
    await expect(derive()).rejects.toMatchObject({ code: 'STORE_FULL' });
    const pseudonym = toHex(keyring.of(node.world).findDerivedKeys(10, deviceMac)!.pseudonym);
    await expect(request('validator-1', 'keys.get', { pseudonym })).rejects.toMatchObject({ code: 'STORE_FULL' });
  });

  test('keys.get creates no keys for a member', async () => {
    await expect(load().request('device-1', 'keys.get', wanted)).rejects.toMatchObject({
      code: 'KEYS_NOT_FOUND',
      message: expect.stringContaining('keys.derive'),
      details: wanted,
    });
  });
});

describe('keys of another validator', () => {
  const withLeader = async () => {
    const [follower, leader] = [load(), load(new TestNode('validator-3'))];
    const reply = await leader.request('validator-2', 'keys.derive', wanted);
    const asked = vi.fn(leader.handle);
    const bus = follower.node.connect('validator-3');
    for (const verb of ['keys.get', 'keys.derive'] as const) bus.answer(verb, asked);
    return { ...follower, asked, pseudonym: reply.pseudonym };
  };

  test("a request to any validator gets the leader's keys, unless they lack a required measurement", async () => {
    const { node, startDerive, pseudonym } = await withLeader();
    const derive = () => settled(node, startDerive({}, { any: true }));
    expect(await derive()).toMatchObject({ pseudonym, validator: 'validator-3' });
    Object.assign(node.world.config, { parameters: { ...labParameters, onlyMeasuredKeys: true } });
    await expect(derive()).rejects.toMatchObject({ code: 'MEASUREMENT_REQUIRED' });
  });

  test('are fetched once by their pseudonym, but not for a request that was itself forwarded', async () => {
    const { node, request, asked, pseudonym } = await withLeader();
    await expect(request('validator-1', 'keys.get', { pseudonym, own: true })).rejects.toMatchObject({
      code: 'KEYS_NOT_FOUND',
      message: expect.stringContaining(pseudonym),
    });
    // These keys are only cached, so a full disk does not matter.
    node.store.resize(0);
    for (const _ of [1, 2]) expect(await request('validator-1', 'keys.get', { pseudonym })).toMatchObject(wanted);
    expect(asked).toHaveBeenCalledOnce();
  });

  test("do not reach another device, even if that validator ignores the device's address", async () => {
    const { request, pseudonym } = await withLeader();
    await expect(request('device-2', 'keys.get', { pseudonym, epoch: 10 })).rejects.toMatchObject({
      code: 'KEYS_NOT_FOUND',
      details: { pseudonym, epoch: 10, deviceMac: toHex(macOf('device-2')) },
    });
  });
});

test('a pseudonym finds keys only in the given epoch, or by default in every retained one', async () => {
  const { node, derive, request } = load();
  const { pseudonym } = await derive();
  node.setClock({ epoch: 11 });
  expect(await request('validator-1', 'keys.get', { pseudonym, epoch: 10 })).toMatchObject(wanted);
  await expect(request('validator-1', 'keys.get', { pseudonym, epoch: 11 })).rejects.toMatchObject({
    code: 'KEYS_NOT_FOUND',
  });
});

test.each([
  ['device-2', wanted, deviceMac],
  ['operator', { pseudonym: '00'.repeat(12) }, 'any device'],
])('the refusal of %s names the device whose keys were requested', async (from, selector, device) => {
  await expect(load().request(from, 'keys.get', selector)).rejects.toMatchObject({
    message: `${from} is not allowed to access the keys of ${device}`,
    details: { deviceMac: device },
  });
});

test('nobody is authorised before the membership is known', async () => {
  const { node, request } = load();
  node.facts.state(membersFact, null);
  for (const verb of ['keys.get', 'keys.replicate'] as const)
    await expect(request('validator-1', verb, {} as never)).rejects.toMatchObject({ code: 'KEYS_DENIED' });
});

describe('nonces', () => {
  const exhaustNonces = ({ world }: TestNode): void => {
    for (let byte = 128; byte < 256; byte++)
      checkNonceReplay(world, { topic: 'keys', from: deviceMac, nonce: filled(16, byte) });
  };

  test('a new nonce is accepted although the device has keys with another one', async () => {
    const { derive, counted } = load();
    await derive({ nonce: nonceOf(1) });
    expect(await derive({ epoch: 11, nonce: nonceOf(2) })).toMatchObject({ epoch: 11 });
    expect(counted.mock.calls).toEqual([['keys_made_total'], ['keys_made_total']]);
  });

  test('a flood is refused as such, but a stored nonce still counts as a replay', async () => {
    const first = load();
    // A member's keys have a secret nonce, which only its device can replay.
    const storedNonce = toHex(openReply(await first.derive()).nonce);
    await first.derive({ epoch: 9 });
    const { node, derive, counted } = load(first.node.restart());
    exhaustNonces(node);
    const refusal = (code: string, text: string) => ({
      code,
      message: expect.stringContaining(text),
      details: { deviceMac },
    });
    await expect(derive({ epoch: 11, nonce: nonceOf(2) })).rejects.toMatchObject(refusal('TOO_MANY_NONCES', 'omit'));
    await expect(derive({ epoch: 11, nonce: storedNonce })).rejects.toMatchObject(refusal('NONCE_REPLAYED', 'used'));
    expect(counted.mock.calls).toEqual([['nonces_replayed_total', { verb: 'keys.derive' }]]);
  });
});

test('a request that lacks a required measurement derives no keys, unless it is a prefetch', async () => {
  const { node, derive } = load();
  Object.assign(node.world.config, { parameters: { ...labParameters, onlyMeasuredKeys: true } });
  await expect(derive()).rejects.toMatchObject({ code: 'MEASUREMENT_REQUIRED' });
  expect(keyring.of(node.world).findDerivedKeys(10, deviceMac)).toBeUndefined();
  expect(await derive({ prefetch: true })).toMatchObject({ channel: 'test' });
});

test('an enrolment is audited, and its reply lists the removed devices that were not enrolled', async () => {
  const node = new TestNode();
  const info = vi.fn();
  Object.assign(node.world, { log: { ...node.world.log, info } });
  const { request } = load(node);
  const enrol = (...devices: [string, string][]) =>
    request('operator', 'keys.enrol', { devices: devices.map(([mac, kexKey]) => ({ deviceMac: mac, kexKey })) });
  const [one, other] = ['0a0000000001', '0a0000000002'];
  expect(await enrol([one, toHex(x25519Public(filled(32, 1)))])).toEqual({ enrolled: 1 });
  expect(info).toHaveBeenCalledWith('audit', expect.objectContaining({ from: 'operator', devices: 1 }));
  expect(await request('validator-1', 'keys.get', { deviceMac: one, epoch: 10, own: true })).toHaveProperty('sealed');
  expect(await enrol([one, removedDeviceKey], [other, removedDeviceKey])).toEqual({ enrolled: 2, unknown: [other] });
  expect(await enrol([one, removedDeviceKey])).toEqual({ enrolled: 1, unknown: [one] });
});

test.each([
  [{ prefetch: true }, 'used'],
  [{}, 'ignored'],
] as const)('agreed keys are stored, and after the request %j a later vector is %s', async (flags, measurement) => {
  const { node, request, derive, counted } = load();
  const config = node.facts.get(configFact)!;
  const histories = [links.of(node.world).historyFor(deviceMac), new LinkHistory('device')] as const;
  const channel = createChannel({ seed: 4 });
  for (let window = 0; window < 16; window++)
    for (const [index, end] of [channel.validator, channel.device].entries())
      histories[index]!.add({ ...measure(end, 1_000 * window, window), epoch: 10 }, 1);
  const nonce = nonceOf(1);
  const macs = { deviceMac: macOf('device-1'), validatorMac: macOf('validator-2') };
  const device = {
    terms: { domain: 'lab', epoch: 10, nonce: fromHex(nonce), planDigest: config.digest, ...macs },
    linkSecret: linkSecret(node.world, getMemberByName(firstSnapshot, 'device-1')),
    config,
    windows: histories[1].unusedWindows(10),
  };
  const terms = { ...wanted, ...flags, nonce, planDigest: toHex(config.digest) };
  const offer = createSubcarrierOffer(device);
  const answer = replyFromJson(await request('device-1', 'keys.agree', { ...terms, ...agreementToJson(offer) }));
  const { sketch } = createSketchMessage(device, offer, answer, (length) => filled(length, 3));
  const reply = await request('device-1', 'keys.confirm', { ...terms, ...agreementToJson(sketch) });
  expect(reply).toMatchObject({ ...wanted, channel: 'sampler' });
  expect(keyring.of(node.world).isStored(10, deviceMac)).toBe(true);
  expect(node.events).toMatchObject([{ type: 'device.agreed', epoch: 10 }]);
  expect(counted).toHaveBeenCalledWith('keys_agreed_total');
  const featureVector = Array.from({ length: 52 }, (_, at) => Math.sin(at));
  expect(await derive({ featureVector })).toMatchObject({ measurement });
});
