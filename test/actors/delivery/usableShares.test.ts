/** A confirmed share counts only while its holder can still be expected to have it. */
import { expect, onTestFinished, test } from 'vitest';
import { removeClient } from '../../../actors/delivery/clients.ts';
import { recordProof, requestProofs } from '../../../actors/delivery/proofs.ts';
import { proofOverdueMs } from '../../../actors/delivery/storage/records.ts';
import { countUsableShares } from '../../../actors/delivery/usableShares.ts';
import { openCurve } from '../../../protocol/delivery/curve.ts';
import { createDiskValidator } from '../../support/delivery/deliveryDisk.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

test('a removal, a new key and an overdue proof each cost a share, and a new proof restores it', {
  tags: 'slow',
}, async () => {
  const { approve, desk, keep, share, tables } = createDiskValidator(temporaryDirectory());
  onTestFinished(() => tables.close());
  const holders = ['alice', 'bob', 'carol', 'dave', 'erin'];
  for (const name of holders) await keep(name);
  const backupId = await share('secret', holders, 3);
  const server = await desk();
  expect(countUsableShares(server)).toEqual({ usable: 0, reshare_due: [] });
  await tables.write(() => tables.change("UPDATE delivery SET status = 'CONFIRMED', confirmed_at = 1"));
  await approve('carol', server.records.findClient('carol')!.publicKey);
  expect(countUsableShares(server)).toEqual({ usable: 5, reshare_due: [] });

  await approve('alice', openCurve().publicKey(new Uint8Array(32).fill(9)));
  await removeClient(server, { client_id: 'bob' });
  const lost = [
    { client_id: 'alice', reason: 'key_replaced' },
    { client_id: 'bob', reason: 'removed' },
  ];
  expect(countUsableShares(server, backupId)).toEqual({
    usable: 3,
    reshare_due: [{ backup_id: backupId, threshold: 3, total: 5, usable: 3, lost }],
  });

  await requestProofs(server, {});
  await tables.write(() => recordProof(server, server.records.findDeliveryForClient('alice', backupId)!));
  expect(countUsableShares(server).usable).toBe(4);
  expect(countUsableShares({ ...server, now: () => server.now() + proofOverdueMs }).usable).toBe(1);
  await tables.write(() => tables.change('INSERT INTO retired VALUES (?, 1, NULL)', backupId));
  expect(countUsableShares(server)).toEqual({ usable: 0, reshare_due: [] });
});
