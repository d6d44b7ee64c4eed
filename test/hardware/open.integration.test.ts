/** Tests simulated radios in real processes: channel-derived keys in a cluster, and `isochron capture` without one. */
// @module-tag slow
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { hasFileOpen } from '../support/alive.ts';
import { createSharedCli, mainFile, type RunningCommand } from '../support/cli.ts';
import { until } from '../support/until.ts';

const cli = createSharedCli();
const dir = join(cli.root, 'lab');

let up: RunningCommand;
beforeAll(async () => {
  expect((await cli.call('init', 'lab', '--validators', '1')).code).toBe(0);
  const file = join(cli.root, 'lab', 'isochron.json');
  const config = { ...JSON.parse(readFileSync(file, 'utf8')), hardware: { source: 'sim:?seed=7' } };
  writeFileSync(file, JSON.stringify(config));
  up = cli.start(['up', 'lab', '--json']);
  await up.line('ready');
});

const example = (name: string, ...args: readonly string[]): Promise<string> =>
  new Promise((resolve, reject) => {
    const file = fileURLToPath(new URL(`../../examples/${name}.mjs`, import.meta.url));
    const child = spawn(process.execPath, [file, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
    let out = '';
    child.stdout.on('data', (part) => {
      out += String(part);
    });
    child.on('error', reject);
    child.on('close', () => resolve(out));
  });

describe('a cluster configured with a simulated radio', () => {
  afterAll(async () => {
    up.signal('SIGTERM');
    await up.ended;
  });

  it('derives keys from the channel that a device and its validator measure', async () => {
    expect(await example('channel-keys', dir)).toMatch(
      /epoch \d+: the keys of device-1 and validator-\d use the channel source sampler\n$/,
    );
  });

  it('reports the radio status of all nodes, or listens on one', async () => {
    const answered = await until('all radios to measure', async () => {
      const { code, stdout } = await cli.call('hardware', '--json');
      const { nodes } = JSON.parse(stdout);
      const isMeasured = nodes.every((node: { epoch?: number | null }) => typeof node.epoch === 'number');
      return code === 0 && isMeasured ? nodes : undefined;
    });
    expect(answered.map(({ node }: { node: string }) => node)).toEqual(['validator-1', 'device-1']);
    expect(answered[1]).toMatchObject({ source: 'sim:?seed=7', format: 'iq', snrDb: 20 });
    const { code, stdout } = await cli.call('hardware', 'device-1', '--listen', '2s');
    expect(code).toBe(0);
    expect(stdout).toMatch(/^device-1 +\d+ /m);
    expect((await cli.call('hardware', 'device-9')).code).toBe(4);
  });
});

/**
 * Returns a port that refuses connections. One connection outlives the listener, so that the system does not assign the
 * port to another process during the test.
 */
const closedPort = async (): Promise<number> => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const client = connect(port, '127.0.0.1');
  await Promise.all([once(server, 'connection'), once(client, 'connect')]);
  server.close();
  onTestFinished(() => void client.end());
  return port;
};

describe('isochron capture', () => {
  it('exits when its output pipe is closed', async () => {
    const child = spawn('/bin/sh', ['-c', `"${process.execPath}" "${mainFile}" capture sim: --json | head -n 1`]);
    let out = '';
    child.stdout.on('data', (part) => {
      out += String(part);
    });
    await new Promise((resolve) => child.once('close', resolve));
    expect(JSON.parse(out)).toMatchObject({ frame: { number: 1, format: 'iq' } });
  });

  it('waits on a silent pipe, exits when the last writer closes it, and can be interrupted', {
    tags: 'procfs',
  }, async () => {
    const pipe = join(cli.root, 'radio');
    execFileSync('mkfifo', [pipe]);
    const silent = cli.start(['capture', pipe]);
    const log = cli.start(['capture', pipe, '--json']);
    await until('both to read', () => (hasFileOpen(silent.pid, pipe) && hasFileOpen(log.pid, pipe) ? true : undefined));
    silent.signal('SIGINT');
    expect(await silent.ended).toMatchObject({ code: 130 });
    const csi = Array.from({ length: 128 }, (_, i) => i).join(' ');
    writeFileSync(
      pipe,
      `CSI_DATA,AP,02:00:00:00:00:01,-40,11,0,0,0,0,0,0,0,0,0,-90,0,6,0,1,0,100,0,0,0,128,[${csi} ]\n`,
    );
    expect(await log.ended).toMatchObject({ code: 0 });
    expect(log.lines().at(-1)).toMatchObject({ summary: { format: 'esp32', frames: 1 } });
  });

  it('prints a summary when it is interrupted', async () => {
    const capture = cli.start(['capture', 'sim:', '--json']);
    await capture.line('frame');
    capture.signal('SIGINT');
    const { code, stdout } = await capture.ended;
    expect(code).toBe(130);
    expect(JSON.parse(stdout.trim().split('\n').at(-1) ?? '')).toHaveProperty('summary');
  });

  it('reports an error in one line, with a matching exit code', async () => {
    expect(await cli.call('capture', 'nothing.pcap')).toMatchObject({ code: 2, stdout: '' });
    const refused = await cli.call('capture', `rtl_tcp://127.0.0.1:${await closedPort()}`);
    expect(refused).toMatchObject({ code: 6, stdout: '' });
    expect(refused.stderr.trim().split('\n')).toHaveLength(1);
  });
});
