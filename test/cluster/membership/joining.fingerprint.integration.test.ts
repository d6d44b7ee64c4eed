/** A joining node verifies its server by the fingerprint of the server's certificate. */
// @module-tag slow
import { X509Certificate } from 'node:crypto';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { run } from '../../../cli/commands/membership/join.ts';
import { fingerprintsFile, joinCluster } from '../../../cluster/membership/joining.ts';
import { createClock } from '../../../index.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { writeCertificate } from '../../support/cluster/certificate.ts';
import { systemKey } from '../../support/cluster/membership.ts';
import { argumentsOf, commandContext } from '../../support/commandContext.ts';
import { startTestServer } from '../../support/servers/natsServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

test('join and the waiting node both reject a server with another certificate', async () => {
  const tls = writeCertificate(temporaryDirectory());
  const server = await startTestServer({ cluster: 'lab', tls });
  onTestFinished(() => server.close());
  const dir = join(temporaryDirectory(), 'device-9');
  const { context } = commandContext({ globals: { nats: server.url.replace('nats:', 'tls:') } });
  const joinWith = (fingerprint: string) =>
    run(context, argumentsOf('join', { dir, systemPubkey: systemKey, cluster: 'lab', fingerprint: [fingerprint] }));
  const reasonForWaiting = async (): Promise<unknown> => {
    const waiting = new AbortController();
    const services = { clock: createClock(), random: createRandom() };
    await joinCluster({ ...services, dir, signal: waiting.signal, onWait: (reason) => waiting.abort(reason) });
    return waiting.signal.reason;
  };

  await expect(joinWith('abc')).rejects.toThrow('64 hex digits');
  await expect(joinWith('ab'.repeat(32))).rejects.toThrow('has this certificate');
  expect(existsSync(dir)).toBe(false);
  await joinWith(`sha256 Fingerprint=${new X509Certificate(readFileSync(tls.certFile)).fingerprint256}`);
  expect(await reasonForWaiting()).toContain('do not recognise this node yet');
  writeFileSync(fingerprintsFile(dir), 'ab'.repeat(32));
  expect(await reasonForWaiting()).toContain('does not have the expected fingerprint');
  // Earlier versions prepared directories with neither a CA nor a fingerprint.
  rmSync(fingerprintsFile(dir));
  expect(await reasonForWaiting()).toContain('certificate');
});

test('join needs a way to verify a server with TLS', async () => {
  const tls = writeCertificate(temporaryDirectory());
  const server = await startTestServer({ cluster: 'lab', tls });
  onTestFinished(() => server.close());
  const warningsOf = async (nats: string, options: { fingerprint?: string[]; ca?: string } = {}): Promise<string> => {
    const { context, messages } = commandContext({ globals: { nats } });
    const dir = join(temporaryDirectory(), 'device-9');
    await run(context, argumentsOf('join', { dir, systemPubkey: systemKey, cluster: 'lab', ...options }));
    return messages.join('');
  };
  const url = server.url.replace('nats:', 'tls:');
  const fingerprint = [new X509Certificate(readFileSync(tls.certFile)).fingerprint256];

  await expect(warningsOf(url)).rejects.toThrow(/--ca .*--fingerprint/);
  expect(await warningsOf(url, { fingerprint })).toBe('');
  expect(await warningsOf(url, { ca: tls.caFile })).toBe('');
  await expect.soft(warningsOf(url.replace('tls:', 'nats:'))).rejects.toThrow(/--ca .*--fingerprint/);
  const otherCa = writeCertificate(temporaryDirectory()).caFile;
  await expect.soft(warningsOf(url, { ca: otherCa })).rejects.toThrow('certificate from this CA');
  await server.close();
  expect(await warningsOf(url, { fingerprint })).toContain('the fingerprint has not been checked yet');
});
