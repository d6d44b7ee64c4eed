/**
 * An attacker with every validator's files and keys, and one share fewer than the threshold, cannot recover a secret.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { openServerContext } from '../../../../actors/delivery/serverContext.ts';
import { handlers, upgrade } from '../../../../actors/delivery/service.ts';
import { backUpIfDue } from '../../../../actors/delivery/storage/backups.ts';
import { deliveryCommands } from '../../../../actors/delivery/storage/commands.ts';
import { listExposedSecrets } from '../../../../actors/delivery/storage/upgrade.ts';
import { DeliveryClient } from '../../../../client/delivery/index.ts';
import { toHex, utf8 } from '../../../../protocol/bytes.ts';
import { openCurve } from '../../../../protocol/delivery/curve.ts';
import type { Share } from '../../../../protocol/delivery/limits.ts';
import { createRandom } from '../../../../runtime/world/random.ts';
import { type ChangeLog, ReplicatedTables } from '../../../../storage/replicatedTables/tables.ts';
import { createDiskValidator } from '../../../support/delivery/deliveryDisk.ts';
import { recoverableSecrets } from '../../../support/diskReader.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const random = createRandom();

/** A validator whose replicated log is stored in files next to it, as with JetStream. */
const start = async () => {
  const root = temporaryDirectory();
  const dir = join(root, 'validator-1');
  const stream = join(root, 'stream');
  for (const folder of [dir, stream]) mkdirSync(folder);
  const own = createDiskValidator(dir);
  writeFileSync(join(dir, 'kex.key'), toHex(own.kexSecret));
  const names = () => readdirSync(stream).sort();
  const log: ChangeLog = {
    readState: async () => (names().length === 0 ? {} : { newest: { at: names().length } }),
    read: async function* (after) {
      for (const [at, name] of names().entries())
        if (at + 1 > after) yield { at: at + 1, bytes: readFileSync(join(stream, name)) };
    },
    append: async (bytes) => {
      writeFileSync(join(stream, `${String(names().length).padStart(6, '0')}.entry`), bytes);
      return names().length;
    },
    writeSnapshot: async () => undefined,
  };
  const commands = deliveryCommands('lab', own.system.publicKey);
  const options = { assertWriter: () => undefined };
  const tables = new ReplicatedTables({ localTables: own.tables, log, version: 1, random, commands, ...options });
  const desk = await openServerContext(own.world, tables);
  const forget = async (): Promise<readonly string[]> => {
    for (const name of names()) rmSync(join(stream, name));
    return [];
  };
  return { ...own, desk, forget, root };
};

test("the validators' disks and keys reveal no secret with one share fewer than the threshold", {
  tags: 'slow',
}, async () => {
  const { approve, dealer, desk, forget, root, shareAsBefore, tables: localTables, world } = await start();
  const holders = new Map(['alice', 'bob', 'carol'].map((name) => [name, random.bytes(32)]));
  for (const [name, secret] of holders) await approve(name, openCurve().publicKey(secret));
  const to = [...holders.keys()];
  const ask = async (verb: keyof typeof handlers, message: object) => handlers[verb](desk, message as never) as never;
  const { backupId } = await dealer(ask).share(utf8('sealed by the administrator'), 2, to);
  // Up to 0.10, a validator could split a secret itself, and then stored an empty manifest.
  const earlier = await dealer(ask).share(utf8('sent by an earlier program'), 2, to);
  await localTables.write(() =>
    localTables.change("UPDATE manifest SET envelope = '' WHERE backup_id = ?", earlier.backupId),
  );
  const old = await shareAsBefore('kept by an earlier version', to);
  await backUpIfDue(desk);

  const held: Share[] = [];
  const transport = {
    request: (message: object) => ask('delivery.request', message),
    requestBatch: (message: object) => ask('delivery.batch', message),
    confirm: (message: object) => ask('delivery.confirm', message),
    status: (message: object) => ask('delivery.status', message),
    close: async () => undefined,
  };
  const key = { clientId: 'alice', cluster: 'lab', secret: holders.get('alice')!, validators: [] };
  for (const id of [backupId, earlier.backupId, old])
    await new DeliveryClient({ key, transport }).receive(id, (share) => held.push(share));

  const { keys } = await createDiskValidator(temporaryDirectory()).desk();
  // The secret stored by an older version proves that the search finds what is recoverable.
  expect(await recoverableSecrets(root, keys, held)).toEqual(['kept by an earlier version']);
  const { sealed, seen } = await upgrade(desk, forget);
  expect([sealed, new Set(seen)]).toEqual([2, new Set([earlier.backupId, old])]);
  expect(await recoverableSecrets(root, keys, held)).toEqual([]);
  expect(world.backups!.names()).toHaveLength(1);
  // The upgrade is invisible to the holders.
  const bob = new DeliveryClient({ key: { ...key, clientId: 'bob', secret: holders.get('bob')! }, transport });
  await bob.receive(old, (share) => held.push(share));
  expect(await recoverableSecrets(root, keys, held)).toEqual(['kept by an earlier version']);
});

test('a secret that a validator has seen is still reported after it was reshared', async () => {
  const { keep, shareAsBefore, tables } = createDiskValidator(temporaryDirectory());
  for (const name of ['alice', 'bob']) await keep(name);
  const old = await shareAsBefore('seen');
  expect(listExposedSecrets({ tables })).toEqual([old]);
  await tables.write(() => {
    for (const [at, id] of ['next', 'last', 'sealed', 'resealed'].entries())
      tables.change('INSERT INTO backup VALUES (?, 2, 2, ?)', id, at + 2);
    tables.change("INSERT INTO manifest VALUES ('sealed', '{}')");
    tables.change("INSERT INTO retired VALUES (?, 3, 'next'), ('sealed', 3, 'resealed')", old);
    tables.change("INSERT INTO reshare VALUES ('next', 'r', 2, 'alice bob', 'last')");
  });
  expect(listExposedSecrets({ tables })).toEqual(['next', 'last']);
  tables.close();
});
