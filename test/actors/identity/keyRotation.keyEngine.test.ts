/** A user's key engine module derives the keys of a cluster. A broken module is reported before anything starts. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, test } from 'vitest';
import { keyring } from '../../../actors/identity/keyring.ts';
import { testChannel } from '../../../actors/radio/links.ts';
import { loadKeyEngine } from '../../../cluster/files/modules.ts';
import { fromHex, toHex } from '../../../protocol/bytes.ts';
import { x25519Agree } from '../../../protocol/crypto.ts';
import { deriveFeatureKeys } from '../../../protocol/identity/featureKeys.ts';
import { type KeyEngine, wrapKeyEngine } from '../../../protocol/identity/keyEngine.ts';
import type { KeyMaterialReply } from '../../../protocol/identity/verbs.ts';
import { quantiseVector } from '../../../protocol/radio/quantise.ts';
import { openSimulatedReply, replyKey } from '../../support/cluster/replyKey.ts';
import { settled, startSimulatedCluster } from '../../support/cluster/tokens.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const example = fileURLToPath(new URL('../../../examples/key-engine.mjs', import.meta.url));

test('a key engine loaded from a file derives the keys at both ends of a link', async () => {
  const deriveKeys = await loadKeyEngine('/isochron.json', example);
  const cluster = await startSimulatedCluster({ deriveKeys }, 12_500);
  const [device, validator] = [cluster.member('device-1'), cluster.member('validator-2')];
  const epoch = cluster.epochNow('device-1');
  const request = { deviceMac: toHex(device.mac), epoch, replyKey };
  const asked = cluster.connect('device-1').ask('validator-2', 'keys.get', request);
  const reply = await settled<KeyMaterialReply>(cluster, asked);
  const context = {
    domain: 'sim',
    epoch,
    nonce: openSimulatedReply(cluster, 'device-1', reply).nonce,
    counter: reply.counter,
    deviceMac: device.mac,
    validatorMac: validator.mac,
    planDigest: fromHex(reply.planDigest),
  };
  const link = x25519Agree(fromHex(device.kex.secret), fromHex(validator.kex.publicKey));
  const expected = deriveKeys?.(link, testChannel.bitsFor(context), context);
  expect(expected?.featureKey).not.toEqual(deriveFeatureKeys(link, testChannel.bitsFor(context), context).featureKey);
  for (const name of ['device-1', 'validator-2']) {
    const { featureKey, sessionKey } = keyring.of(cluster.world(name)).find(epoch, reply.pseudonym) ?? {};
    expect({ featureKey, sessionKey }).toEqual({
      featureKey: expected?.featureKey,
      sessionKey: expected?.sessionKey,
    });
  }
});

test('a key engine receives the raw measurement whenever its node has one', { tags: 'slow' }, async () => {
  const engine: KeyEngine = await import(example);
  const vectors: (Float64Array | undefined)[] = [];
  const deriveKeys = wrapKeyEngine({
    deriveKeys: (...args) => {
      vectors.push(args[8].featureVector);
      return engine.deriveKeys(...args);
    },
  });
  const cluster = await startSimulatedCluster({ deriveKeys, radio: () => 'sim:?seed=5' }, 22_500);
  expect(vectors[0]).toBeUndefined();
  const [validatorVector = [], deviceVector = []] = vectors.filter((vector) => vector !== undefined).slice(-2);
  expect([validatorVector.length, deviceVector.length]).toEqual([4 * 64, 4 * 64]);
  const differences = Array.from(deviceVector, (value, i) => Math.abs(value - validatorVector[i]!));
  expect(Math.max(...differences)).toBeGreaterThan(0);
  expect(Math.max(...differences)).toBeLessThan(0.3);

  const featureVector = Array.from({ length: 64 }, (_, i) => Math.sin(i));
  const epoch = cluster.epochNow('validator-2') + 1;
  const request = { deviceMac: toHex(cluster.member('device-1').mac), epoch, featureVector, replyKey };
  await settled(cluster, cluster.ask('validator-2', 'keys.derive', request, 'validator-1'));
  expect(vectors.at(-1)).toEqual(Float64Array.from(featureVector));
});

describe('an invalid key engine is rejected with the reason', () => {
  const bytes = (length: number) => `new Uint8Array(${length})`;
  it.each([
    ['export const derive = 1', /expected a module that exports the function deriveKeys, got /],
    ['export const', /expected an ES module, but .*one\.mjs cannot be loaded: /],
    ['export const deriveKeys = () => { throw new Error("no radio") }', /the key engine's deriveKeys threw: no radio$/],
    [
      `export const deriveKeys = () => ({ S: ${bytes(32)}, L: ${bytes(32)}, K: ${bytes(16)} })`,
      /returned 16 bytes for K, expected a Uint8Array of 32 bytes$/,
    ],
    ['export const deriveKeys = async () => ({})', /returned a promise, but must return the keys synchronously$/],
    [
      `let n = 0; const S = ${bytes(32)}; export const deriveKeys = () => ({ S, L: S, K: S.with(0, n++), Ks: S, digest: S })`,
      /returned different keys for the same arguments/,
    ],
  ])('%s', async (text, line) => {
    const dir = temporaryDirectory();
    writeFileSync(join(dir, 'one.mjs'), text);
    const config = join(dir, 'isochron.json');
    await expect(loadKeyEngine(config, './one.mjs')).rejects.toThrow(line);
    await expect(loadKeyEngine(config, './two.mjs')).rejects.toThrow(
      `${config}: keyEngine: expected an ES module at ${join(dir, 'two.mjs')}, found none`,
    );
  });
});

test('a raw feature vector is quantised with alpha, and an invalid one is rejected', async () => {
  const config = { subcarrierCount: 5, quantizationAlpha: 0.8 };
  expect(quantiseVector([9, 1, 5, 1, 9], config)).toEqual({ count: 4, packed: Uint8Array.of(0b1001_0000) });
  const line = (vector: readonly number[]) => () => quantiseVector(vector, config);
  expect(line([1, 2])).toThrow('feature vector: expected 5 values (subcarrierCount), got 2');
  expect(line([1, 2, Number.NaN, 4, 5])).toThrow('feature vector: expected a number at index 2, got NaN');
  expect(line([3, 3, 3, 3, 3])).toThrow('feature vector: expected values more than 0.8 σ from their mean, found none');

  const cluster = await startSimulatedCluster({}, 12_500);
  const deviceMac = toHex(cluster.member('device-1').mac);
  const derive = (featureVector: readonly unknown[]) =>
    settled(
      cluster,
      cluster.ask(
        'validator-2',
        'keys.derive',
        { deviceMac, epoch: cluster.epochNow('validator-2') + 1, featureVector, replyKey },
        'validator-1',
      ),
    );
  const vector = Array.from({ length: 64 }, (_, at) => Math.sin(at));
  expect(await derive(vector)).toMatchObject({ channel: 'request', counter: 0 });
  for (const length of [24, 52]) expect(await derive(vector.slice(0, length))).toHaveProperty('measurement');
  for (const invalid of [vector.slice(0, 23), [...vector, 1]])
    await expect(derive(invalid)).rejects.toMatchObject({ code: 'FEATURE_VECTOR_INVALID' });
  await expect(derive(['1'])).rejects.toMatchObject({ code: 'BAD_REQUEST' });
});
