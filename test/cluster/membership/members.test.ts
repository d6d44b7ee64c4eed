/** A membership change stays in the cluster directory unless the nodes reject it. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { OperatorConnection } from '../../../cluster/connect.ts';
import { readClusterFiles, readClusterMembership } from '../../../cluster/files/clusterFiles.ts';
import { readAdministrator, signNextMembership } from '../../../cluster/files/nextMembership.ts';
import { replaceMembership } from '../../../cluster/membership/members.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { sharedCluster } from '../../support/cluster/clusterFiles.ts';
import { commandContext } from '../../support/commandContext.ts';
import { treeOf } from '../../support/trees.ts';

const dir = sharedCluster({ validators: 1, devices: 0 });

/** Signs a change that also adds a file, and pushes it to nodes that reply with `ask`. */
const replace = (ask: () => Promise<unknown>) => {
  const { context } = commandContext({ globals: { dir } });
  const files = readClusterFiles(dir);
  const connection = { bus: { ask } } as unknown as OperatorConnection;
  const membership = { files, present: readClusterMembership(files), connection, time: undefined };
  const admin = readAdministrator(join(dir, 'keys/admin.nk'));
  const next = signNextMembership({ ...membership, admin, nowMs: context.clock.now() }, {});
  const added = { file: join(dir, 'nodes/device-1/nats.nk'), content: 'key', mode: 0o600 };
  return replaceMembership(context, membership, { ...next, drafts: [...next.drafts, added] });
};

test("a rejected change is undone, and fails with the nodes' error code", async () => {
  const before = treeOf(dir);
  const rejection = new IsochronError('MEMBERSHIP_STALE', 409, 'stale');
  await expect(replace(() => Promise.reject(rejection))).rejects.toMatchObject({ code: 'MEMBERSHIP_STALE' });
  expect(treeOf(dir)).toEqual(before);
});

test('a change is kept for nodes that are down', async () => {
  await replace(() => Promise.reject(new IsochronError('NO_RESPONDERS', 503, 'down')));
  expect(readClusterMembership(readClusterFiles(dir)).snapshot.seq).toBe(2);
});
