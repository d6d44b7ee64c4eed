/** A real cluster whose device runs outside `up`, and reaches its server through a relay. */
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import type { Cli } from '../cli.ts';
import { relayTo } from '../faults/relay.ts';

const busyMeter = fileURLToPath(new URL('busyMeter.mjs', import.meta.url));

export const startRemoteDevice = async (cli: Cli) => {
  const sizes = ['--validators', '1', '--devices', '1'];
  expect(await cli.run('init', 'site', '--preset', 'field', ...sizes)).toMatchObject({ code: 0 });
  const dir = join(cli.root, 'device-1');
  renameSync(join(cli.root, 'site', 'nodes', 'device-1'), dir);
  const file = join(dir, 'isochron.json');
  const config = JSON.parse(readFileSync(file, 'utf8'));
  const relay = await relayTo([config.nats.url].flat()[0].split(',')[0]);
  writeFileSync(file, JSON.stringify({ ...config, actors: busyMeter, nats: { ...config.nats, url: relay.url } }));
  const up = cli.start(['up', 'site', '--json']);
  cli.start(['node', dir]);
  return { relay, address: String((await up.line('ready')).console) };
};
