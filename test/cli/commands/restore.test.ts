/** `isochron restore` and `isochron backup --from` say what they did, and their advice can be followed. */
// @module-tag slow
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { createMachine } from 'xstate';
import type { Arguments } from '../../../cli/arguments.ts';
import { backup } from '../../../cli/commands/cluster/backup.ts';
import { restore } from '../../../cli/commands/cluster/restore.ts';
import { Output } from '../../../cli/output.ts';
import { createSystem, defineActor, keyed } from '../../../index.ts';
import { errorText } from '../../../protocol/errors.ts';
import { argumentsOf, commandContext } from '../../support/commandContext.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const machine = createMachine({ initial: 'open', states: { open: { on: { pay: 'paid' } }, paid: {} } });
const order = defineActor({ name: 'order', durable: { version: 1 }, machine });

let cwd: string;
let file: string;

const createStore = async (name: string, keys: readonly string[]): Promise<void> => {
  const system = await createSystem({ children: [keyed(order)], store: join(cwd, name) });
  for (const key of keys) await system.actor(order, key).send({ type: 'pay' });
  await system.stop();
};
const backUp = (from: string, to = file) =>
  backup(commandContext({ cwd }).context, argumentsOf('backup', { file: to, from }));
const restoreTo = async (to: string, more: Partial<Arguments<'restore'>> = {}) => {
  const { context, messages } = commandContext({ cwd });
  let stdout = '';
  const output = new Output({
    stdout: { write: (text) => (stdout += text) },
    stderr: { write: (text) => messages.push(text) },
    json: false,
    quiet: false,
    env: {},
  });
  const error = await restore({ ...context, output }, argumentsOf('restore', { file, to, ...more })).catch(errorText);
  return { stdout, stderr: messages.join(''), error };
};

beforeEach(async () => {
  cwd = temporaryDirectory();
  file = join(cwd, 'shop.backup');
  await createStore('shop.db', ['a', 'b']);
  await backUp('shop.db');
});

test('a missing directory is not created as a SQLite file', async () => {
  expect((await restoreTo('site/')).error).toContain(`there is no directory ${join(cwd, 'site')}`);
  expect(existsSync(join(cwd, 'site'))).toBe(false);
});

test('a new SQLite file is reported with its path, and with a warning if its name could be a directory', async () => {
  const created = (name: string) => `Restored 2 actors to the new SQLite file ${join(cwd, name)}.\n`;
  expect(await restoreTo('new.db')).toEqual({ stdout: created('new.db'), stderr: '' });
  expect(await restoreTo('site')).toEqual({
    stdout: created('site'),
    stderr: expect.stringContaining(`${join(cwd, 'site')} is a new SQLite file, not a cluster directory`),
  });
  expect(await restoreTo('site', { replace: true })).toEqual({ stdout: 'Restored 2 actors to site.\n', stderr: '' });
});

test('the backup of an empty store never destroys one that has actors, even a truncated one', async () => {
  await createStore('fresh.db', []);
  const text = readFileSync(file, 'utf8');
  for (const earlier of [text, text.slice(0, text.indexOf('\n') + 20)]) {
    writeFileSync(file, earlier);
    const { context, messages } = commandContext({ cwd });
    await backup(context, argumentsOf('backup', { file, from: 'fresh.db' }));
    const [, keptFile = ''] = /earlier backup was kept as (.*\dZ)/.exec(messages.join('')) ?? [];
    expect(readFileSync(keptFile, 'utf8')).toBe(earlier);
    expect(existsSync(`${file}.new`)).toBe(false);
  }
  await backUp('fresh.db', 'empty.backup');
  await backUp('fresh.db', 'empty.backup');
  await backUp('shop.db', 'empty.backup');
  expect((await restoreTo('new.db', { file: 'empty.backup' })).stdout).toContain('2 actors');
});

const overwritePages = (store: string): void => {
  const bytes = readFileSync(join(cwd, 'shop.db'));
  writeFileSync(store, bytes.fill(0xab, bytes.readUInt16BE(16)));
};

test.each([
  ['damaged', overwritePages, 'damaged'],
  ['empty', (store: string) => writeFileSync(store, ''), 'the file is empty'],
  ['missing beside its log', (store: string) => writeFileSync(`${store}-wal`, 'log'), 'write-ahead log exists'],
])('a target that is %s can be restored after moving the files that the error lists', async (_, damage, cause) => {
  damage(join(cwd, 'bad.db'));
  const { error = '' } = await restoreTo('bad.db', { replace: true });
  expect(error).toContain(cause);
  expect(error).not.toMatch(/restore it from a backup|empty store/);
  const [, list = ''] = /Move (.*) to another directory, and then repeat this command/.exec(error) ?? [];
  mkdirSync(join(cwd, 'moved'));
  for (const path of list.split(', ')) renameSync(path, join(cwd, 'moved', basename(path)));
  expect((await restoreTo('bad.db', { replace: true })).stdout).toContain('Restored 2 actors');
});

test('a backup with a UTF-8 byte-order mark restores like any other', async () => {
  writeFileSync(file, `\uFEFF${readFileSync(file, 'utf8')}`);
  expect(await restoreTo('shop.db', { replace: true })).toEqual({
    stdout: 'Restored 2 actors to shop.db.\n',
    stderr: '',
  });
});

test.each([
  ['an empty file', () => ''],
  ['text that was converted to UTF-16', (text: string) => Buffer.from(`\uFEFF${text}`, 'utf16le')],
])('%s is named as such, and is not taken for the backup of a cluster directory', async (cause, convert) => {
  writeFileSync(file, convert(readFileSync(file, 'utf8')));
  expect(await restoreTo('shop.db', { replace: true })).toEqual({
    stdout: '',
    stderr: '',
    error: expect.stringContaining(`found ${cause}`),
  });
});
