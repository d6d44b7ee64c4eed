/**
 * The replicated log of the deliveries carries commands. An unauthorised entry changes nothing on the other validators.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { decode, encode } from 'cbor-x';
import { expect, test } from 'vitest';
import { deliveryCommands } from '../../../../actors/delivery/storage/commands.ts';
import { createMissingTables, DeliveryRecords } from '../../../../actors/delivery/storage/records.ts';
import { deliverySchema } from '../../../../actors/delivery/storage/schema.ts';
import { createClock } from '../../../../index.ts';
import { toBase64 } from '../../../../protocol/bytes.ts';
import { approvalSigningInput } from '../../../../protocol/delivery/seal.ts';
import { nkeySigner } from '../../../../protocol/nkeys.ts';
import { createRandom } from '../../../../runtime/world/random.ts';
import { type ChangeLog, ReplicatedTables } from '../../../../storage/replicatedTables/tables.ts';
import { openTables } from '../../../../storage/sqlite/tables.ts';
import { createDiskValidator } from '../../../support/delivery/deliveryDisk.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const random = createRandom();
const key = (byte: number) => new Uint8Array(33).fill(byte);

/** An in-memory log, and validators that follow it. */
const site = () => {
  const { admin, proof, system } = createDiskValidator(temporaryDirectory());
  const entries: Uint8Array[] = [];
  const refused: string[] = [];
  const log: ChangeLog = {
    readState: async () => ({ newest: { at: entries.length } }),
    read: async function* (after) {
      for (const [at, bytes] of entries.entries()) if (at + 1 > after) yield { at: at + 1, bytes };
    },
    append: async (bytes) => entries.push(bytes),
    writeSnapshot: async () => undefined,
  };
  const validator = () => {
    const own = openTables(join(temporaryDirectory(), 'delivery.sqlite'), {
      clock: createClock(),
      schema: deliverySchema,
    });
    const commands = deliveryCommands('lab', system.publicKey);
    const options = { assertWriter: () => undefined };
    const onRefused = (reason: string): void => void refused.push(reason);
    const tables = new ReplicatedTables({ localTables: own, log, version: 1, random, commands, onRefused, ...options });
    return { records: new DeliveryRecords(tables), tables };
  };
  const sign = (clientId: string, publicKey: Uint8Array, seed = admin.seed) => {
    const previousKey = new Uint8Array();
    const challenge = random.bytes(16);
    const signature = nkeySigner(seed).sign(approvalSigningInput('lab', clientId, publicKey, previousKey, challenge));
    const by = { adminProof: JSON.stringify(proof), admin: admin.publicKey, generation: 0 };
    return { clientId, publicKey, previousKey, challenge, signature, ...by };
  };
  return { entries, refused, sign, system, validator };
};

test('arbitrary SQL in the log changes nothing and creates no file', async () => {
  const { entries, refused, validator } = site();
  const { records, tables } = validator();
  const elsewhere = join(temporaryDirectory(), 'elsewhere');
  for (const changes of [
    [["INSERT INTO client VALUES ('alice', x'02', 9)", []]],
    [
      [`ATTACH DATABASE '${elsewhere}' AS a`, []],
      ['CREATE TABLE a.t (x)', []],
    ],
  ])
    entries.push(encode([1, changes]));
  await tables.catchUp();
  expect([records.findClient('alice'), existsSync(elsewhere), refused.length]).toEqual([undefined, false, 2]);
});

test('a holder registered by an entry with SQL is known to all validators', async () => {
  const { entries, refused, validator } = site();
  const { records, tables } = validator();
  // That version marks an approved key with a positive time, and stores no signature.
  entries.push(encode([1, [['REPLACE INTO client VALUES (?, ?, ?)', ['alice', key(2), 9]]]]));
  await tables.catchUp();
  expect([records.findClient('alice')?.isApproved, refused]).toEqual([true, []]);
});

test("every validator requires an administrator's signature to replace a holder's key", async () => {
  const { entries, refused, sign, system, validator } = site();
  const [first, other] = [validator(), validator()];
  await createMissingTables(first.tables);
  const put = (publicKey: Uint8Array, signed = sign('alice', publicKey)) =>
    first.tables.write(() => {
      first.records.putClient({ clientId: 'alice', publicKey, isApproved: true }, 5);
      first.records.putSignedKey(signed);
    });
  await put(key(2));
  await expect(put(key(3), sign('alice', key(3), system.seed))).rejects.toMatchObject({ code: 'APPROVAL_NEEDED' });
  await expect(put(key(3), sign('bob', key(3)))).rejects.toMatchObject({ code: 'APPROVAL_NEEDED' });
  // These invalid entries bypass the primary and are appended to the log directly.
  entries.push(encode([2, [['client.put', ['alice', key(3), 9]]]]));
  entries.push(encode([2, [['client.put', ['alice', 3, 9]]]]));
  entries.push(encode([2, [['client.drop', []]]]));
  const unreadable = ['alice', key(3), key(0), key(0), key(0), '{', 'U', 0];
  entries.push(
    encode([
      2,
      [
        ['client.put', ['alice', key(3), 9]],
        ['client.sign', unreadable],
      ],
    ]),
  );
  entries.push(encode([2, [['meta.remove', ['log_commands']]]]));
  entries.push(encode([1, [['REPLACE INTO client VALUES (?, ?, ?)', ['alice', key(3), 9]]]]));
  for (const { records, tables } of [first, other]) {
    await tables.catchUp();
    expect(toBase64(records.findClient('alice')!.publicKey)).toBe(toBase64(key(2)));
  }
  expect(refused.slice(-5)).toEqual([
    expect.stringContaining("no administrator has signed the key of 'alice'"),
    expect.stringContaining("command 'client.put' has invalid parameters"),
    expect.stringContaining("there is no command 'client.drop'"),
    expect.stringContaining("no administrator has signed the key of 'alice'"),
    expect.stringContaining('an entry contains raw SQL, although all nodes support named commands'),
  ]);
});

test('SQL entries of earlier versions are applied, and are followed by named commands', async () => {
  const { entries, refused, validator } = site();
  const { records, tables } = validator();
  const sqlOf02 = 'INSERT INTO client VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET public_key = excluded.public_key';
  entries.push(encode([1, [[sqlOf02, ['alice', key(2), 9]]]]));
  await tables.catchUp();
  await tables.write(() => records.putClient({ clientId: 'bob', publicKey: key(3), isApproved: false }, 5));
  expect([records.findClient('alice')?.isApproved, refused]).toEqual([true, []]);
  expect(decode(entries[1]!)).toEqual([2, [['client.put', ['bob', key(3), -5]]]]);
});
