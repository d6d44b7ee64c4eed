/** Tests what `doctor`, `init` and the manual derive from the table of nats-server versions. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import {
  isAtLeast,
  listServerProblems,
  recommendedServerVersion,
  suggestedServerVersion,
} from '../../../bus/nats/versions.ts';
import { localServerChecks, serverVersionCheck, websocketChecks } from '../../../cli/doctor/serverVersion.ts';
import { withServerVersions } from '../../../scripts/reference/serverVersions.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

it.each([
  ['2.8.4', 1, 'fail', `${suggestedServerVersion} (recommended), or at least 2.9.0`],
  ['2.9.20', 2, 'ok', `for three, install ${suggestedServerVersion} (recommended), or at least 2.12.0`],
  ['2.9.20', 3, 'warn', 'a failover between servers can lose'],
  ['2.10.27', 3, 'warn', `install ${suggestedServerVersion} (recommended), or at least 2.12.0`],
  ['2.12.0', 3, 'ok', 'any number of servers'],
])('nats-server %s in a cluster of %i servers is reported as %s: %s', (version, servers, status, detail) => {
  expect(serverVersionCheck('nats-server', version, servers)).toMatchObject({
    status,
    detail: expect.stringContaining(detail),
  });
});

it.each([
  ['2.10.29', ['CVE-2026-27889', '/mqtt']],
  ['2.11.14', ['/mqtt']],
  ['2.12.4', ['CVE-2026-27889', '/mqtt']],
  ['2.12.5', ['/mqtt']],
  ['2.12.12', []],
  ['2.14.2', ['/mqtt']],
  ['2.14.3', []],
])('a public WebSocket port of nats-server %s has the risks %j', (version, risks) => {
  const [check] = websocketChecks(version, [{ host: 'v1.example.com', port: 5222 }]);
  expect(check?.detail.match(/CVE-[\d-]+|\/mqtt/g) ?? []).toEqual(risks);
  expect(websocketChecks(version, [{ host: '127.0.0.1', port: 5222 }])).toEqual([]);
});

it("this machine's server is judged by its version and by its use", async () => {
  const binary = join(temporaryDirectory(), 'nats-server');
  writeFileSync(binary, '#!/bin/sh\necho "nats-server: v2.10.27"\n', { mode: 0o755 });
  const websockets = [{ host: '192.0.2.1', port: 5222 }];
  expect(await localServerChecks({ NATS_SERVER_BIN: binary }, { serverCount: 2, websockets })).toMatchObject([
    { name: 'nats-server', status: 'ok' },
    { name: 'websocket', status: 'warn' },
  ]);
});

it.each([
  ['2.9.10', 'warn'],
  ['2.14.5', 'warn'],
  ['2.15.0', 'ok'],
])('nats-server %s in a cluster on several machines is reported as %s', (version, status) => {
  expect(serverVersionCheck('nats-server', version, 2, true).status).toBe(status);
});

it('every server before 2.15 is listed as unsafe in a power failure', () => {
  expect(listServerProblems('2.14.5', 'fsync')).toHaveLength(1);
  expect(listServerProblems('2.15.0', 'fsync')).toEqual([]);
});

it('the suggested download has every fix', () => {
  expect(isAtLeast(suggestedServerVersion, recommendedServerVersion)).toBe(true);
});

it('docs/install.md lists the current table', () => {
  const page = readFileSync(new URL('../../../docs/install.md', import.meta.url), 'utf8');
  expect(page).toContain('CVE-2026-27889');
  expect(withServerVersions(page)).toBe(page);
});
