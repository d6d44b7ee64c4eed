/** Epoch keys in a simulated cluster: pseudonyms, key material and rotation. */

import { expect, test } from 'vitest';
import { clockFact, isResyncForcedFact } from '../../../actors/facts.ts';
import { enrol } from '../../../actors/identity/enrolled.ts';
import { type KeyMaterial, keyring } from '../../../actors/identity/keyring.ts';
import { storedEpochs } from '../../../actors/identity/keyStorage.ts';
import { testChannel } from '../../../actors/radio/links.ts';
import { fromHex, toHex } from '../../../protocol/bytes.ts';
import { x25519Agree, x25519Public } from '../../../protocol/crypto.ts';
import { deriveFeatureKeys, pseudonymOf } from '../../../protocol/identity/featureKeys.ts';
import type { KeyMaterialReply } from '../../../protocol/identity/verbs.ts';
import type { Verb } from '../../../protocol/verbs.ts';
import { drawScenario } from '../../../simulation/fuzz.ts';
import { runScenario, type SimulatedCluster, type SimulationOptions } from '../../../simulation/index.ts';
import { openSimulatedReply, replyKey, withReplyKey } from '../../support/cluster/replyKey.ts';
import { startSimulatedCluster } from '../../support/cluster/tokens.ts';

const epochMs = 5_000;

const started = (options: Partial<SimulationOptions> = {}) => startSimulatedCluster(options, 2 * epochMs + 2_500);

const macOf = (cluster: SimulatedCluster, name: string): string => toHex(cluster.member(name).mac);

/** Sends a request as a node would. An error is returned as its code. */
const ask = async (cluster: SimulatedCluster, from: string, to: string, verb: Verb, request: object) => {
  const reply = cluster.ask(to, verb, withReplyKey(verb, request), from).catch((error: { code: string }) => error.code);
  await cluster.clock.advance(100);
  return reply as Promise<KeyMaterialReply & string>;
};

const keysOf = (cluster: SimulatedCluster, name: string, epoch: number, pseudonym: string): KeyMaterial | undefined =>
  keyring.of(cluster.world(name)).find(epoch, pseudonym);

test('a device and its validator independently derive the same keys and pseudonym', { tags: 'slow' }, async () => {
  const cluster = await started();
  const epoch = cluster.epochNow('device-1');
  const deviceMac = macOf(cluster, 'device-1');
  const reply = await ask(cluster, 'device-1', 'validator-2', 'keys.get', { deviceMac, epoch });
  expect(reply).toMatchObject({ epoch, deviceMac, validator: 'validator-2', counter: 0, channel: 'test' });
  expect(reply.validUntilMs - reply.validFromMs).toBe(2 * epochMs);
  const own = keysOf(cluster, 'device-1', epoch, reply.pseudonym);
  const theirs = keysOf(cluster, 'validator-2', epoch, reply.pseudonym);
  expect(own?.featureKey).toHaveLength(32);
  expect(own?.featureKey).toEqual(theirs?.featureKey);
  expect(own?.sessionKey).toEqual(theirs?.sessionKey);
  expect(toHex(pseudonymOf(own?.featureKey ?? new Uint8Array(), epoch, 0))).toBe(reply.pseudonym);
  expect(openSimulatedReply(cluster, 'device-1', reply).featureKey).toEqual(own?.featureKey);
});

test('every epoch has new keys, and old keys are deleted after one more epoch', async () => {
  const cluster = await started();
  const seen = new Set<string>();
  for (let i = 0; i < 5; i++) {
    const epoch = cluster.epochNow('validator-1');
    for (const name of cluster.nodes) {
      const world = cluster.world(name);
      expect([...keyring.of(world).epochs()].sort()).toEqual([epoch - 1, epoch]);
      if (name !== 'device-1') expect([...storedEpochs(world.store)].sort()).toEqual([epoch - 1, epoch]);
    }
    const request = { deviceMac: macOf(cluster, 'device-1'), epoch };
    const { pseudonym } = await ask(cluster, 'device-1', 'validator-1', 'keys.get', request);
    seen.add(pseudonym);
    await cluster.clock.advance(epochMs - 100);
  }
  expect(seen.size).toBe(5);
});

test("each validator fetches a device's new keys with one request to the leader", { tags: 'slow' }, async () => {
  const cluster = await started({ validators: 5 });
  const asked: string[] = [];
  cluster.listen(({ from, to, subject }) => {
    if (subject.endsWith('.keys.get') && from !== 'device-1') asked.push(to);
  });
  await cluster.clock.advance(epochMs);
  const head = cluster.facts('device-1').get(clockFact)?.head;
  expect(asked).toEqual([head, head, head, head]);
});

test('after a leader change, a device derives keys with the new leader in the same epoch', {
  tags: 'slow',
}, async () => {
  const cluster = await started();
  const mac = macOf(cluster, 'device-1');
  cluster.crash('validator-2');
  await cluster.clock.advance(2 * epochMs);
  expect(cluster.facts('device-1').get(clockFact)?.head).toBe('validator-1');
  const epoch = cluster.epochNow('device-1');
  const { pseudonym } = await ask(cluster, 'device-1', 'validator-1', 'keys.get', { deviceMac: mac, epoch });
  expect(toHex(keysOf(cluster, 'device-1', epoch, pseudonym)?.validatorMac ?? new Uint8Array())).toBe(
    macOf(cluster, 'validator-1'),
  );
});

test('while the leader is down, another validator returns the keys of the requested pseudonym', async () => {
  const cluster = await started();
  const request = { deviceMac: macOf(cluster, 'device-1'), epoch: cluster.epochNow('validator-2') };
  const first = await ask(cluster, 'device-1', 'validator-2', 'keys.get', request);
  const features = { count: 12, bits: 'q8A=' };
  const second = await ask(cluster, 'device-1', 'validator-2', 'keys.derive', { ...request, features });
  for (const { pseudonym } of [first, second])
    await ask(cluster, 'device-1', 'validator-1', 'keys.get', { ...request, pseudonym });
  cluster.crash('validator-2');
  const { pseudonym } = first;
  const given = await ask(cluster, 'device-1', 'any', 'keys.get', { ...request, pseudonym });
  expect(given.pseudonym).toBe(pseudonym);
});

test('each rejected key request has its own error code', async () => {
  const cluster = await started({ devices: 2 });
  const epoch = cluster.epochNow('validator-2');
  const deviceMac = macOf(cluster, 'device-1');
  const get = (from: string, request: object) => ask(cluster, from, 'validator-2', 'keys.get', request);
  expect(await get('device-2', { deviceMac, epoch })).toBe('KEYS_DENIED');
  expect(await get('validator-1', { deviceMac: '060000000001', epoch })).toBe('DEVICE_UNKNOWN');
  expect(await get('device-1', { deviceMac, epoch: epoch + 2 })).toBe('EPOCH_NOT_TOLERATED');
  expect(await get('device-1', { deviceMac, epoch: epoch + 1 })).toBe('KEYS_NOT_FOUND');
  expect(await get('validator-1', { deviceMac, epoch })).toMatchObject({ deviceMac });
});

test('keys for the next epoch can be derived early and idempotently, and their nonce cannot be reused', async () => {
  const cluster = await started();
  const epoch = cluster.epochNow('validator-2') + 1;
  const request = { deviceMac: macOf(cluster, 'device-1'), epoch, nonce: '0123456789abcdef0123456789abcdef' };
  const derive = (fields: object) => ask(cluster, 'device-1', 'validator-2', 'keys.derive', fields);
  const made = await derive(request);
  expect(made).toMatchObject({ epoch, counter: 0 });
  expect((await derive(request)).digest).toBe(made.digest);
  cluster.crash('validator-2');
  cluster.start('validator-2');
  await cluster.clock.advance(1_500);
  expect((await derive(request)).digest, 'after a restart').toBe(made.digest);
  expect((await derive({ ...request, nonce: 'ab'.repeat(16) })).digest).toBe(made.digest);
  const nonce = toHex(openSimulatedReply(cluster, 'device-1', made).nonce);
  expect(await derive({ ...request, nonce, features: { count: 12, bits: 'q8A=' } })).toBe('NONCE_REPLAYED');
});

test('a device that lost the reply gets the same keys, even after a validator restarts with a wrong clock', async () => {
  const cluster = await started();
  const request = { deviceMac: macOf(cluster, 'device-1'), epoch: cluster.epochNow('device-1') };
  const derive = () => ask(cluster, 'device-1', 'validator-1', 'keys.derive', request);
  const heal = cluster.network.cut(['validator-1'], ['device-1']);
  const lost = cluster
    .ask('validator-1', 'keys.derive', { ...request, replyKey }, 'device-1')
    .catch(({ code }) => code);
  await cluster.clock.advance(100);
  heal();
  const keys = await derive();
  expect(keys).toMatchObject({ ...request, counter: 0 });
  cluster.crash('validator-1');
  cluster.setClock('validator-1', -30 * 86_400_000);
  cluster.start('validator-1');
  await cluster.clock.advance(1_500);
  expect(await derive()).toMatchObject({ ...request, counter: 0, digest: keys.digest });
  await cluster.clock.advance(2 * epochMs);
  expect(await lost).toBe('ASK_TIMEOUT');
});

test('channel bits produce new keys with the next Ci, which both ends can derive', async () => {
  const cluster = await started();
  const epoch = cluster.epochNow('validator-2');
  const request = { deviceMac: macOf(cluster, 'device-1'), epoch, features: { count: 12, bits: 'q8A=' } };
  const reply = await ask(cluster, 'device-1', 'validator-2', 'keys.derive', request);
  expect(reply).toMatchObject({ counter: 1, channel: 'request' });
  const [device, validator] = [cluster.member('device-1'), cluster.member('validator-2')];
  const link = x25519Agree(fromHex(device.kex.secret), fromHex(validator.kex.publicKey));
  const keys = deriveFeatureKeys(
    link,
    { count: 12, packed: fromHex('abc0') },
    {
      domain: 'sim',
      epoch,
      nonce: openSimulatedReply(cluster, 'device-1', reply).nonce,
      counter: 1,
      deviceMac: device.mac,
      validatorMac: validator.mac,
      planDigest: fromHex(reply.planDigest),
    },
  );
  expect(toHex(keys.digest)).toBe(reply.digest);
});

test('superseded keys stay valid until they expire, even if a device restarts repeatedly', async () => {
  const cluster = await started();
  const request = { deviceMac: macOf(cluster, 'device-1'), epoch: cluster.epochNow('validator-2') };
  const derive = (fields: object) => ask(cluster, 'device-1', 'validator-2', 'keys.derive', { ...request, ...fields });
  const given = [await derive({})];
  for (let starts = 0; starts < 3; starts++)
    given.push(await derive({ features: { count: 12, bits: 'q8A=' } }), await derive({ channel: 'test' }));
  expect(given.map(({ counter }) => counter)).toEqual([0, 1, 2, 3, 4, 5, 6]);
  for (const { pseudonym, counter } of given) {
    const found = await ask(cluster, 'device-1', 'validator-2', 'keys.get', { ...request, pseudonym });
    expect(found).toMatchObject({ counter });
  }
});

test('a device reports no key mismatch after its application agreed on bits for the next epoch', async () => {
  const cluster = await started();
  const epoch = cluster.epochNow('validator-2') + 1;
  const request = { deviceMac: macOf(cluster, 'device-1'), epoch, features: { count: 12, bits: 'q8A=' } };
  await ask(cluster, 'device-1', 'validator-2', 'keys.derive', request);
  await cluster.clock.advance(epochMs);
  expect(cluster.epochNow('device-1')).toBe(epoch);
  expect(cluster.metrics('device-1').filter(({ name }) => name === 'keys_failed_total')).toEqual([]);
});

test('channel bits whose length does not match their count are rejected', async () => {
  const cluster = await started();
  const [epoch, deviceMac] = [cluster.epochNow('validator-2') + 1, macOf(cluster, 'device-1')];
  for (const features of [
    { count: 8_000, bits: 'q8A=' },
    { count: 8, bits: 'q8A=' },
    { count: 11, bits: 'q/A=' },
  ]) {
    const request = { deviceMac, epoch, features };
    expect(await ask(cluster, 'device-1', 'validator-2', 'keys.derive', request)).toBe('BYTES_TEXT_INVALID');
  }
  const found = ask(cluster, 'device-1', 'validator-2', 'keys.get', { deviceMac, epoch });
  expect(await found).toBe('KEYS_NOT_FOUND');
});

test('a forced resync clears all keys, and new keys in the same epoch use the next Ci', async () => {
  const cluster = await started();
  const epoch = cluster.epochNow('validator-2');
  const deviceMac = macOf(cluster, 'device-1');
  const before = await ask(cluster, 'device-1', 'validator-2', 'keys.get', { deviceMac, epoch });
  const facts = cluster.facts('validator-2');
  const clock = facts.get(clockFact);
  if (clock === undefined) throw new Error('no clock');
  facts.state(clockFact, { ...clock, synchronized: false });
  facts.state(isResyncForcedFact, true);
  await cluster.clock.advance(1);
  expect(keysOf(cluster, 'validator-2', epoch, before.pseudonym)).toBeUndefined();
  expect(await ask(cluster, 'device-1', 'validator-2', 'keys.get', { deviceMac, epoch })).toBe('NOT_SYNCHRONIZED');
  facts.state(clockFact, clock);
  await cluster.clock.advance(1);
  const after = await ask(cluster, 'device-1', 'validator-2', 'keys.get', { deviceMac, epoch });
  expect([before.counter, after.counter]).toEqual([0, 1]);
});

test('enrolled devices get keys, even after a restart', { tags: 'slow' }, async () => {
  const cluster = await started();
  const devices = Array.from({ length: 1_500 }, (_, i) => ({
    mac: Uint8Array.of(6, 0, 0, 0, i >> 8, i & 0xff),
    linkSecret: new Uint8Array(32).fill(i),
  }));
  enrol(cluster.world('validator-1'), devices);
  cluster.crash('validator-1');
  cluster.start('validator-1');
  await cluster.clock.advance(epochMs);
  const epoch = cluster.epochNow('validator-1');
  for (const deviceMac of ['060000000000', '0600000005db']) {
    const reply = await ask(cluster, 'validator-2', 'validator-1', 'keys.get', { deviceMac, epoch });
    expect(reply).toMatchObject({ deviceMac, epoch });
  }
});

test('a request to any validator returns the same keys, whatever its vector and nonce', async () => {
  const cluster = await started({ validators: 3 });
  const [epoch, deviceMac] = [cluster.epochNow('validator-1'), macOf(cluster, 'device-1')];
  const any = (verb: Verb, fields: object = {}) =>
    ask(cluster, 'device-1', 'any', verb, { deviceMac, epoch, ...fields });
  for (const verb of ['keys.derive', 'keys.get', 'keys.derive', 'keys.get'] as const) {
    const reply = await any(verb);
    expect(reply.validator).toBe('validator-3');
    const { featureKey } = openSimulatedReply(cluster, 'device-1', reply);
    expect(toHex(pseudonymOf(featureKey, epoch, reply.counter))).toBe(reply.pseudonym);
  }
  const { digest } = await any('keys.get');
  const featureVector = Array.from({ length: 64 }, (_, at) => Math.sin(at));
  const variants = [
    { nonce: '01'.repeat(16) },
    { nonce: '01'.repeat(16), featureVector },
    { featureVector: featureVector.reverse() },
  ];
  for (const fields of variants) expect((await any('keys.derive', fields)).digest).toBe(digest);
  cluster.crash('validator-3');
  await cluster.clock.advance(1);
  expect((await any('keys.derive')).digest, 'also when the head is gone').toBe(digest);
});

test('validators return the keys that a device shares with the leader, even while the leader cannot', async () => {
  const cluster = await started({ validators: 3 });
  const request = { deviceMac: macOf(cluster, 'device-1'), epoch: cluster.epochNow('validator-1') };
  await ask(cluster, 'operator', 'validator-3', 'supervisor.stop', { id: 'validator-3/keyRotation' });
  const own = keyring.of(cluster.world('device-1')).findReceivedKeys(request.epoch, request.deviceMac);
  const digests = new Set<string>();
  for (let i = 0; i < 12; i++) {
    const reply = await ask(cluster, 'device-1', 'any', 'keys.derive', request);
    // The leader itself rejects the request.
    if (reply.digest !== undefined) digests.add(reply.digest);
  }
  expect([...digests]).toEqual([toHex(own?.digest ?? new Uint8Array())]);
});

test('devices enrolled by public key derive the same keys from their private key', async () => {
  const cluster = await started();
  const [secret, deviceMac] = [new Uint8Array(32).fill(9), '060000000001'];
  const enrolled = { devices: [{ deviceMac, kexKey: toHex(x25519Public(secret)) }] };
  expect(await ask(cluster, 'operator', 'validator-1', 'keys.enrol', enrolled)).toEqual({ enrolled: 1 });
  await cluster.clock.advance(epochMs);
  const epoch = cluster.epochNow('validator-1');
  const reply = await ask(cluster, 'validator-2', 'validator-1', 'keys.get', { deviceMac, epoch });
  const validator = cluster.member('validator-1');
  const context = {
    domain: 'sim',
    epoch,
    nonce: openSimulatedReply(cluster, 'validator-2', reply).nonce,
    counter: reply.counter,
    deviceMac: fromHex(deviceMac),
    validatorMac: validator.mac,
    planDigest: fromHex(reply.planDigest),
  };
  const link = x25519Agree(secret, fromHex(validator.kex.publicKey));
  expect(toHex(deriveFeatureKeys(link, testChannel.bitsFor(context), context).digest)).toBe(reply.digest);
  const ofMember = {
    devices: [{ deviceMac: toHex(cluster.member('device-1').mac), kexKey: toHex(x25519Public(secret)) }],
  };
  expect(await ask(cluster, 'operator', 'validator-1', 'keys.enrol', ofMember)).toBe('DEVICE_IS_MEMBER');
  const weak = { devices: [{ deviceMac, kexKey: '00'.repeat(32) }] };
  const refused = cluster.ask('validator-1', 'keys.enrol', weak, 'operator');
  await Promise.all([
    expect(refused).rejects.toMatchObject({ code: 'KEY_AGREEMENT_FAILED', details: { deviceMac } }),
    cluster.clock.advance(100),
  ]);
});

test('keys corrupted by a torn write are reported and derived again', async () => {
  const cluster = await started();
  const request = { deviceMac: macOf(cluster, 'device-1'), epoch: cluster.epochNow('validator-1') + 1 };
  // The first write stores the epoch's secret, and the second one the keys.
  let writeCount = 0;
  cluster.onStep(({ from, name }) => {
    if (from === 'validator-1' && name === 'write:keys' && ++writeCount === 2) cluster.crashInWrite(from, 'tear');
    return false;
  });
  const unanswered = cluster
    .ask('validator-1', 'keys.derive', { ...request, replyKey }, 'device-1')
    .catch(() => undefined);
  await cluster.clock.advance(100);
  expect(cluster.isRunning('validator-1')).toBe(false);
  cluster.start('validator-1');
  await cluster.clock.advance(1_500);
  expect(cluster.metrics('validator-1')).toContainEqual({ name: 'keys_damaged_total', labels: {}, value: 1 });
  expect(await ask(cluster, 'device-1', 'validator-1', 'keys.derive', request)).toMatchObject(request);
  await cluster.clock.advance(epochMs);
  await unanswered;
});

test('with a full disk, stored keys are still served, but new keys are not sent before they are stored', async () => {
  const cluster = await started();
  const epoch = cluster.epochNow('validator-1');
  const deviceMac = macOf(cluster, 'device-1');
  const derive = (fields: object) => ask(cluster, 'device-1', 'validator-1', 'keys.derive', { deviceMac, ...fields });
  const freeDisk = cluster.fillDisk('validator-1');
  expect(await derive({ epoch })).toMatchObject({ epoch });
  expect(await derive({ epoch: epoch + 1 })).toBe('STORE_FULL');
  freeDisk();
  expect(await derive({ epoch: epoch + 1 })).toMatchObject({ epoch: epoch + 1, counter: 0 });
});

test('with a full disk, the stored keys of the previous epoch are still served', async () => {
  const cluster = await started();
  const epoch = cluster.epochNow('validator-1');
  const deviceMac = macOf(cluster, 'device-1');
  const get = (of: number) => ask(cluster, 'device-1', 'validator-1', 'keys.get', { deviceMac, epoch: of });
  cluster.fillDisk('validator-1');
  await cluster.clock.advance(epochMs);
  expect(await get(epoch + 1)).toBe('STORE_FULL');
  expect(await get(epoch)).toMatchObject({ epoch });
});

test('a validator that was suspended while asking the leader derives no expired keys (seed 1002297)', {
  tags: 'slow',
}, async () => {
  expect((await runScenario(drawScenario(1_002_297))).violations).toEqual([]);
});
