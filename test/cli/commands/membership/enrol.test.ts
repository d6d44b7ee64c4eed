/** Tests the MAC addresses that users pass to `init` and `enrol`. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { Arguments } from '../../../../cli/arguments.ts';
import { parseCommandLine } from '../../../../cli/commandLine.ts';
import { run as init, parseMacOptions } from '../../../../cli/commands/cluster/init.ts';
import { run as enrol } from '../../../../cli/commands/membership/enrol.ts';
import { clusterPaths, readClusterFiles, readMembership } from '../../../../cluster/files/clusterFiles.ts';
import { toHex } from '../../../../protocol/bytes.ts';
import { readMac } from '../../../../protocol/mac.ts';
import { argumentsOf, commandContext } from '../../../support/commandContext.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

test('a MAC is read with colons, dashes, dots or no separators, in either case', () => {
  const written = ['02:00:5e:10:00:0a', '02-00-5E-10-00-0A', '0200.5e10.000a', '02005E10000A'];
  expect(written.map(readMac)).toEqual(written.map(() => '02005e10000a'));
  expect(['02:00:5e:10:00', '02:00:5e:10:00:0g', '2:0:5e:10:0:a', 'device-1'].map(readMac)).toEqual(
    Array.from({ length: 4 }, () => undefined),
  );
});

describe('init --mac', () => {
  const counts = { validator: 2, device: 2 };

  test('can be repeated, and the remaining nodes get distinct generated MACs', async () => {
    const cwd = temporaryDirectory();
    const line = [
      'init',
      'lab',
      '--devices',
      '2',
      '--mac',
      'device-2=02:01:00:00:00:01',
      '--mac',
      'validator-1=a4cf.1210.0002',
    ];
    const { request } = parseCommandLine(line);
    if (!('args' in request)) throw new Error('expected a command');
    await init(commandContext({ cwd }).context, request.args as Arguments<'init'>);
    const dir = join(cwd, 'lab');
    const { members } = readMembership(clusterPaths(dir).membership, readClusterFiles(dir).config).snapshot;
    const macs = new Map(members.map(({ name, mac }) => [name, toHex(mac)]));
    expect([macs.get('device-2'), macs.get('validator-1')]).toEqual(['020100000001', 'a4cf12100002']);
    expect(new Set(macs.values()).size).toBe(4);
  });

  test.each([
    [['device-1=03:00:5e:10:00:01'], 'got multicast device-1=03:00:5e:10:00:01'],
    [['validator-1=00:00:00:00:00:00'], 'got only zeros validator-1=00:00:00:00:00:00'],
    [
      ['device-1=02005e100001', 'device-2=02-00-5E-10-00-01'],
      '02:00:5e:10:00:01 is assigned to both device-1 and device-2',
    ],
    [['device-1=02005e100001', 'device-1=02005e100002'], 'expected one MAC for device-1'],
    [['device-3=02005e100001'], "expected a node of this cluster, got 'device-3'"],
    [['02005e100001'], "expected device-1=02:00:5e:10:00:01, got '02005e100001'"],
  ])('rejects %j and names the problem', (given, message) => {
    expect(() => parseMacOptions(given, counts)).toThrow(message);
  });
});

test.each([
  ['03:00:5e:10:00:01', 'line 2: expected a unicast MAC address, got multicast 03:00:5e:10:00:01'],
  ['0200.5E10.0001', 'line 2: the key for 02:00:5e:10:00:01 differs from the one on line 1'],
])('enrol rejects %s and names the line', async (mac, message) => {
  const cwd = temporaryDirectory();
  const [key, other] = ['de'.repeat(32), 'ad'.repeat(32)];
  writeFileSync(join(cwd, 'fleet.txt'), `02:00:5e:10:00:01 ${key}\n${mac} ${other}\n`);
  await expect(enrol(commandContext({ cwd }).context, argumentsOf('enrol', { file: 'fleet.txt' }))).rejects.toThrow(
    message,
  );
});
