/** Tests the built Node.js and browser bundles of `isochron/wire` against the vectors of docs/wire.md. */
// @module-tag slow
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import { createSigner } from '../../protocol/crypto.ts';
import { encodeNkeyPublic, encodeNkeySeed } from '../../protocol/nkeys.ts';
import { featureConfigToJson } from '../../protocol/time/featureConfig.ts';
import { root } from '../support/repository.ts';

const vectors = (JSON.parse(readFileSync(join(root, 'docs/vectors.json'), 'utf8')) as Record<string, string>[]).filter(
  ({ vector }) => vector === 'message',
);

test.each(['wire.js', 'wire.web.js'])('%s decodes, verifies and re-encodes the test vectors', async (file) => {
  const path = join(root, 'dist/client', file);
  if (file.includes('web')) expect(/^import |import\(/m.test(readFileSync(path, 'utf8')), 'has imports').toBe(false);
  const wire = await import(pathToFileURL(path).href);
  expect(vectors.length).toBeGreaterThan(10);
  for (const { bytes = '', cluster_id: cluster = '', seed = '' } of vectors) {
    const encoded = Buffer.from(bytes, 'hex');
    const message = wire.decodeMessage(encoded.toString('base64'));
    expect(wire.encodeMessage(message)).toEqual(new Uint8Array(encoded));
    const secret = Buffer.from(seed, 'hex');
    const publicKey = encodeNkeyPublic(createSigner(secret).publicKey);
    expect([wire.verifyMessage(message, cluster, publicKey), wire.verifyMessage(message, 'other', publicKey)]).toEqual([
      true,
      false,
    ]);
    expect(wire.signMessage(message, cluster, encodeNkeySeed(secret))).toEqual(new Uint8Array(encoded));
    if (message.type !== 'beacon') continue;
    const { featureConfig } = message;
    const asJson = featureConfigToJson(featureConfig);
    expect([featureConfig, asJson].map(wire.isFeatureConfigIntact)).toEqual([true, true]);
    expect(wire.decodeFeatureConfig(wire.encodeFeatureConfig(asJson))).toEqual(featureConfig);
    expect(wire.selectSubcarriers(asJson, 256)).toEqual(wire.selectSubcarriers(featureConfig, 256));
    expect(wire.isFeatureConfigIntact({ ...asJson, quantizationAlpha: 0.5 })).toBe(false);
  }
  expect(() => wire.selectSubcarriers({ subcarrierCount: 64 }, 256)).toThrow('subcarrierSeed: expected 8 bytes');
});
