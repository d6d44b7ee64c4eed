/**
 * Prints the current pseudonym of `device-1`. It connects as that device and requests its keys from any validator. The
 * keys in the reply are encrypted for a one-time key, but the other fields are readable.
 *
 *   npm start                                    # prints the directory
 *   node examples/device-keys.mjs <directory>    # in a second terminal
 */
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect, nkeyAuthenticator } from 'nats';

const device = 'device-1';
const [dir] = process.argv.slice(2);
if (dir === undefined) {
  process.stderr.write('usage: node examples/device-keys.mjs <cluster directory>\n');
  process.exit(2);
}
const { cluster, nats } = JSON.parse(readFileSync(join(dir, 'isochron.json'), 'utf8'));
const folder = join(dir, 'nodes', device);
const seed = new TextEncoder().encode(readFileSync(join(folder, 'nats.nk'), 'utf8').trim());
const { payload } = JSON.parse(readFileSync(join(folder, 'membership.json'), 'utf8'));
const { members } = JSON.parse(Buffer.from(payload, 'base64').toString('utf8'));
const deviceMac = members.find(({ name }) => name === device).mac.replaceAll(':', '');

// Every key request needs a new X25519 key. Without one, the reply is sealed for the device's long-term key, and a
// recording of it could be opened after a theft. This example reads only public fields, so it drops the private key.
const createReplyKey = () =>
  generateKeyPairSync('x25519').publicKey.export({ format: 'der', type: 'spki' }).subarray(-32).toString('hex');

const connection = await connect({
  servers: nats.url,
  authenticator: nkeyAuthenticator(seed),
  inboxPrefix: `_INBOX.${device}`,
});
const ask = async (verb, request) => {
  const reply = await connection.request(`iso.v1.${cluster}.ask.any.${device}.${verb}`, JSON.stringify(request));
  return reply.json();
};
const { epoch } = await ask('epoch.get', {});
const keys = await ask('keys.derive', { deviceMac, epoch, replyKey: createReplyKey() });
process.stdout.write(`epoch ${epoch}: ${device} has the pseudonym ${keys.pseudonym} with ${keys.validator}\n`);
process.stdout.write(`channel: ${keys.channel}, valid until ${new Date(keys.validUntilMs).toISOString()}\n`);
await connection.close();
