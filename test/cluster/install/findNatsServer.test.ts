/** Tests where nats-server is cached, and the installation command for each platform. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { cachedNatsServer, findNatsServer, installCommand } from '../../../cluster/install/findNatsServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

test.each([
  [{ HOME: '/people/x' }, '/people/x/.cache'],
  [{ HOME: '/people/x', XDG_CACHE_HOME: '/cache' }, '/cache'],
  [{ HOME: '/people/x', XDG_CACHE_HOME: 'relative' }, '/people/x/.cache'],
])('with %j, the server is cached below %s', (env, base) => {
  expect(cachedNatsServer(env)).toBe(`${base}/isochron/bin/nats-server`);
});

test.each([
  ['darwin', 'arm64', /-darwin-arm64\.tar\.gz.* shasum -a 256 -c /],
  ['linux', 'x64', /-linux-amd64\.tar\.gz .* -C '\/my cache\/isochron\/bin'\)$/],
  ['linux', 'arm64', /-linux-arm64\.tar\.gz/],
  ['linux', 'riscv64', /go install/],
  ['freebsd', 'x64', /^GOBIN='\/my cache\/isochron\/bin' go install/],
] as const)('%s on %s gets its own installation command', (platform, arch, command) => {
  expect(installCommand({ XDG_CACHE_HOME: '/my cache' }, [], { platform, arch })).toMatch(command);
});

test.each([
  ['installs an archive that matches its checksum', 'true', true],
  ['rejects a modified archive', 'echo >> "$archive"', false],
])('the download command %s', { tags: 'slow' }, (_outcome, afterSigning, isInstalled) => {
  const home = temporaryDirectory();
  const fakeCurl = `#!/bin/sh
    archive=$(basename "$3")
    mkdir release && touch release/nats-server && tar -czf "$archive" release
    (sha256sum "$archive" || shasum -a 256 "$archive") > SHA256SUMS
    ${afterSigning}`;
  writeFileSync(join(home, 'curl'), fakeCurl, { mode: 0o755 });
  const env = { HOME: home, TMPDIR: home, PATH: `${home}:${process.env.PATH}` };
  expect(spawnSync('sh', ['-c', installCommand(env, [])], { env }).status === 0).toBe(isInstalled);
  expect(existsSync(cachedNatsServer(env))).toBe(isInstalled);
});

test('a directory named nats-server is not a server, and the error is one line with instructions', () => {
  const home = temporaryDirectory();
  mkdirSync(join(home, 'nats-server'));
  expect(() => findNatsServer({ HOME: home }, [home])).toThrow(
    /^nats-server not found: to install it yourself, run `.+`, or set NATS_SERVER_BIN$/,
  );
});
