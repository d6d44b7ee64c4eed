/** A damaged backup of actors never replaces a store, and a damaged actor is never reported as a missing one. */
// @module-tag slow

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import Database from 'libsql';
import { beforeEach, expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import type { Arguments } from '../../../../cli/arguments.ts';
import { backup } from '../../../../cli/commands/cluster/backup.ts';
import { restore } from '../../../../cli/commands/cluster/restore.ts';
import { createSystem, defineActor, keyed } from '../../../../index.ts';
import { readBackup } from '../../../../runtime/durable/admin/backup.ts';
import { verifyBackup } from '../../../../runtime/durable/admin/verifyBackup.ts';
import { decodeRecord } from '../../../../runtime/durable/record.ts';
import { argumentsOf, commandContext } from '../../../support/commandContext.ts';
import { wasHandled } from '../../../support/durable/sends.ts';
import { withEachByteChanged } from '../../../support/faults/changedBytes.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const machine = createMachine({
  context: { balance: '' },
  on: { pay: { actions: assign({ balance: '1000000.00' }) } },
});
const account = defineActor({ name: 'account', durable: { version: 1 }, machine });

let cwd: string;
let file: string;
const open = () => createSystem({ children: [keyed(account)], store: join(cwd, 'bank.db') });
const saveBackup = async (): Promise<string> => {
  const { context, messages } = commandContext({ cwd });
  await backup(context, argumentsOf('backup', { file, from: 'bank.db' }));
  return messages.join('');
};
const replaceStore = async (more: Partial<Arguments<'restore'>> = {}): Promise<string> => {
  const { context, messages } = commandContext({ cwd });
  await restore(context, argumentsOf('restore', { file, to: 'bank.db', replace: true, ...more }));
  return messages.join('');
};
const edit = (change: (text: string) => string): void => writeFileSync(file, change(readFileSync(file, 'utf8')));
/** Returns the backup as release 0.9 wrote it. */
const withoutChecksum = (text: string): string => text.replace(/,"(checksum|sha512)":"\w+"/g, '');
const withDamagedRecord = (text: string, from: string, to: string): string =>
  text.replace(/(?<="kind":"record".*"data":")[^"]+/, (data) =>
    Buffer.from(Buffer.from(data, 'base64').toString('latin1').replace(from, to), 'latin1').toString('base64'),
  );

beforeEach(async () => {
  cwd = temporaryDirectory();
  file = join(cwd, 'bank.backup');
  const system = await open();
  await system.actor(account, 'A-17').send({ type: 'pay' });
  await system.stop();
  expect(await saveBackup()).toBe('');
});

test('a change to any byte is refused, and leaves the store untouched', async () => {
  const before = readFileSync(join(cwd, 'bank.db'));
  for (const offset of withEachByteChanged(file))
    await expect(replaceStore(), `byte ${offset}`).rejects.toThrow(/bank\.backup/);
  expect(readFileSync(join(cwd, 'bank.db')).equals(before)).toBe(true);
  expect(await replaceStore()).toBe('');
});

test('a backup without a checksum restores, but no change to a state in it is accepted', async () => {
  edit(withoutChecksum);
  expect(await replaceStore()).toBe('');
  const readStates = async () => {
    const states = [];
    for await (const { kind, actor, name, data } of readBackup(file))
      if (kind === 'record') states.push({ actor, name, entries: decodeRecord(data).entries });
    return states;
  };
  const states = await readStates();
  for (const offset of withEachByteChanged(file)) {
    await verifyBackup(file, false).then(
      async () => expect(await readStates(), `byte ${offset}`).toEqual(states),
      (error: unknown) => expect(error).toMatchObject({ code: 'BACKUP_INVALID' }),
    );
  }
  edit((text) => `${text.replace('continues', 'continuez')}{"kind":"store","actor":"","name":"","data":""}\n`);
  await expect(replaceStore()).rejects.toThrow('continues after its last line');
});

test('a backup whose line ends were converted still restores', async () => {
  edit((text) => text.replaceAll('\n', '\r\n'));
  expect(await replaceStore()).toBe('');
});

test.each([
  ['with', (text: string) => text],
  ['without', withoutChecksum],
])(
  'only --accept-loss restores a damaged actor from a backup %s a checksum, and it is then unreadable',
  async (_, convert) => {
    edit((text) => withDamagedRecord(convert(text), '1000000', '9000000'));
    await expect(replaceStore()).rejects.toThrow("account 'A-17' (its state is damaged). Nothing was changed");
    expect(await replaceStore({ acceptLoss: true })).toContain("account 'A-17'");
    const system = await open();
    await expect(system.peek(account, 'A-17')).rejects.toMatchObject({ code: 'STATE_UNREADABLE' });
    expect(await system.peek(account, 'A-18')).toBeUndefined();
    await system.stop();
    // The store's other actors must remain restorable, so damage that the store already had is only a warning.
    expect(await saveBackup()).toContain("account 'A-17' is incomplete");
    expect(await replaceStore()).toContain('already damaged');
  },
);

test('an actor whose state is stored under a damaged key is unreadable', async () => {
  edit((text) => withDamagedRecord(text, 'actor.account/A-17', 'actor.account/A-13'));
  await replaceStore({ acceptLoss: true });
  const system = await open();
  await expect(system.peek(account, 'A-17')).rejects.toMatchObject({ code: 'STATE_UNREADABLE' });
  expect((await system.keys(account)).actors).toMatchObject([{ key: 'A-17', status: 'unreadable' }]);
  // Starting the actor from scratch would hide the loss.
  expect(await wasHandled(system.actor(account, 'A-17').send({ type: 'pay' }))).toBe(false);
  await system.stop();
});

test('a damaged index of keys is reported under the name of the store, and REINDEX repairs it', async () => {
  // This process may still hold the original file open.
  const store = join(cwd, 'damaged.db');
  const bytes = readFileSync(join(cwd, 'bank.db'));
  const pageBytes = bytes.readUInt16BE(16);
  const indexLeafType = 0x0a;
  for (const { index } of bytes.toString('latin1').matchAll(/keyed\.account\.A/g))
    if (bytes[index - (index % pageBytes)] === indexLeafType) bytes.write('B', index + 'keyed.account.'.length);
  writeFileSync(store, bytes);
  const backUp = () => backup(commandContext({ cwd }).context, argumentsOf('backup', { file, from: store }));
  await expect(backUp()).rejects.toThrow(/damaged\.db: damaged .* REINDEX/);
  const db = new Database(store);
  db.exec('REINDEX');
  db.close();
  await backUp();
  expect(await replaceStore()).toBe('');
  const system = await open();
  expect(await system.peek(account, 'A-17')).toMatchObject({ context: { balance: '1000000.00' } });
  await system.stop();
});
