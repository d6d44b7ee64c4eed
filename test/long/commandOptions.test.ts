/**
 * Combines each option of each command with every other one, against a real cluster. Any option may select a mode, so
 * the modes come from the manifest too. In each mode, a command must read every option that it accepts, or else name it
 * in an error. modes.integration.test.ts checks that options also reach the process that runs in the end.
 *
 * A command is stopped as soon as it has read all of its options, and its questions are answered with no.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { pathToFileURL } from 'node:url';
import { beforeAll, expect, test, vi } from 'vitest';
import { assign, createMachine } from 'xstate';
import { toCamelCase } from '../../cli/arguments.ts';
import { runCommandLine } from '../../cli/commandLine.ts';
import { exitCodes } from '../../cli/exitCodes.ts';
import * as handlers from '../../cli/handlers.ts';
import { readClusterFiles } from '../../cluster/files/clusterFiles.ts';
import { createSystem, defineActor, keyed } from '../../index.ts';
import { initCluster } from '../support/commandContext.ts';
import { type CommandForm, commandForms, optionWords } from '../support/commandForms.ts';
import { replicatedFolders } from '../support/replication/replicatedFolders.ts';
import { requireNatsServer } from '../support/servers/natsServer.ts';
import { standInSystemd } from '../support/systemd.ts';

const { runHandler } = handlers;

/** Reports each argument that the next command reads. */
const observeNextCommand = (onRead: (key: string | symbol) => void) =>
  vi.spyOn(handlers, 'runHandler').mockImplementation((name, context, args) => {
    const get = (target: typeof args, key: string | symbol): unknown => {
      onRead(key);
      return Reflect.get(target, key);
    };
    return runHandler(name, context, new Proxy(args, { get }));
  });

const { cli, server, folderOf } = await replicatedFolders();
const { root } = cli;
const lab = join(root, 'lab');
const env = {
  ...standInSystemd(root).env,
  HOME: root,
  XDG_STATE_HOME: join(root, 'state'),
  NATS_SERVER_BIN: requireNatsServer(),
  ISOCHRON_PASSPHRASE: 'seven green lamps',
};
const mac = '02:00:5e:10:00:01';

/** The operands of each form. A form has several entries if its operands select a mode. */
const operands: Record<string, readonly string[]> = {
  backup: ['new.backup'],
  capture: ['walk.npz walk.npz'],
  check: ['machine.mjs --against shop.db'],
  'conflicts resolve': ['work/plan'],
  'conflicts show': ['work/plan'],
  'conflicts list': ['work'],
  'dead-letters': ['validator-1/beacon'],
  'delivery confirm': ['anna.share --as anna.key'],
  'delivery contribute': ['anna.share --as anna.key'],
  'delivery create': ['secret --threshold 2 --to anna,ben'],
  'delivery register': ['anna'],
  'delivery request': ['BACKUP_ID --as anna.key --output anna.share'],
  'delivery reshare': ['BACKUP_ID'],
  deputies: ['anna ben'],
  export: ['machine.mjs'],
  init: ['new', 'new --nats nats://127.0.0.1:1'],
  join: ['device-9 --system-pubkey SYSTEM_KEY --cluster lab --nats nats://127.0.0.1:1'],
  ...Object.fromEntries(['status', 'pause', 'resume', 'cancel-all'].map((action) => [`lane ${action}`, ['hook acme']])),
  'membership add': ['device-9 --role device'],
  'membership apply': ['--yes'],
  'membership remove': ['validator-2'],
  'membership revoke': ['validator-2'],
  migrate: [server.url],
  replace: ['validator-2'],
  replay: ['run.trace'],
  replicate: ['work'],
  'replicate join': ['joined INVITATION --region us'],
  'replicate remove': ['work --region us'],
  'replicate restore': ['work/plan --at 1h'],
  'replicate serve': ['server'],
  'replicate versions': ['work/plan'],
  restart: ['device-1'],
  restore: ['lab.backup restored', 'shop.backup restored.db', `shop.backup ${server.url}`],
  send: ['validator-1/beacon unknown'],
  start: ['device-1'],
  status: ['', 'device-1'],
  stop: ['validator-1/beacon --key none'],
  viz: ['', 'work', 'machine.mjs'],
};

const texts: Record<string, string> = {
  ...Object.fromEntries(['out', 'output', 'npz', 'mat', 'trace', 'to'].map((name) => [name, `${name}.new`])),
  ...Object.fromEntries(
    ['name', 'namespace', 'actor', 'key', 'task', 'lane', 'search', 'ignore', 'client', 'take', 'cluster', 'state'].map(
      (name) => [name, 'anna'],
    ),
  ),
  ...Object.fromEntries(['data', 'input', 'where'].map((name) => [name, '{}'])),
  actors: 'machine.mjs',
  address: '127.0.0.1',
  'admin-key': 'lab/keys/admin.nk',
  against: 'shop.db',
  as: 'anna.key',
  at: '1h',
  bootstrap: '/ip4/127.0.0.1/tcp/1',
  ca: 'secure/ca.pem',
  'capture only': 'core=0',
  'delivery server': 'http://127.0.0.1:1',
  'delivery to': 'anna,ben',
  deletion: '0123abcd',
  deputy: 'anna.deputy --deputy ben.deputy',
  discard: '1',
  'dns-server': '127.0.0.1',
  file: 'devices.txt',
  fingerprint: 'ab'.repeat(32),
  folder: 'work',
  from: 'shop.db',
  'init mac': `device-1=${mac}`,
  keyed: 'validator-1/beacon',
  mac,
  membership: 'lab/membership.json',
  monitor: 'http://127.0.0.1:1',
  node: 'device-1',
  only: 'docs',
  'rebuild server': 'validator-1=127.0.0.1',
  region: 'eu',
  'replicate join region': 'us',
  'export name': 'machine',
  'delivery key': 'PUBLIC_KEY',
  'membership role': 'device',
  resend: '1',
  scenario: 'calm',
  sender: mac,
  server: 'tls://127.0.0.1:1',
  set: 'epochTolerance=2',
  share: 'files',
  since: '1h',
  strategy: 'fork',
  'system-key': 'SYSTEM_KEY',
  'system-pubkey': 'SYSTEM_KEY',
  unseal: 'validator-1',
};

/** The values of the upper-case words above, which are known once the cluster is running. */
const placeholders = new Map<string, string>();

const machineModule = `
import { createMachine } from '${pathToFileURL(createRequire(import.meta.url).resolve('xstate'))}';
import { defineActor } from '${new URL('../../dist/index.js', import.meta.url)}';
export const machine = createMachine({});
export const order = defineActor({ name: 'order', machine, durable: { version: 1 } });
export const children = () => [];`;

const defineCounter = (name: string) => {
  const machine = createMachine({ context: { count: 0 }, on: { add: { actions: assign({ count: 1 }) } } });
  return defineActor({ name, machine, durable: { version: 1 } });
};

const prepare = async (...words: readonly string[]): Promise<string> => {
  const { code, stdout, stderr } = await cli.run(...words);
  expect(code, stderr).toBe(0);
  return stdout;
};

beforeAll(async () => {
  await initCluster(lab);
  await prepare('up', lab, '-d', '--wait');
  await prepare('init', 'secure', '--nats', 'tls://127.0.0.1:1,tls://127.0.0.2:1');
  await prepare('backup', 'lab.backup', '--dir', lab);
  const [order, invoice] = [defineCounter('order'), defineCounter('invoice')];
  const system = await createSystem({ children: [keyed(order), keyed(invoice)], store: join(root, 'shop.db') });
  for (const definition of [order, invoice]) await system.actor(definition, 'A-17').send({ type: 'add' });
  await system.stop();
  await prepare('backup', 'shop.backup', '--from', 'shop.db');
  await prepare('sim', '--minutes', '1', '--runs', '1', '--seed', '1', '--trace', 'run.trace');
  mkdirSync(join(folderOf('work'), 'docs'));
  for (const name of ['work/plan', 'secret', 'devices.txt']) writeFileSync(join(root, name), '# text');
  writeFileSync(join(root, 'machine.mjs'), machineModule);
  await prepare('capture', 'sim:', '--frames', '50', '--npz', 'walk.npz');
  await prepare('deputies', 'anna', 'ben');
  for (const name of ['anna', 'ben']) await prepare('delivery', 'register', name, '--output', `${name}.key`);
  const created = await prepare('delivery', 'create', 'secret', '--threshold', '2', '--to', 'anna,ben', '--json');
  const { backup_id: backupId } = JSON.parse(created) as { backup_id: string };
  await prepare('delivery', 'request', backupId, '--as', 'anna.key', '--output', 'anna.share');
  await prepare('replicate', 'work', '--region', 'eu', '--nats', server.url, '--once');
  placeholders.set('BACKUP_ID', backupId);
  placeholders.set('PUBLIC_KEY', (await prepare('delivery', 'key', 'anna.key')).trim());
  placeholders.set('SYSTEM_KEY', readClusterFiles(lab).config.systemKey);
  placeholders.set('INVITATION', (await prepare('replicate', 'invite', 'work')).trim());
}, 300_000);

/** Runs a command until it has read the wanted options, has started to wait for a signal, or has ended. */
const observe = async (line: readonly string[], wanted: readonly string[]) => {
  const argv = line.map((word) => placeholders.get(word) ?? word);
  const isEndless = ['contribute', 'replicate', 'viz', '--watch', '--follow'].some((word) => argv.includes(word));
  const unread = new Set(wanted);
  const stop = new AbortController();
  const spy = observeNextCommand((key) => {
    for (const name of unread) if (toCamelCase(name) === key) unread.delete(name);
    // A replica that is stopped half way through its start would keep its folder locked.
    if (unread.size === 0 && argv[0] !== 'replicate') throw new Error('all options have been read');
  });
  let messages = '';
  const sink = (isResult: boolean) => ({
    write: (text: string, onWritten?: () => void) => {
      messages += text;
      if (isEndless && (isResult || /^(syncing|serving|waiting) /.test(text))) stop.abort();
      onWritten?.();
    },
  });
  const stdin = Object.assign(new PassThrough().end('n\n'), { isTTY: true });
  const streams = { stdin, stdout: sink(true), stderr: sink(false) };
  const code = await runCommandLine(argv, { env, cwd: root, ...streams, signal: stop.signal });
  spy.mockRestore();
  return { code, unread: [...unread], messages: messages.trim() };
};

/** Options that take effect without being read here, as `<mode or command> <option>`. */
const impliedOptions = [
  'timeout wait',
  'dry-run once',
  // The option matters only if the nodes disagree.
  'epoch check',
];

const findDroppedOptions = async (form: CommandForm, operandText: string): Promise<readonly string[]> => {
  const dropped: string[] = [];
  for (const mode of [undefined, ...form.options]) {
    const line = [...`${form.name} ${operandText}`.trim().split(' '), ...(mode ? optionWords(form, mode, texts) : [])];
    const options = form.acceptedOptions.filter(
      (option) => option !== mode && !impliedOptions.includes(`${mode?.name ?? form.name} ${option.name}`),
    );
    const { code, messages, unread } = await observe(
      line,
      options.map(({ name }) => name),
    );
    const isModeRefused = mode !== undefined && code !== exitCodes.ok && messages.includes(`--${mode.name}`);
    for (const option of isModeRefused ? [] : options.filter(({ name }) => unread.includes(name))) {
      const result = await observe([...line, ...optionWords(form, option, texts)], [option.name]);
      // The output shows whether the command has merely failed too early, because this test lacks a file.
      if (result.unread.length > 0 && !result.messages.includes(`--${option.name}`))
        dropped.push(`${line.join(' ')} drops --${option.name} (${result.messages.slice(0, 100)})`);
    }
  }
  return dropped;
};

// `node` takes over its process, so it cannot run in this one. It has a single mode.
const situations = commandForms
  .filter(({ name, acceptedOptions }) => acceptedOptions.length > 1 && name !== 'node')
  .flatMap((form) =>
    (operands[form.name] ?? [form.name.startsWith('replicate') ? 'work' : '']).map((text) => ({ form, text })),
  );

test.each(situations)('$form.name $text drops no option in any mode', async ({ form, text }) => {
  expect(await findDroppedOptions(form, text)).toEqual([]);
});
