/** Stored shares stay readable if disk key rotations are interrupted or overlap. */
import { expect, onTestFinished, test } from 'vitest';
import { ServerKeys } from '../../../actors/delivery/keys.ts';
import { restoreDeliveries } from '../../../actors/delivery/storage/backups.ts';
import { utf8 } from '../../../protocol/bytes.ts';
import { createDiskValidator } from '../../support/delivery/deliveryDisk.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const createValidatorWithSecret = async () => {
  const validator = createDiskValidator(temporaryDirectory());
  onTestFinished(() => validator.tables.close());
  for (const name of ['alice', 'bob']) await validator.keep(name);
  return { ...validator, id: await validator.shareAsBefore('secret') };
};

type Validator = ReturnType<typeof createDiskValidator>;

const openKeys = ({ tables, world }: Validator, beforeWrite: () => Promise<void>) => {
  const write = (run: () => unknown) => beforeWrite().then(() => tables.write(run));
  const observedTables = new Proxy(tables, {
    get: (_, name) => (name === 'write' ? write : Reflect.get(tables, name).bind(tables)),
  });
  return ServerKeys.open(world, observedTables, Date.now());
};

/** Rotates the key, but loses power after some writes. */
const rotateUntil = async (validator: Validator, writeCount: number) => {
  let writesLeft = Number.POSITIVE_INFINITY;
  const keys = await openKeys(validator, async () => {
    if (writesLeft-- <= 0) throw new Error('power cut');
  });
  writesLeft = writeCount;
  await expect(keys.rotateDiskKey()).rejects.toThrow('power cut');
};

test.each([0, 1, 2, 3])('the next primary finishes a rotation that stopped after %i writes', async (writeCount) => {
  const validator = await createValidatorWithSecret();
  const { desk, id, secretOf, tables } = validator;
  await rotateUntil(validator, writeCount);
  expect(await secretOf(id)).toBe('secret');
  const { keys } = await desk();
  await keys.finishDiskKeyRotation();
  await keys.finishDiskKeyRotation();
  expect(tables.row("SELECT 1 FROM meta WHERE name = 'former_disk_key'")).toBeUndefined();
  expect(await secretOf(id)).toBe('secret');
});

test.each([1, 2, 3])('a backup that was taken %i writes into a rotation can be restored later', async (writeCount) => {
  const validator = await createValidatorWithSecret();
  const { daily, desk, id, secretOf } = validator;
  await rotateUntil(validator, writeCount);
  const backup = await daily();
  const { keys } = await desk();
  await keys.rotateDiskKey();
  await keys.rotateDiskKey();
  await restoreDeliveries(await desk(), { backup });
  expect(await secretOf(id)).toBe('secret');
});

test('keys that were opened before a rotation follow it', async () => {
  const { desk, id, secretOf } = await createValidatorWithSecret();
  const { keys: earlier } = await desk();
  const { keys: later } = await desk();
  await later.rotateDiskKey();
  await later.finishDiskKeyRotation();
  const ciphertext = earlier.encrypt(utf8('share'), 'here');
  expect((await desk()).keys.decrypt(ciphertext, 'here')).toEqual(utf8('share'));
  await earlier.rotateDiskKey();
  expect(await secretOf(id)).toBe('secret');
});

test('simultaneous rotations lose no share', async () => {
  const { desk, id, secretOf } = await createValidatorWithSecret();
  const servers = [await desk(), await desk()];
  await Promise.all(servers.map(({ keys }) => keys.rotateDiskKey()));
  expect(await secretOf(id)).toBe('secret');
});

test.each([0, 1, 2, 3])(
  'the last pass of a rotation spares a new one that begins after %i writes',
  async (writeCount) => {
    const validator = await createValidatorWithSecret();
    const { keys: otherKeys } = await validator.desk();
    let writesLeft = Number.POSITIVE_INFINITY;
    const keys = await openKeys(validator, async () => {
      if (writesLeft-- !== 0) return;
      await otherKeys.finishDiskKeyRotation();
      await rotateUntil(validator, 1);
    });
    await keys.rotateDiskKey();
    writesLeft = writeCount;
    await keys.finishDiskKeyRotation();
    expect(writesLeft).toBeLessThan(0);
    expect(await validator.secretOf(validator.id)).toBe('secret');
  },
);
