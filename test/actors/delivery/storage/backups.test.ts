/** The delivery database on one validator's disk: backups, data loss, and shares that stay pending for years. */
import { copyFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { putSealMetadata } from '../../../../actors/delivery/deposits.ts';
import { ReadWriteLock } from '../../../../actors/delivery/readWriteLock.ts';
import { transitionDelivery } from '../../../../actors/delivery/serverContext.ts';
import { handlers, runMaintenance } from '../../../../actors/delivery/service.ts';
import { restoreDeliveries } from '../../../../actors/delivery/storage/backups.ts';
import { DeliveryRecords } from '../../../../actors/delivery/storage/records.ts';
import { deliverySchema } from '../../../../actors/delivery/storage/schema.ts';
import type { DealerOptions } from '../../../../client/delivery/index.ts';
import { toHex, utf8 } from '../../../../protocol/bytes.ts';
import { openCurve } from '../../../../protocol/delivery/curve.ts';
import { sealForHolder } from '../../../../protocol/delivery/dealing.ts';
import { openShare } from '../../../../protocol/delivery/seal.ts';
import { readShare } from '../../../../protocol/delivery/share.ts';
import { createRandom } from '../../../../runtime/world/random.ts';
import { openTables } from '../../../../storage/sqlite/tables.ts';
import { createDiskValidator } from '../../../support/delivery/deliveryDisk.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const dayMs = 86_400_000;
const random = createRandom();

const validatorWithHolders = async () => {
  const one = createDiskValidator(temporaryDirectory());
  for (const holder of ['alice', 'bob']) await one.keep(holder);
  return one;
};

test('a restore keeps the current holder keys, and can be undone', async () => {
  const { approve, clock, daily, dealer, desk, dir, secretOf, secrets, system, tables } = await validatorWithHolders();
  const ask: DealerOptions['ask'] = async (verb, message) => handlers[verb](await desk(), message as never) as never;
  const administrator = dealer(ask);
  const register = async (clientId: string): Promise<void> => {
    secrets.set(clientId, [random.bytes(32)]);
    await approve(clientId, openCurve().publicKey(secrets.get(clientId)![0]!));
  };
  for (const holder of ['alice', 'bob']) await register(holder);
  const share = async (text: string) => (await administrator.share(utf8(text), 2, ['alice', 'bob'])).backupId;
  const old = await share('old');
  const { records } = await desk();
  const backup = await daily();
  const formerSecret = secrets.get('alice')![0]!;
  await register('alice');
  // A workstation of release 0.10 has sealed the share again for the new key.
  const sealed = records.findDeliveryForClient('alice', old)!;
  const plainShare = readShare(
    openShare(openCurve(), formerSecret, sealed.encryptedShare!, { ...sealed, timestamp: sealed.sealedAt! }),
  );
  const options = { systemKey: system.publicKey, now: 1, random: (length: number) => random.bytes(length) };
  const resealed = sealForHolder(plainShare, records.findClient('alice')!, sealed.deliveryId, options);
  const server = await desk();
  await tables.write(() => {
    records.replaceSealedShare(sealed, resealed.encryptedShare, resealed.sealedAt);
    putSealMetadata(server, resealed);
  });
  const key = records.findClient('alice');
  const since = await share('since');
  // A crash during the restore leaves either the old file or this complete new one.
  const placed = join(dir, 'placed.sqlite');
  const replace = tables.restore.bind(tables);
  tables.restore = async (copy) => {
    await writeFile(placed, copy());
    await replace(copy);
  };
  const { saved } = await restoreDeliveries(await desk(), { backup });
  const whole = openTables(placed, { clock, schema: deliverySchema });
  expect(new DeliveryRecords(whole).findClient('alice')).toEqual(key);
  whole.close();
  // `secrets` contains only the current keys.
  expect(await secretOf(old)).toBe('old');
  expect([records.hasBackup(since), records.findClient('alice')]).toEqual([false, key]);
  await restoreDeliveries(await desk(), { backup: saved! });
  expect(await secretOf(since)).toBe('since');
  tables.close();
});

test("another validator's backup is rejected without changes, unless its key is provided", async () => {
  const other = await validatorWithHolders();
  const theirs = await other.share('theirs');
  const backup = await other.daily();
  const own = await validatorWithHolders();
  const ours = await own.share('ours');
  mkdirSync(join(own.dir, 'backups'));
  copyFileSync(join(other.dir, 'backups', backup), join(own.dir, 'backups', backup));
  await expect(restoreDeliveries(await own.desk(), { backup })).rejects.toMatchObject({ code: 'KEY_MISMATCH' });
  expect([await own.secretOf(ours), own.world.backups!.names()]).toEqual(['ours', [backup]]);
  writeFileSync(join(own.dir, 'backups', 'kex.key'), `${toHex(other.kexSecret)}\n`);
  await restoreDeliveries(await own.desk(), { backup });
  expect(await own.secretOf(theirs, other.secrets)).toBe('theirs');
  for (const { tables } of [other, own]) tables.close();
});

test('a lost database is reported until a backup is restored or the loss is accepted', async () => {
  const first = await validatorWithHolders();
  const id = await first.share('secret');
  const backup = await first.daily();
  const begin = () => {
    rmSync(first.file);
    return createDiskValidator(first.dir, first.kexSecret, first.store);
  };
  first.tables.close();
  const next = begin();
  for (let attempt = 0; attempt < 2; attempt++)
    await expect(next.desk().then(({ keys }) => keys.assertNoDataLoss())).rejects.toThrow('isochron delivery restore');
  await expect(runMaintenance(await next.desk())).rejects.toMatchObject({ code: 'STORE_UNREADABLE' });
  await restoreDeliveries(await next.desk(), { backup });
  await runMaintenance(await next.desk());
  expect(await next.secretOf(id, first.secrets)).toBe('secret');
  next.tables.close();
  const last = begin();
  await restoreDeliveries(await last.desk(), { backup: 'none' });
  await runMaintenance(await last.desk());
  expect((await last.desk()).records.counts()).toMatchObject({ PENDING: 0 });
  last.tables.close();
});

test('deliveries from older versions continue, and those versions can still open the database', async () => {
  const { clock, desk, file, keep, shareAsBefore, tables, world } = await validatorWithHolders();
  const id = await shareAsBefore('secret');
  const before = await desk();
  const sent = before.records.findDeliveryForClient('alice', id)!;
  const proof = new Uint8Array(32).fill(7);
  const delivered = await tables.write(() =>
    transitionDelivery(before, sent, { type: 'share.requested' }, { encryptedShare: proof, sealedAt: 1, proof }),
  );
  await tables.write(() => transitionDelivery(before, delivered, { type: 'share.proven' }));
  // Reduce the file to the tables of the first schema.
  const added = ['dealing', 'reshare', 'part', 'retired', 'proof', 'signed_key', 'name', 'event'];
  const later = ['sealing', 'manifest', 'arriving', 'evidence', 'circle', 'mark'];
  await tables.write(() => [...added, ...later].map((name) => tables.change(`DROP TABLE ${name}`)));
  expect(tables.rows('PRAGMA user_version')).toEqual([[1]]);
  const now = await desk();
  expect(await handlers['delivery.verify'](now, {})).toEqual({ asked: 1, waiting: 1 });
  expect(await handlers['delivery.holders'](now, {})).toMatchObject({ holders: [{ held: 1 }, { waiting: 1 }] });
  for (const holder of ['alice', 'bob']) await keep(holder, true);
  const reshare = handlers['delivery.reshare'](now, { backup_id: id, threshold: 2, to: ['alice', 'bob'] });
  await expect(reshare).rejects.toThrow('was made by an earlier version');
  clock.aheadMs = 15 * dayMs;
  await runMaintenance(now);
  const overdue = world.metrics.families().find(({ name }) => name === 'delivery_proofs_overdue');
  expect(overdue).toMatchObject({ series: [{ value: 1 }] });
  tables.close();
  const old = openTables(file, { clock, schema: deliverySchema });
  expect(old.rows('SELECT count(*) FROM delivery')).toEqual([[2]]);
  old.close();
});

test('a pending share and its holder are retained for years', async () => {
  const { clock, desk, secretOf, shareAsBefore, tables } = await validatorWithHolders();
  const id = await shareAsBefore('secret');
  for (const days of [31, 130, 900]) {
    clock.aheadMs = days * dayMs;
    await runMaintenance(await desk());
    const [delivery] = (await desk()).records.list({ backupId: id }, 1);
    expect(delivery).toMatchObject({ status: 'FAILED', lastError: 'nobody asked for it within 30 days' });
  }
  // An older version would have deleted the delivery at this point.
  await tables.write(() => tables.change('UPDATE delivery SET due_at = 1'));
  await runMaintenance(await desk());
  expect(await secretOf(id)).toBe('secret');
  tables.close();
});

test('a restore waits for running requests, and later requests wait for the restore', async () => {
  const turns = new ReadWriteLock();
  const order: string[] = [];
  const work = (name: string) => async () => {
    await Promise.resolve();
    order.push(name);
  };
  await Promise.all([
    turns.withReadLock(work('before')),
    turns.withWriteLock(work('restore')),
    turns.withReadLock(work('after')),
  ]);
  await expect(turns.withWriteLock(() => Promise.reject(new Error('refused')))).rejects.toThrow('refused');
  await turns.withReadLock(work('last'));
  expect(order).toEqual(['before', 'restore', 'after', 'last']);
});
