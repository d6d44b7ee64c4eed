/**
 * Examples for each function of `isochron/delivery`. They are included in docs/api/.
 *
 *   node examples/api/delivery.mjs <directory of a running cluster>
 */
import assert from 'node:assert/strict';
import { createECDH } from 'node:crypto';
import { rootCertificates } from 'node:tls';
import {
  combineShares,
  DeliveryClient,
  isLockedKey,
  keyFromText,
  keyToText,
  MockDeliveryServer,
  openDealer,
  overGrpc,
  overRest,
  pinOf,
  publicKeyFromLine,
  publicKeyToLine,
  shareFromText,
  shareToText,
  withSystemKey,
} from 'isochron/delivery';

// ── combineShares
const secret = new TextEncoder().encode('the key of the safe');
const server = await MockDeliveryServer.start({ secret, threshold: 2, clients: ['alice', 'bob'] });
const shares = [];
for (const name of ['alice', 'bob'])
  await server.client(name).receive(server.backupId, (share) => void shares.push(share));
assert.deepEqual(await combineShares(shares), secret);

// ── shareToText, shareFromText
const line = shareToText(shares[0]);
assert.deepEqual(shareFromText(line), shares[0]);

// ── keyToText, keyFromText, isLockedKey
const key = { clientId: 'alice', cluster: 'lab', secret: new Uint8Array(32).fill(7), validators: [] };
const text = keyToText(key);
assert.equal(isLockedKey(text), false);
assert.deepEqual(keyFromText(text).secret, key.secret);

// ── overRest, overGrpc
const client = new DeliveryClient({ key, transport: overRest('http://127.0.0.1:7410') });
const grpcClient = new DeliveryClient({ key, transport: overGrpc('grpc://127.0.0.1:7411') });
await client.close();
await grpcClient.close();

// ── withSystemKey
// The holder will trust only administrators who are authorised by this system key.
const systemKey = 'UDVEU3DD4KOFECV66VIHWEZOYX4ZKR3WV27L464SIIPOU2IUI3JCYSJF';
assert.equal(keyFromText(withSystemKey(text, systemKey)).systemKey, systemKey);

// ── publicKeyToLine, publicKeyFromLine
const pair = createECDH('secp256k1');
pair.setPrivateKey(key.secret);
const publicKey = new Uint8Array(pair.getPublicKey(undefined, 'compressed'));
assert.deepEqual(publicKeyFromLine(publicKeyToLine(publicKey)), publicKey);

// ── pinOf
const pins = [pinOf(rootCertificates[0])]; // in practice, use your server's certificate
assert.equal(Buffer.from(pins[0], 'base64').length, 32);

// ── openDealer
const { dealer, close } = await openDealer(process.argv[2]);
// This fails because no holders are registered yet.
await assert.rejects(dealer.share(secret, 2, ['alice', 'bob', 'carol']), { code: 'CLIENT_UNKNOWN' });
await close();
