/** A share that the database has deleted leaves the validator's backups too, and no restore brings it back. */
// @module-tag slow
import { copyFileSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ReadWriteLock } from '../../../../actors/delivery/readWriteLock.ts';
import { BackupEraser, handlers, runMaintenance } from '../../../../actors/delivery/service.ts';
import { saveBackup } from '../../../../actors/delivery/storage/backups.ts';
import type { NodeActorWorld } from '../../../../actors/world.ts';
import { DeliveryClient, type Share } from '../../../../client/delivery/index.ts';
import { createBusTransport } from '../../../../client/delivery/transport.ts';
import { utf8 } from '../../../../protocol/bytes.ts';
import { openCurve } from '../../../../protocol/delivery/curve.ts';
import type { GivenRequest, VerbReply } from '../../../../protocol/verbs.ts';
import { removeUnfinishedBackups } from '../../../../storage/sqlite/backups.ts';
import { createDiskValidator } from '../../../support/delivery/deliveryDisk.ts';
import { secretKeyOf } from '../../../support/delivery/memoryValidator.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { until } from '../../../support/until.ts';

const names = ['alice', 'bob', 'carol'];

const start = async () => {
  const { approve, clock, dealer, desk, dir, system, tables, world } = createDiskValidator(temporaryDirectory());
  onTestFinished(() => tables.close());
  let server = await desk();
  const ask = async <V extends keyof typeof handlers>(verb: V, request: GivenRequest<V>) =>
    (await handlers[verb](server, request as never)) as VerbReply<V>;
  const transport = createBusTransport({ ask: (_, verb, request) => ask(verb as never, request as never) }, 'v');
  const trust = { cluster: 'lab', validators: [world.identity.peerId], systemKey: system.publicKey };
  const holder = (clientId: string) =>
    new DeliveryClient({ key: { ...trust, clientId, secret: secretKeyOf(clientId) }, transport, retries: 0 });
  for (const name of names) await approve(name, openCurve().publicKey(secretKeyOf(name)));
  const shares = new Map<string, Share>();
  const warnings: unknown[] = [];
  const eraserWorld = {
    ...world,
    clock: { ...clock, after: (_ms: number, run: () => void) => clock.after(0, run) },
    log: { ...world.log, warn: (_event: string, fields: unknown) => warnings.push(fields) },
    openTables: () => tables,
  };
  const eraser = new BackupEraser(eraserWorld as unknown as NodeActorWorld, new ReadWriteLock());
  const folder = join(dir, 'backups');
  const isInBackups = (bytes: Uint8Array): boolean =>
    readdirSync(folder).some((name) => readFileSync(join(folder, name)).includes(Buffer.from(bytes)));
  return {
    ask,
    folder,
    isInBackups,
    warnings,
    share: async () => (await dealer(ask).share(utf8('secret'), 2, names)).backupId,
    reshare: (id: string) => dealer(ask).reshare(id, 2, names),
    collect: (id: string, name: string) => holder(name).receive(id, (share) => void shares.set(name, share)),
    contribute: (name: string) => holder(name).contribute(shares.get(name)!, () => true),
    save: async (suffix = '') => (await saveBackup(world, tables, suffix))!,
    stored: (id: string, name: string) => {
      const { encryptedShare, shareUnderDiskKey } = server.records.findDeliveryForClient(name, id)!;
      return (shareUnderDiskKey ?? encryptedShare)!;
    },
    contribution: () => tables.row('SELECT sealed FROM part')![0] as Uint8Array,
    statuses: (id: string) => names.map((name) => server.records.findDeliveryForClient(name, id)?.status),
    erase: async (...secrets: Uint8Array[]) => {
      expect(secrets.every(isInBackups)).toBe(true);
      eraser.schedule();
      await until('the erasure', () => !secrets.some(isInBackups) || undefined);
    },
    restore: async (backup: string) => {
      await ask('delivery.restore', { backup });
      server = await desk();
      await runMaintenance(server);
    },
  };
};

test('each confirmed share leaves every backup, and a restore still delivers the others', async () => {
  const { ask, collect, erase, isInBackups, restore, save, share, statuses, stored } = await start();
  const id = await share();
  const [alice, bob, carol] = names.map((name) => stored(id, name));
  const daily = await save();
  await save('-lost-elsewhere');
  await collect(id, 'alice');
  await erase(alice!);
  await collect(id, 'bob');
  await erase(bob!);
  expect(isInBackups(carol!)).toBe(true);
  await restore(daily);
  expect(statuses(id)).toEqual(['CONFIRMED', 'CONFIRMED', 'PENDING']);
  expect(await ask('delivery.repair', { check: true })).toEqual({ found: [] });
  await collect(id, 'carol');
  await erase(carol!);
});

test('restoring a copy from elsewhere does not make a confirmed share pending', async () => {
  const { collect, restore, save, share, statuses } = await start();
  const id = await share();
  const backup = await save();
  await collect(id, 'bob');
  await restore(backup);
  expect(statuses(id)).toEqual(['PENDING', 'CONFIRMED', 'PENDING']);
});

test('a share that the database has merely lost stays in the backups', async () => {
  const { collect, erase, isInBackups, restore, save, share, stored } = await start();
  const first = await share();
  const older = await save();
  const lost = stored(await share(), 'alice');
  const confirmed = stored(first, 'alice');
  await restore(older);
  await collect(first, 'alice');
  await erase(confirmed);
  expect(isInBackups(lost)).toBe(true);
});

test('a finished resharing erases its contributions and the uncollected old shares', async () => {
  const { ask, collect, contribute, contribution, erase, reshare, save, share, stored } = await start();
  const id = await share();
  for (const name of ['alice', 'bob']) await collect(id, name);
  await reshare(id);
  await contribute('alice');
  const secrets = [stored(id, 'carol'), contribution()];
  await save();
  await contribute('bob');
  const next = (await ask('delivery.reshare', { backup_id: id })).next_backup_id!;
  secrets.push(...names.map((name) => stored(next, name).subarray(0, 64)));
  await save();
  for (const name of names) await collect(next, name);
  await erase(...secrets);
});

test('a cancelled resharing stays cancelled after a restore', async () => {
  const { ask, collect, contribute, erase, reshare, restore, save, share, statuses, stored } = await start();
  const id = await share();
  for (const name of ['alice', 'bob']) await collect(id, name);
  await reshare(id);
  for (const name of ['alice', 'bob']) await contribute(name);
  const next = (await ask('delivery.reshare', { backup_id: id })).next_backup_id!;
  const uncollected = stored(next, 'carol').subarray(0, 64);
  const backup = await save();
  for (const name of ['alice', 'bob']) await collect(next, name);
  await ask('delivery.reshare', { backup_id: id, cancel: true });
  await erase(uncollected);
  await restore(backup);
  expect(statuses(id)).toEqual(['CONFIRMED', 'CONFIRMED', 'PENDING']);
  await expect(collect(next, 'carol')).rejects.toThrow('was cancelled');
});

test('a damaged backup is reported, and does not protect the others', async () => {
  const { collect, erase, folder, save, share, stored, warnings } = await start();
  const id = await share();
  const alice = stored(id, 'alice');
  await save();
  writeFileSync(join(folder, 'delivery-20000101T000000Z.sqlite'), 'damaged');
  await collect(id, 'alice');
  await erase(alice);
  expect(JSON.stringify(warnings)).toContain('delivery-20000101T000000Z.sqlite');
});

test('the unfinished copies of a killed process are deleted', async () => {
  const { folder, save, share } = await start();
  await share();
  const backup = await save();
  for (const name of [`${backup}.new`, 'opened.new', 'opened.new-wal'])
    copyFileSync(join(folder, backup), join(folder, name));
  removeUnfinishedBackups(folder);
  expect(readdirSync(folder)).toEqual([backup]);
});
