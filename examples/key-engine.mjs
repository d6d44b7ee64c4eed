/**
 * A custom key engine, which replaces Isochron's built-in derivation of per-epoch device keys.
 *
 *   npx isochron init lab && cp examples/key-engine.mjs lab/
 *   # in lab/isochron.json:  "keyEngine": "./key-engine.mjs"
 *   npx isochron up lab
 */
import { createHash, createHmac } from 'node:crypto';

const hmac = (key, ...parts) => {
  const mac = createHmac('sha256', key);
  for (const part of parts) mac.update(part);
  return mac.digest();
};

export const deriveKeys = (features, sourceMac, destinationMac, domain, version, epoch, nonce, counter, link) => {
  const context = Buffer.concat([sourceMac, destinationMac, Buffer.from(`${domain} ${version} ${epoch} ${counter}`)]);
  // S is the channel secret, L binds it to this derivation, K is the feature key, and Ks is the session key.
  const S = createHash('sha256').update(features).digest();
  const L = hmac(nonce, S, context);
  const secret = hmac(link.secret, S, L);
  const K = hmac(secret, 'K', context);
  return { S, L, K, Ks: hmac(secret, 'Ks', context), digest: hmac(K, 'digest') };
};
