// @module-tag slow
/** `membership add` adds a batch of devices in one change, or none of them. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { run } from '../../../../cli/commands/membership/membership.ts';
import { clusterPaths, readClusterFiles, readClusterMembership } from '../../../../cluster/files/clusterFiles.ts';
import { readFilesToStart } from '../../../../cluster/files/nodeFiles.ts';
import { argumentsOf, commandContext, initCluster } from '../../../support/commandContext.ts';
import { startClosingServer } from '../../../support/servers/closingServer.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { treeOf } from '../../../support/trees.ts';

type Values = Parameters<typeof argumentsOf<'membership'>>[1];
let dir: string;

beforeEach(async () => {
  dir = join(temporaryDirectory(), 'lab');
  await initCluster(dir);
});

const add = async (values: Values) => {
  const { context, release } = commandContext({
    globals: { dir, nats: `tls://${await startClosingServer()}`, yes: true },
  });
  return run(context, argumentsOf('membership', { action: 'add', role: 'device', operand: 'a', ...values })).finally(
    release,
  );
};

test('devices from the arguments and a file are added in one change, and each can start', async () => {
  const file = join(temporaryDirectory(), 'devices.txt');
  writeFileSync(file, '# Pumps\rc\r\n\r\n d\n');
  expect(await add({ more: ['b'], file: [file] })).toBe(0);
  expect(readClusterMembership(readClusterFiles(dir)).snapshot.seq).toBe(2);
  for (const name of ['a', 'b', 'c', 'd'])
    expect((await readFilesToStart(clusterPaths(dir).node(name))).member.name).toBe(name);
});

test.each<[string, Values]>([
  ['a is listed twice', { more: ['a'] }],
  ['device-1 is already a member', { more: ['device-1'] }],
  ["got 'B'", { more: ['B'] }],
  ['add validators one at a time', { more: ['b'], role: 'validator' }],
  ['--mac applies only', { more: ['b'], mac: '020000000099' }],
  ['the limit is 1000', { more: Array.from({ length: 997 }, (_, index) => `b${index}`) }],
])('a batch that is refused with "%s" changes nothing', async (message, values) => {
  const before = treeOf(dir);
  await expect(add(values)).rejects.toThrow(message);
  expect(treeOf(dir)).toEqual(before);
});

test.each([
  ['b\n\nisochron-join://abc\n', 'devices.txt:3: join request'],
  ['name\nb\n', "devices.txt:1: 'name' looks like a title row"],
  ['# north site\n\nname\nb\n', "devices.txt:3: 'name' looks like a title row"],
  ['\ndevices\nb\n', "devices.txt:2: 'devices' looks like a title row"],
  ['device-name\nb\n', "devices.txt:1: 'device-name' looks like a title row"],
  ['site-devices\nb\n', "devices.txt:1: 'site-devices' looks like a title row"],
  ['Serial Number\nb\n', "devices.txt:1: 'Serial Number' looks like a title row"],
  ['b\nsensor\nhostname\nc\n', "devices.txt:3: 'hostname' looks like a title row"],
])('a wrong entry in the file %j is reported with its line', async (text, message) => {
  const file = join(temporaryDirectory(), 'devices.txt');
  writeFileSync(file, text);
  await expect(add({ file: [file] })).rejects.toThrow(message);
});
