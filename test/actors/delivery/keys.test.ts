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

/** Rotates the key, but loses power after some writes. */
const rotateUntil = async ({ tables, world }: ReturnType<typeof createDiskValidator>, writeCount: number) => {
  let writesLeft = Number.POSITIVE_INFINITY;
  const write = (run: () => unknown) => (writesLeft-- > 0 ? tables.write(run) : Promise.reject(new Error('power cut')));
  const failingTables = new Proxy(tables, {
    get: (_, name) => (name === 'write' ? write : Reflect.get(tables, name).bind(tables)),
  });
  const keys = await ServerKeys.open(world, failingTables, Date.now());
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
