/** Checks that the machine of a former validator, which has kept running, is of no further use. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Machine } from './machine.ts';
import type { Site } from './site.ts';
import { routeSecretIn } from './storyFiles.ts';

export const assertLockedOut = (former: Machine, validators: readonly Machine[]): void => {
  if (existsSync(former.dir) && validators.some(({ dir }) => routeSecretIn(dir) === routeSecretIn(former.dir)))
    throw new Error(`the former validator ${former.name} still knows the route secret`);
};

/** Servers dial a missing route every second, or a little less often after repeated failures. */
const listenMs = 6_000;

/** Prints what arrives at the route port, and whether a client with each of the given CA files accepts the server. */
const listenerScript = `
  const [dir, host, ...caFiles] = process.argv.slice(1);
  const identity = { cert: fs.readFileSync(dir + '/cert.pem'), key: fs.readFileSync(dir + '/cert.key') };
  const print = (socket) => socket.on('error', console.error).pipe(process.stdout, { end: false });
  const probe = (file) =>
    tls.connect({ host, port: 6222, ca: fs.readFileSync(file) }, () => console.log('trusted by', file)).on('error', console.error);
  tls.createServer(identity, print).listen(6222, () => caFiles.forEach(probe));
  setTimeout(process.exit, ${listenMs});`;

/** Replaces a revoked validator's server with a listener, because nats-server does not show what its peers send. */
export const assertCertificateRevoked = async (
  site: Site,
  stolen: Machine,
  validators: readonly Machine[],
): Promise<void> => {
  if (!existsSync(stolen.dir)) return;
  await stolen.halt();
  const caFiles = validators.map(({ dir }) => join(dir, 'ca.pem'));
  const command = [process.execPath, '-e', listenerScript, stolen.dir, stolen.address, ...caFiles];
  const { code, stdout, text } = await site.run(stolen.host, command);
  if (code !== 0) throw new Error(`the listener failed: ${text}`);
  if (validators.some(({ dir }) => stdout.includes(routeSecretIn(dir))))
    throw new Error(`the revoked certificate of ${stolen.name} has received the route secret`);
  if (stdout.includes('trusted by')) throw new Error(`the revoked certificate of ${stolen.name} is ${stdout}`);
  assertLockedOut(stolen, validators);
};
