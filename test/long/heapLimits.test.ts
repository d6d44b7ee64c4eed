/** Runs commands on the largest inputs that the manual allows, with a heap of 256 MB. */
import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fleetBytesMax } from '../../cli/commands/membership/fleetFile.ts';
import { createCli } from '../support/cli.ts';

const createSmallCli = () => createCli().with({ env: { NODE_OPTIONS: '--max-old-space-size=256' } });

test('capture --keys compares an hour of ESP32 frames from each end', async () => {
  const cli = createSmallCli();
  const file = join(cli.root, 'hour.csv');
  const lists = Array.from({ length: 997 }, (_, n) =>
    Array.from({ length: 128 }, (_value, i) => Math.round(40 + 25 * Math.sin(i / (5 + (n % 7)) + n))).join(' '),
  );
  const line = (n: number): string =>
    `CSI_DATA,AP,02:00:00:00:00:01,-40,11,0,0,0,0,0,0,0,0,0,-90,0,6,0,${10_000 * n},0,100,0,0,0,128,[${lists[n % 997]} ]\n`;
  for (let minute = 0; minute < 60; minute++)
    appendFileSync(file, Array.from({ length: 6_000 }, (_, i) => line(6_000 * minute + i)).join(''));
  const { stdout, stderr } = await cli.run('capture', file, file, '--keys', '--json');
  expect(stderr).toBe('');
  expect(JSON.parse(stdout).keys).toMatchObject({ windows: 7_200, agreed: 1_800 });
});

test('enrol validates the longest device list', async () => {
  const cli = createSmallCli();
  const line = (n: number): string => `06${n.toString(16).padStart(10, '0')} ${n.toString(16).padStart(64, '9')}\n`;
  // A character outside Latin-1 doubles the size of the text in memory.
  const heading = '# Süd → Nord\n';
  const count = Math.floor((fleetBytesMax - 2 * heading.length) / line(0).length);
  const lines = Array.from({ length: count }, (_, n) => line(n === count - 1 ? 0 : n));
  writeFileSync(join(cli.root, 'fleet.txt'), heading + lines.join(''));
  const { stderr } = await cli.run('enrol', 'fleet.txt', '--dir', 'none');
  expect(stderr).toContain(`line ${count + 1} duplicates the device on line 2`);
});
