/**
 * Examples for each function of `isochron/delivery`. They are included in docs/api/.
 *
 *   node examples/api/delivery.mjs <directory of a running cluster>
 */
import assert from 'node:assert/strict';
import { rootCertificates } from 'node:tls';
import {
  combineShares,
  DeliveryClient,
  keyFromText,
  MockDeliveryServer,
  openDealer,
  overGrpc,
  overRest,
  pinOf,
  shareFromText,
  shareToText,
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

// ── keyFromText
// `isochron delivery key` writes this text to a holder's key file.
const key = keyFromText(JSON.stringify({ client_id: 'alice', cluster: 'lab', secret_key: '07'.repeat(32) }));
assert.equal(key.clientId, 'alice');

// ── overRest, overGrpc
const client = new DeliveryClient({ key, transport: overRest('http://127.0.0.1:7410') });
const grpcClient = new DeliveryClient({ key, transport: overGrpc('grpc://127.0.0.1:7411') });
await client.close();
await grpcClient.close();

// ── pinOf
const pins = [pinOf(rootCertificates[0])]; // in practice, use your server's certificate
assert.equal(Buffer.from(pins[0], 'base64').length, 32);

// ── openDealer
const { dealer, close } = await openDealer(process.argv[2]);
// This fails because no holders are registered yet.
await assert.rejects(dealer.share(secret, 2, ['alice', 'bob', 'carol']), { code: 'CLIENT_UNKNOWN' });
await close();
