/**
 * Follows the epochs of a cluster with a plain NATS client. It requests the current epoch, and then subscribes to the
 * beacons.
 *
 *   npm start                                  # prints the directory
 *   node examples/ask-epoch.mjs <directory>    # in a second terminal, until Ctrl-C
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { decodeMessage } from 'isochron/wire';
import { connect, nkeyAuthenticator } from 'nats';

const [dir] = process.argv.slice(2);
if (dir === undefined) {
  process.stderr.write('usage: node examples/ask-epoch.mjs <cluster directory>\n');
  process.exit(2);
}
const { cluster, nats } = JSON.parse(readFileSync(join(dir, 'isochron.json'), 'utf8'));
const seed = new TextEncoder().encode(readFileSync(join(dir, 'keys', 'operator.nk'), 'utf8').trim());
// The server allows a client to receive replies only under `_INBOX.<name>`.
const connection = await connect({
  servers: nats.url,
  authenticator: nkeyAuthenticator(seed),
  inboxPrefix: '_INBOX.operator',
});

const reply = await connection.request(`iso.v1.${cluster}.ask.any.operator.epoch.get`, '{}');
let { epoch, clusterHead, term } = reply.json();
process.stdout.write(`epoch ${epoch}, led by ${clusterHead} in term ${term}\n`);

for await (const { data } of connection.subscribe(`iso.v1.${cluster}.say.*.beacon.beacon`)) {
  const beacon = decodeMessage(data);
  if (beacon.epoch <= epoch) continue;
  epoch = beacon.epoch;
  process.stdout.write(`epoch ${epoch} began\n`);
}
