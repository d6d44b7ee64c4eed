import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { assertMayCreateStore } from '../../../../cluster/host/servers/storeGuard.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const remoteUrl = 'tls://v1.example.com:4222';

/** Returns the check for a node directory with these subdirectories, on a machine with this nats-server. */
const guardOf = (url: string, version: string, directories: readonly string[] = []) => {
  const dir = temporaryDirectory();
  const binary = join(dir, 'nats-server');
  writeFileSync(binary, `#!/bin/sh\necho nats-server: v${version}\n`, { mode: 0o755 });
  for (const name of directories) mkdirSync(join(dir, name));
  return () => assertMayCreateStore(url, join(dir, 'jetstream'), { NATS_SERVER_BIN: binary });
};

test.each(['2.9.10', '2.14.3'])('a deployment creates no store on %s, and says how to get a release', (version) => {
  expect(guardOf(remoteUrl, version, ['backups'])).toThrow(/too old.*curl .*SHA256SUMS.*NATS_SERVER_BIN/);
});

test.each([
  ['a current server', remoteUrl, '2.15.0', []],
  ['a loopback address', 'nats://127.0.0.1:4222', '2.9.10', []],
  ['an existing store', remoteUrl, '2.9.10', ['jetstream']],
  ['the store of a validator that joined later', remoteUrl, '2.9.10', ['jetstream-3']],
])('%s is not refused', (_, url, version, directories) => {
  expect(guardOf(url, version, directories)).not.toThrow();
});
