/**
 * Waits until the keys of `device-1` include bits from its simulated radio channel. It connects as that device and
 * polls the leader for the current keys.
 *
 *   npm start                                     # prints the directory
 *   node examples/channel-keys.mjs <directory>    # in a second terminal
 */
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, nkeyAuthenticator } from 'nats';

const device = 'device-1';
const [dir] = process.argv.slice(2);
if (dir === undefined) {
  process.stderr.write('usage: node examples/channel-keys.mjs <cluster directory>\n');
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
const ask = async (to, verb, request) => {
  const reply = await connection.request(`iso.v1.${cluster}.ask.${to}.${device}.${verb}`, JSON.stringify(request), {
    timeout: 10_000,
  });
  return reply.json();
};
const maxAttempts = 240;
let channel;
for (let attempt = 0; channel !== 'sampler' && attempt < maxAttempts; attempt++) {
  await sleep(500);
  const { epoch, clusterHead } = await ask('any', 'epoch.get', {});
  const keys = await ask(clusterHead, 'keys.get', { deviceMac, epoch, replyKey: createReplyKey() });
  // Until the validator has derived keys, the reply is an error.
  if (keys.channel === undefined || keys.channel === channel) continue;
  channel = keys.channel;
  process.stdout.write(
    `epoch ${epoch}: the keys of ${device} and ${keys.validator} use the channel source ${channel}\n`,
  );
}
await connection.close();
if (channel !== 'sampler') {
  process.stderr.write('no channel measurement arrived within two minutes; check that the nodes have radios\n');
  process.exit(1);
}
