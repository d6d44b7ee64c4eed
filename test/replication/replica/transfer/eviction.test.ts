/** A nearly full server loses its oldest versions, and replicas that read its history do not relive old conflicts. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { utf8 } from '../../../../protocol/bytes.ts';
import { hashOf } from '../../../../replication/messages/content.ts';
import { ReplicationError } from '../../../../replication/messages/errors.ts';
import type { FolderContext } from '../../../../replication/replica/context.ts';
import { scanAll } from '../../../../replication/replica/scanning.ts';
import { buildReplicaStatus } from '../../../../replication/replica/status.ts';
import { evictIfNearlyFull, withServerSpace } from '../../../../replication/replica/transfer/eviction.ts';
import { listOldVersions } from '../../../../replication/replica/versionQueries.ts';
import { clock, createPair, exchange, resolvingPair } from '../../../support/replication/members.ts';
import { treeOf } from '../../../support/trees.ts';

it('the oldest version goes first, current content stays, and every replica reports the loss', async () => {
  const { here, there, eu, us } = createPair();
  for (const size of [5_000, 5_001, 5_002, 5_000]) {
    writeFileSync(join(here, 'report'), 'a'.repeat(size));
    await exchange(eu);
  }
  vi.spyOn(eu.site.coordinator, 'isNearlyFull').mockResolvedValue(true);
  await evictIfNearlyFull(eu.world, eu.site, new AbortController().signal);
  const versions = await listOldVersions(eu.site as FolderContext, clock, 'report');
  expect(versions.map(({ content }) => content)).toEqual(['server', 'notFound', 'here']);
  await exchange(eu, us);
  expect(treeOf(there)).toEqual(treeOf(here));
  expect(buildReplicaStatus({ replica: us.site.replica, share: 'files' }, clock.now()).evictedUntilMs).toBe(
    versions[1]?.untilMs,
  );
  expect(buildReplicaStatus(us.site, clock.now() + 31 * 86_400_000).evictedUntilMs).toBeUndefined();
});

it('content that a queued change needs again is not evicted with its old version', async () => {
  const { here, eu } = createPair();
  const { signal } = new AbortController();
  const contents = ['a', 'b', 'c'].map((letter) => utf8(letter.repeat(5_000)));
  for (const content of contents) {
    writeFileSync(join(here, 'report'), content);
    await exchange(eu);
  }
  writeFileSync(join(here, 'copy'), contents[0]!);
  await scanAll(eu.world, eu.site as FolderContext, signal);
  const refusal = new ReplicationError('STORE_FULL', 'the server is full', { isAtLimit: true });
  const write = vi.fn().mockRejectedValueOnce(refusal).mockResolvedValue(undefined);
  await withServerSpace(eu.world, eu.site, signal, write, async () => 1_000);
  const storedHashes = await eu.site.coordinator.listBlobs();
  expect(contents.map((content) => storedHashes.includes(hashOf(content)))).toEqual([true, false, true]);
});

it('a computer that joins with a copy of the current file has no conflict with its old versions', async () => {
  const { here, there, eu, us, turn } = resolvingPair();
  for (const text of ['old', 'current']) {
    writeFileSync(join(here, 'report'), text);
    await exchange(eu);
  }
  writeFileSync(join(there, 'report'), 'current');
  us.site.link.readCount = 1;
  for (const member of [us, us, us, eu]) await turn(member);
  expect([treeOf(here), treeOf(there)]).toEqual([{ report: 'current' }, { report: 'current' }]);
});
