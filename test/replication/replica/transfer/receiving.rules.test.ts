/** Whose messages a replica accepts, and how the default strategy decides a conflict. */
import { expect, test } from 'vitest';
import { encodeCbor } from '../../../../bus/codec.ts';
import type { ActorWorld } from '../../../../index.ts';
import { signBody, toWire } from '../../../../replication/messages/change.ts';
import { resolveAllConflicts } from '../../../../replication/replica/conflicts.ts';
import { createReplicaContext } from '../../../../replication/replica/context.ts';
import { replicaMigrations } from '../../../../replication/replica/records.ts';
import { Replica } from '../../../../replication/replica/replica.ts';
import {
  joinShare,
  replicaEntryKey,
  verifyAndDecodeMessage,
} from '../../../../replication/replica/transfer/receiving.ts';
import { admin, adminId, stranger } from '../../../support/cluster/membership.ts';
import { memoryTables } from '../../../support/memoryTables.ts';
import { changeOf, fileOf } from '../../../support/replication/changes.ts';
import { MemoryServer } from '../../../support/replication/memoryServer.ts';
import { testWorld } from '../../../support/runtime/runtime.ts';
import { verdictOf } from '../../../support/verdict.ts';

const setUp = (aheadMs = 0) => {
  const world = testWorld().world as unknown as ActorWorld;
  const coordinator = new MemoryServer({ now: () => world.clock.now() - aheadMs, fraction: () => 1 }).link(() => true);
  const replica = new Replica('eu', memoryTables(replicaMigrations), world.clock, false);
  return {
    world,
    coordinator,
    replica,
    context: createReplicaContext({ replica, coordinator, strategy: 'lww', share: 'files' }),
  };
};

const valid = { share: 'files', sender: 'us', signedAs: 'us', signer: admin };

test.each([
  ["has its sender's signature", true, valid],
  ['was signed with another key', false, { ...valid, signer: stranger }],
  ['was signed for another sync group', false, { ...valid, share: 'other' }],
  ['was signed under another name', false, { ...valid, signedAs: 'asia' }],
  ['comes from a replica without a key', false, { ...valid, sender: 'asia', signedAs: 'asia' }],
])('a message that %s is accepted: %s', async (_, isAccepted, { share, sender, signedAs, signer }) => {
  const { world, context, coordinator, replica } = setUp();
  await coordinator.setEntry(replicaEntryKey('us'), adminId);
  const data = signBody(share, signedAs, encodeCbor([]), signer.sign);
  const opened = await verifyAndDecodeMessage(world, context, { region: sender, data, sequence: 1, storedMs: 0 });
  expect(opened !== undefined).toBe(isAccepted);
  expect(replica.records.rejections.list(-1)).toMatchObject(isAccepted ? [] : [{ code: 'SIGNATURE_INVALID' }]);
});

test.each([
  [replicaEntryKey('eu'), 'REGION_TAKEN', adminId],
  ['strategy', 'STRATEGY_DIFFERS', 'fork'],
])('joining a sync group that has another value for %s: %s', async (entry, verdict, value) => {
  const { world, context, coordinator } = setUp();
  await coordinator.setEntry(entry, value);
  expect(await verdictOf(() => joinShare(world, context))).toBe(verdict);
});

test.each([
  [3_600_000, 'accepted'],
  [3_600_001, 'CLOCK_AHEAD'],
])('joining with a clock that is %i ms ahead: %s', async (aheadMs, verdict) => {
  const { world, context } = setUp(aheadMs);
  expect(await verdictOf(() => joinShare(world, context))).toBe(verdict);
});

test.each([
  ['the later edit wins, and the earlier one is copied', 'old', 'new', 'new', true],
  ['an edit wins over a later deletion', 'old', undefined, 'old', false],
  ['an edit wins over a later truncation', 'o', '', 'o', false],
  ['an empty file wins over a later deletion', '', undefined, '', false],
  ['an empty loser is not copied', '', 'new', 'new', false],
])('%s', async (_, earlier, later, winner, isCopied) => {
  const { world, context, replica } = setUp();
  const changes = [changeOf('us', 1, fileOf(earlier)), changeOf('asia', 2, fileOf(later))];
  await replica.receive(
    changes.map((change) => ({ region: change.region, changes: [toWire(change)], storedMs: 0 })),
    { stream: 's', sequence: 2 },
  );
  await resolveAllConflicts(world, context);
  expect(replica.records.file('a.txt')?.versions[0].file.hash).toBe(fileOf(winner).hash);
  expect(changes.map((change) => replica.hasConflictCopy(change))).toEqual([isCopied, false]);
});
