/** Keys that also depend on a measured radio channel, in a simulated cluster (docs/hardware.md). */
// @module-tag slow

import { expect, test } from 'vitest';
import { channelMeasurementsFact, configFact } from '../../../actors/facts.ts';
import { keyring } from '../../../actors/identity/keyring.ts';
import type { KeyRotationContext } from '../../../machines/keyRotation.ts';
import { fromHex, toHex } from '../../../protocol/bytes.ts';
import { x25519Agree } from '../../../protocol/crypto.ts';
import type { KeyMaterialReply } from '../../../protocol/identity/verbs.ts';
import {
  agreementToJson,
  agreeReplySchema,
  createSketchMessage,
  createSubcarrierOffer,
  replyFromJson,
} from '../../../protocol/radio/agreement.ts';
import { LinkHistory } from '../../../protocol/radio/history.ts';
import type { Verb } from '../../../protocol/verbs.ts';
import type { SimulatedCluster } from '../../../simulation/index.ts';
import { localApiOf } from '../../../simulation/invariants/keys.ts';
import { withReplyKey } from '../../support/cluster/replyKey.ts';
import { settled, startSimulatedCluster } from '../../support/cluster/tokens.ts';

const epochMs = 5_000;
const walking = 'sim:?seed=5';

/** After three epochs there are enough windows to estimate the channel's entropy. */
const started = (radio: (node: string) => string | undefined, devices = 1) =>
  startSimulatedCluster({ devices, radio }, 4 * epochMs + 2_500);

const macOf = (cluster: SimulatedCluster, name: string): string => toHex(cluster.member(name).mac);

const ask = async (cluster: SimulatedCluster, to: string, verb: Verb, request: object, from = 'device-1') => {
  const reply = cluster.ask(to, verb, withReplyKey(verb, request), from).catch((error: { code: string }) => error.code);
  await cluster.clock.advance(100);
  return reply as Promise<KeyMaterialReply & string>;
};

const statusOf = async (cluster: SimulatedCluster, node: string) => {
  const reply = cluster.ask(node, 'actor.snapshot', { id: `${node}/keyRotation` }, 'operator');
  await cluster.clock.advance(100);
  return (await reply) as { readonly value: unknown; readonly context: KeyRotationContext };
};

const keysOf = async (cluster: SimulatedCluster) => {
  const home = 'validator-2';
  const epoch = cluster.epochNow('device-1');
  const reply = await ask(cluster, home, 'keys.get', { deviceMac: macOf(cluster, 'device-1'), epoch });
  const own = keyring.of(cluster.world('device-1')).find(epoch, reply.pseudonym);
  const theirs = keyring.of(cluster.world(home)).find(epoch, reply.pseudonym);
  return { reply, own, theirs };
};

test('a device and its home validator derive the same keys from their measured channel', async () => {
  const cluster = await started(() => walking);
  const { reply, own, theirs } = await keysOf(cluster);
  expect(reply).toMatchObject({ channel: 'sampler' });
  expect(own?.featureKey).toHaveLength(32);
  expect(own?.featureKey).toEqual(theirs?.featureKey);
  expect(await statusOf(cluster, 'device-1')).toMatchObject({
    value: { active: 'agreed' },
    context: { channel: 'sampler', agreements: 1, reason: null },
  });
  const { context } = await statusOf(cluster, 'validator-2');
  expect(context).toMatchObject({ channel: 'sampler', agreements: 1, entropy: { usedWindows: 4, secretBits: 0 } });
  expect(context.entropy?.freshBits).toBeGreaterThan(0.5);

  // A restarted device has lost the bits, but must not replace the keys that applications are using.
  cluster.crash('device-1');
  cluster.start('device-1');
  await cluster.clock.advance(900);
  const again = await keysOf(cluster);
  expect(again.reply.pseudonym).toBe(reply.pseudonym);
  expect(again.own?.featureKey).toHaveLength(32);
  expect(again.own?.featureKey).toEqual(again.theirs?.featureKey);
});

test('an application that asks as each epoch begins gets measured keys that do not change', async () => {
  const network = { loss: 0, delayMs: 20, jitterMs: 10, duplication: 0 };
  // The run includes the first epochs, which have too few windows, and a change of the feature configuration.
  const cluster = await startSimulatedCluster(
    { radio: () => walking, network, parameters: { configRotationEpochs: 6 } },
    epochMs - 1,
  );
  const channels: unknown[] = [];
  for (let epoch = 1; epoch <= 7; epoch++) {
    const wanted = { deviceMac: macOf(cluster, 'device-1'), epoch };
    const askAll = () =>
      Promise.all(cluster.nodes.map((node) => localApiOf(cluster, node).generate_or_get_key_material(wanted)));
    const early = askAll();
    await cluster.clock.advance(epochMs - 500);
    const late = askAll();
    await cluster.clock.advance(500);
    const replies = [...(await early), ...(await late)];
    expect(new Set(replies.map(({ sessionKey }) => sessionKey)).size, `epoch ${epoch}`).toBe(1);
    channels.push(replies[0]?.channel);
  }
  expect(channels[0]).toBe('test');
  expect(channels.slice(3)).toEqual(['sampler', 'sampler', 'sampler', 'sampler']);
});

test('the leader stops waiting for the agreement of a device that is down', async () => {
  const cluster = await started(() => walking);
  cluster.crash('device-1');
  await cluster.clock.advance(3_000);
  const keys = localApiOf(cluster, 'validator-1').get_key_material({ deviceMac: macOf(cluster, 'device-1'), epoch: 5 });
  expect(await settled(cluster, keys)).toMatchObject({ validator: 'validator-2', channel: 'test' });
});

test('a device without a usable channel keeps its link keys, and its status says why', async () => {
  const radios: Readonly<Record<string, string>> = { 'device-2': 'sim:?seed=6', 'device-3': 'sim:?seed=5&speed=0' };
  const cluster = await started((node) => (node === 'device-1' ? undefined : (radios[node] ?? walking)), 3);
  const reasons: Record<string, readonly string[]> = {
    'device-1': ['NO_WINDOW'],
    'device-2': ['NOT_RECIPROCAL', 'TOO_FEW_BITS'],
    'device-3': ['NOT_RECIPROCAL', 'TOO_FEW_BITS', 'STATIC_CHANNEL'],
  };
  for (const [device, expected] of Object.entries(reasons)) {
    const { context } = await statusOf(cluster, device);
    expect(context, device).toMatchObject({ channel: 'test', agreements: 0, devices: 1 });
    expect(expected, device).toContain(context.reason);
  }
  const { reply, own, theirs } = await keysOf(cluster);
  expect(reply.channel).toBe('test');
  expect(own?.featureKey).toEqual(theirs?.featureKey);
});

test('a static channel produces no keys', async () => {
  const cluster = await started(() => `${walking}&speed=0`);
  const { context } = await statusOf(cluster, 'device-1');
  expect(context).toMatchObject({ channel: 'test', reason: 'STATIC_CHANNEL' });
  expect(cluster.metrics('device-1')).toContainEqual(
    expect.objectContaining({ name: 'agreements_refused_total', labels: { code: 'STATIC_CHANNEL' } }),
  );
});

/** Acts as the first device, using the windows that it measures after this epoch's agreement. */
const impersonateDevice = async (cluster: SimulatedCluster) => {
  const [device, validator] = [cluster.member('device-1'), cluster.member('validator-2')];
  const plan = cluster.facts('validator-2').get(configFact);
  if (!plan) throw new Error('no cluster');
  await cluster.clock.advance(3_000);
  const history = new LinkHistory('device');
  cluster.facts('device-1').hear(channelMeasurementsFact, (measured) => {
    const window = measured[toHex(validator.mac)];
    if (window !== undefined) history.add(window, plan.sampleCount);
  });
  await cluster.clock.advance(3_000);
  const epoch = cluster.epochNow('device-1');
  const windows = history.unusedWindows(epoch);
  const terms = { domain: 'sim', epoch, deviceMac: device.mac, validatorMac: validator.mac, planDigest: plan.digest };
  const linkSecret = x25519Agree(fromHex(device.kex.secret), fromHex(validator.kex.publicKey));
  const endWith = (fill: number) => ({
    terms: { ...terms, nonce: new Uint8Array(16).fill(fill) },
    linkSecret,
    config: plan,
    windows,
  });
  const termsOf = ({ terms: { nonce } }: ReturnType<typeof endWith>) => ({
    deviceMac: toHex(device.mac),
    epoch,
    nonce: toHex(nonce),
    planDigest: toHex(plan.digest),
  });
  const agree = async (end: ReturnType<typeof endWith>) => {
    const offer = createSubcarrierOffer(end);
    const first = { ...termsOf(end), ...agreementToJson(offer) };
    const answer = replyFromJson(agreeReplySchema.parse(await ask(cluster, 'validator-2', 'keys.agree', first)));
    const { sketch } = createSketchMessage(end, offer, answer, (length) => new Uint8Array(length));
    return { first, second: { ...termsOf(end), ...agreementToJson(sketch) } };
  };
  return { epoch, endWith, agree };
};

test('agreement messages are rejected if they are replayed or sent by another device', async () => {
  const cluster = await started(() => walking, 2);
  const { epoch, endWith, agree } = await impersonateDevice(cluster);
  const [one, other] = [await agree(endWith(1)), await agree(endWith(2))];
  expect(await ask(cluster, 'validator-2', 'keys.agree', one.first)).toBe('NONCE_REPLAYED');
  expect(await ask(cluster, 'validator-2', 'keys.agree', { ...one.first, nonce: '03'.repeat(16) })).toBe(
    'HELPER_FORGED',
  );
  expect(await ask(cluster, 'validator-2', 'keys.confirm', one.second, 'device-2')).toBe('KEYS_DENIED');
  expect(await ask(cluster, 'validator-2', 'keys.confirm', { ...one.second, epoch: epoch - 1 })).toBe('HELPER_FORGED');
  expect(await ask(cluster, 'validator-2', 'keys.confirm', one.second)).toMatchObject({ channel: 'sampler' });
  for (const again of [one.second, other.second])
    expect(['WINDOW_UNKNOWN', 'NO_WINDOW']).toContain(await ask(cluster, 'validator-2', 'keys.confirm', again));
  await cluster.clock.advance(2 * epochMs);
  expect(await ask(cluster, 'validator-2', 'keys.confirm', one.second)).toBe('EPOCH_NOT_TOLERATED');
});

test('a vector does not replace the keys that an older device has agreed on', async () => {
  const cluster = await started(() => walking);
  const { epoch, endWith, agree } = await impersonateDevice(cluster);
  const { deviceMac, pseudonym } = await ask(cluster, 'validator-2', 'keys.confirm', (await agree(endWith(1))).second);
  const featureVector = Array.from({ length: 64 }, (_, at) => Math.sin(at));
  const reply = await ask(cluster, 'validator-2', 'keys.derive', { deviceMac, epoch, featureVector }, 'validator-1');
  expect(reply).toMatchObject({ pseudonym, measurement: 'ignored' });
});

test('requesting the mask of a window again with other subcarriers reveals nothing more', async () => {
  const cluster = await started(() => walking);
  const { endWith, agree } = await impersonateDevice(cluster);
  const right = await agree(endWith(1));
  const end = endWith(2);
  const windows = end.windows.map((one) => ({ ...one, usable: one.usable.map((bit, at) => (at % 8 === 0 ? 0 : bit)) }));
  const offer = createSubcarrierOffer({ ...end, windows });
  const asked = { ...right.first, nonce: toHex(end.terms.nonce), ...agreementToJson(offer) };
  expect(await ask(cluster, 'validator-2', 'keys.agree', asked)).toBe('WINDOW_UNKNOWN');
  expect(await ask(cluster, 'validator-2', 'keys.confirm', right.second)).toMatchObject({ channel: 'sampler' });
});

test('an attacker gets only one guess per window', async () => {
  const cluster = await started(() => walking);
  const { endWith, agree } = await impersonateDevice(cluster);
  const right = await agree(endWith(1));
  const end = endWith(2);
  const guess = {
    ...end,
    windows: end.windows.map((one) => ({ ...one, values: one.values.map((value) => 2 - value) })),
  };
  const wrong = await agree(guess);
  expect(await ask(cluster, 'validator-2', 'keys.confirm', wrong.second)).toBe('NOT_RECIPROCAL');
  expect(['WINDOW_UNKNOWN', 'NO_WINDOW']).toContain(await ask(cluster, 'validator-2', 'keys.confirm', right.second));
});
