/** The client registry and audit log on one validator's disk, as administrators, holders and validators leave. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { listEvents, trimEvents } from '../../../actors/delivery/auditLog.ts';
import { listHolders, registerClient, removeClient } from '../../../actors/delivery/clients.ts';
import { handlers } from '../../../actors/delivery/service.ts';
import { restoreDeliveries } from '../../../actors/delivery/storage/backups.ts';
import { readDeliveryEvents } from '../../../cluster/delivery/events.ts';
import { fromBase64, toBase64, toHex } from '../../../protocol/bytes.ts';
import { createKeyAgreement } from '../../../protocol/crypto.ts';
import { openCurve } from '../../../protocol/delivery/curve.ts';
import { approvalSigningInput } from '../../../protocol/delivery/seal.ts';
import { generateNkey } from '../../../protocol/identity/identity.ts';
import type { AdminProof } from '../../../protocol/membership/types.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { createDiskValidator } from '../../support/delivery/deliveryDisk.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const random = createRandom();
const newKey = () => openCurve().publicKey(random.bytes(32));

/** A validator whose administrator can be changed. */
const site = () => {
  const one = createDiskValidator(temporaryDirectory());
  const { facts } = one.world;
  const newAdmin = () => generateNkey((length) => random.bytes(length));
  let [admin, generation] = [newAdmin(), 0];
  const adminProof = () => ({ peerId: admin.publicKey, clusterId: 'lab', validToNs: 10n ** 20n, generation });
  Object.assign(one.world, {
    facts: { get: () => ({ ...(facts.get as () => object)(), offsetMs: 0, adminProof: adminProof() }) },
  });
  const known = [adminProof()];
  const handOver = () => {
    [admin, generation] = [newAdmin(), generation + 1];
    known.push(adminProof());
  };
  /** Registers a signed key, like `isochron delivery register` on the machine that has keys/admin.nk. */
  const sign = async (name: string, key: Uint8Array, replace = false) => {
    const desk = await one.desk();
    const { client } = await handlers['delivery.list'](desk, { client_id: name });
    const signed = approvalSigningInput(
      'lab',
      name,
      key,
      fromBase64(client?.public_key ?? ''),
      fromBase64(client!.challenge),
    );
    const approval = { signature: toBase64(nkeySigner(admin.seed).sign(signed)) };
    return registerClient(desk, { client_id: name, public_key: toBase64(key), approval, replace, by: 'ada' });
  };
  const share = (secret: string) => one.share(secret, ['alice', 'bob'], 2, { known: known as AdminProof[] });
  return { ...one, handOver, share, sign };
};

test('after a handover, keys signed by the former administrator get no new shares', async () => {
  const { desk, handOver, share, sign, tables } = site();
  const keys = { alice: newKey(), bob: newKey() };
  for (const [name, key] of Object.entries(keys)) await sign(name, key);
  await share('before');
  handOver();
  await expect(share('next')).rejects.toMatchObject({ code: 'APPROVAL_NEEDED', details: { clients: ['alice'] } });
  expect(listHolders(await desk(), {}).holders).toMatchObject([
    { state: 'registered', is_former: true },
    { is_former: true },
  ]);
  for (const [name, key] of Object.entries(keys)) await sign(name, key);
  expect(listHolders(await desk(), {}).holders).toMatchObject([{ state: 'approved' }, { state: 'approved' }]);
  await share('next');
  tables.close();
});

test('a key cannot be registered under two names', async () => {
  const { desk, sign, tables } = site();
  const key = newKey();
  await sign('bob', key);
  await expect(sign('carol', key)).rejects.toThrow('bob already uses this key');
  await removeClient(await desk(), { client_id: 'bob' });
  await sign('carol', key);
  tables.close();
});

test('a primary that has just been removed leaves the disk key readable', async () => {
  const { desk, kexSecret, secretOf, shareAsBefore, sign, tables } = site();
  for (const name of ['alice', 'bob']) await sign(name, newKey());
  const id = await shareAsBefore('secret');
  const { keys } = await desk();
  await keys.shareDiskKey([{ kexKey: createKeyAgreement(kexSecret).publicKey }]);
  await keys.shareDiskKey([]);
  expect(await secretOf(id)).toBe('secret');
  tables.close();
});

test('the disk key is rotated when a validator leaves, and older backups can still be restored', async () => {
  const { daily, desk, kexSecret, secretOf, shareAsBefore, sign, tables } = site();
  for (const name of ['alice', 'bob']) await sign(name, newKey());
  const id = await shareAsBefore('secret');
  const [own, other] = [kexSecret, random.bytes(32)].map((secret) => ({
    kexKey: createKeyAgreement(secret).publicKey,
  }));
  await (await desk()).keys.shareDiskKey([own!, other!]);
  const backup = await daily();
  const { keys, records } = await desk();
  const [before] = records.list({ backupId: id }, 1);
  await keys.shareDiskKey([own!]);
  const [after] = records.list({ backupId: id }, 1);
  expect(after!.shareUnderDiskKey).not.toEqual(before!.shareUnderDiskKey);
  expect(() => keys.decrypt(after!.shareUnderDiskKey!, after!.deliveryId)).not.toThrow();
  // The previous key is retained, encrypted with the new one, until nothing uses it any more.
  expect(tables.row("SELECT 1 FROM meta WHERE name = 'former_disk_key'")).toBeDefined();
  expect(await secretOf(id)).toBe('secret');
  await keys.finishDiskKeyRotation();
  expect(tables.row("SELECT 1 FROM meta WHERE name = 'former_disk_key'")).toBeUndefined();
  expect(() => keys.decrypt(before!.shareUnderDiskKey!, before!.deliveryId)).toThrow();
  expect(await secretOf(id)).toBe('secret');
  await restoreDeliveries(await desk(), { backup });
  expect(await secretOf(id)).toBe('secret');
  tables.close();
});

test('the audit log survives a restore, and its oldest events are trimmed at the limit', async () => {
  const { clock, daily, desk, file, share, sign, tables } = site();
  for (const name of ['alice', 'bob']) await sign(name, newKey());
  const id = await share('secret');
  await handlers['delivery.name'](await desk(), { backup_id: id, name: 'key of the safe', by: 'ada' });
  const backup = await daily();
  const { held } = await sign('alice', newKey(), true);
  expect(held).toBeUndefined();
  await removeClient(await desk(), { client_id: 'bob', by: 'ada' });
  await restoreDeliveries(await desk(), { backup, by: 'ada' });
  const did = () => listEvents(tables, {}).events.map((one) => [one.did, one.client_id || one.more].join(' '));
  expect(did()).toEqual([
    'registered alice',
    'registered bob',
    'shared any 2 of alice, bob',
    'named key of the safe',
    'key replaced alice',
    'failed bob',
    'removed bob',
    `restored ${backup}`,
  ]);
  // The log can also be read from the file, whether or not the validator is running.
  expect(readDeliveryEvents(file, { limit: 3 }, clock)).toEqual(listEvents(tables, {}).events);
  expect(() => readDeliveryEvents('package.json', {}, clock)).toThrow(
    "package.json: expected a validator's delivery.sqlite",
  );
  const [first] = listEvents(tables, { limit: 1 }).events;
  expect(listEvents(tables, { after: first }).events).toHaveLength(7);
  expect(listEvents(tables, { client_id: 'bob' }).events).toHaveLength(3);
  await trimEvents(await desk(), { holders: 0, operators: 2 });
  expect(did()).toEqual(['removed bob', `restored ${backup}`]);
  tables.close();
});

test('a validator with a new kex.key decrypts its data with the old one and re-encrypts it', async () => {
  const before = createDiskValidator(temporaryDirectory());
  for (const name of ['alice', 'bob']) await before.keep(name);
  const id = await before.shareAsBefore('secret');
  const { shareUnderDiskKey } = (await before.desk()).records.list({ backupId: id }, 1)[0]!;
  before.tables.close();
  const after = createDiskValidator(before.dir, undefined, before.store);
  await expect(after.desk()).rejects.toMatchObject({ code: 'KEY_MISMATCH' });
  mkdirSync(join(before.dir, 'backups'), { recursive: true });
  writeFileSync(join(before.dir, 'backups', 'former-20260101T000000Z.key'), toHex(before.kexSecret));
  expect(await after.secretOf(id)).toBe('secret');
  expect((await after.desk()).records.list({ backupId: id }, 1)[0]!.shareUnderDiskKey).not.toEqual(shareUnderDiskKey);
  await after.daily();
  expect(after.world.backups!.names().filter((name) => name.endsWith('.key'))).toEqual([]);
  expect(await after.secretOf(id)).toBe('secret');
  after.tables.close();
});
