/** Tests a cluster whose list of revoked keys has grown for years. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { directoryChecks } from '../../../cli/doctor/directory.ts';
import {
  clusterPaths,
  readClusterFiles,
  readClusterMembership,
  readNkey,
} from '../../../cluster/files/clusterFiles.ts';
import { prepareMembershipFiles } from '../../../cluster/files/membershipFiles.ts';
import { writeFilesAtomic } from '../../../cluster/files/write.ts';
import { createClock } from '../../../index.ts';
import { encodeNkeyPublic } from '../../../protocol/nkeys.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { createCli } from '../../support/cli.ts';
import { sharedCluster } from '../../support/cluster/clusterFiles.ts';
import { signFields } from '../../support/cluster/signing.ts';

const template = sharedCluster({ nats: { url: 'nats://127.0.0.1:1', websocketPort: 2 } });

test('doctor warns well before the revocation list is full, and a hand-over frees up space', async () => {
  const [cli, clock, random] = [createCli(), createClock(), createRandom()];
  const dir = join(cli.root, 'lab');
  cpSync(template, dir, { recursive: true });
  const snapshot = () => readClusterMembership(readClusterFiles(dir)).snapshot;
  const revoke = (count: number) => {
    const files = readClusterFiles(dir);
    const currentMembership = readClusterMembership(files);
    const revoked = [...(currentMembership.snapshot.revoked ?? [])];
    while (revoked.length < count) revoked.push(encodeNkeyPublic(random.bytes(32)));
    const admin = readNkey(clusterPaths(dir).key('admin'));
    const { envelope } = signFields({ files, currentMembership, admin, nowMs: clock.now() }, { revoked });
    writeFilesAtomic(dir, prepareMembershipFiles(dir, currentMembership.snapshot, envelope));
  };
  const warnings = async () =>
    (await directoryChecks(dir, undefined, clock)).filter(({ name }) => name === 'revoked keys');
  revoke(2_000);
  expect(await warnings()).toEqual([]);
  revoke(7_000);
  expect(await warnings()).toMatchObject([{ status: 'warn', detail: expect.stringContaining('membership hand-over') }]);
  const newest = snapshot().revoked!.at(-1)!;
  expect(await cli.call('membership', 'hand-over', '--dir', dir, '--yes')).toMatchObject({ code: 0 });
  expect(snapshot().revoked).toContain(newest);
  expect(await warnings()).toEqual([]);
});
