/** Follows docs/hardware.md with the example flowgraph on real GNU Radio, using the page's own commands. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { askService } from '../../client/index.ts';
import { clusterPaths, readClusterFiles, readMembership } from '../../cluster/files/clusterFiles.ts';
import { toHex } from '../../protocol/bytes.ts';
import { type Cli, createCli } from '../support/cli.ts';
import { pageText } from '../support/pages.ts';
import { gnuRadioPython } from '../support/runner/prerequisites.ts';
import { until } from '../support/until.ts';

const flowgraph = fileURLToPath(new URL('../../examples/sdr.py', import.meta.url));

/** Returns the rest of the guide's first line that begins with this text and contains `part`. */
const fromGuide = (start: string, part = ''): string => {
  const line = (pageText('docs/hardware.md') + pageText('docs/hardware-reference.md'))
    .split('\n')
    .find((text) => text.startsWith(start) && text.includes(part));
  if (line === undefined) throw new Error(`the guide has no line that begins with ${start}`);
  return line.slice(start.length);
};

/** Creates a cluster whose nodes have the guide's radio settings, and starts it together with the channel model. */
const startLab = async (initArguments: string, modelArguments: string, sinkOptions = '') => {
  const cli = createCli();
  const [name = ''] = initArguments.split(' ');
  expect(await cli.call('init', ...initArguments.split(' '))).toMatchObject({ code: 0 });
  const dir = join(cli.root, name);
  const { source, sink } = JSON.parse(`{${fromGuide('{', 'sink')}`).hardware;
  for (const node of readdirSync(join(dir, 'nodes'))) {
    const file = join(dir, 'nodes', node, 'isochron.json');
    const hardware = { source, sink: sink + sinkOptions };
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), hardware }));
  }
  const command = `exec "$0" "$1" --model ${modelArguments}`;
  const model = spawn('bash', ['-c', command, gnuRadioPython, flowgraph], {
    cwd: cli.root,
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const modelExit = once(model, 'exit');
  onTestFinished(async () => {
    model.kill('SIGTERM');
    expect(await modelExit).toEqual([0, null]);
  });
  await cli.start(['up', name, '--json']).line('ready');
  return { cli: cli.with({ env: { ISOCHRON_DIR: dir } }), dir };
};

const keyRotationOf = async (cli: Cli, device: string) =>
  JSON.parse((await cli.call('inspect', `${device}/keyRotation`, '--json')).stdout).snapshot.context;

const readEpoch = (dir: string) => askService(join(dir, 'nodes', 'device-1'), 'get_current_epoch', {});

/**
 * Waits for an epoch to begin, and polls only once it is due. The channel model needs more than one core, so polling
 * throughout an epoch would make it fall behind real time on a small machine.
 */
const waitForEpoch = async (dir: string, epoch: number) => {
  const { epoch: currentEpoch, epochStartMs, epochDurationMs, offsetMs } = await readEpoch(dir);
  await sleep(Math.max(0, epochStartMs + (epoch - currentEpoch) * epochDurationMs - offsetMs - Date.now()));
  await until(`epoch ${epoch}`, async () => (await readEpoch(dir)).epoch >= epoch || undefined);
};

const waitForChannelKeys = (cli: Cli, dir: string, device: string) =>
  until(`channel keys on ${device}`, async () => {
    await waitForEpoch(dir, (await readEpoch(dir)).epoch + 1);
    return (await keyRotationOf(cli, device)).channel === 'sampler' || undefined;
  });

/** Fetches a device's keys as applications at both ends do, and describes them. */
const fetchKeys = async (cli: Cli, dir: string, device: string, epoch: number): Promise<string> => {
  const { members } = readMembership(clusterPaths(dir).membership, readClusterFiles(dir).config).snapshot;
  const deviceMac = toHex(members.find(({ name }) => name === device)?.mac ?? new Uint8Array());
  const keysAt = (node: string) => askService(join(dir, 'nodes', node), 'get_key_material', { deviceMac, epoch });
  try {
    const keys = await keysAt(device);
    const validatorKeys = await keysAt(keys.validator);
    // A device reports `sampler` only after it has derived the same keys from its own measurements.
    const { channel, reason } = await keyRotationOf(cli, device);
    if (keys.channel !== 'sampler' || channel !== 'sampler') return `${keys.channel} keys, ${reason}`;
    return keys.sessionKey === validatorKeys.sessionKey ? `equal with ${keys.validator}` : 'different keys';
  } catch (error) {
    return String(error);
  }
};

/** Fetches the keys at the start of each epoch, which leaves the devices no second attempt. Returns each outcome. */
const followEpochs = async (cli: Cli, dir: string, devices: readonly string[], count: number) => {
  const firstEpoch = (await readEpoch(dir)).epoch + 1;
  const outcomes: string[][] = [];
  for (let epoch = firstEpoch; epoch < firstEpoch + count; epoch++) {
    await waitForEpoch(dir, epoch);
    outcomes.push(await Promise.all(devices.map((device) => fetchKeys(cli, dir, device, epoch))));
  }
  return outcomes;
};

const countAgreed = (outcomes: readonly string[][], validator: string): number =>
  outcomes.filter((epoch) => epoch.every((outcome) => outcome === `equal with ${validator}`)).length;

describe('the example flowgraph', { tags: 'gnuradio' }, () => {
  test('gives two devices channel keys before and after a failover, and a lone radio is unhealthy', async () => {
    const devices = ['device-1', 'device-2'];
    const { cli, dir } = await startLab(fromGuide('isochron init '), fromGuide('python3 examples/sdr.py --model '));
    for (const device of devices) await waitForChannelKeys(cli, dir, device);
    const before = await followEpochs(cli, dir, devices, 15);
    expect(await cli.call('stop', 'validator-2', '--yes')).toMatchObject({ code: 0 });
    const after = await followEpochs(cli, dir, devices, 15);
    const agreed = countAgreed(before, 'validator-2') + countAgreed(after, 'validator-1');
    process.stdout.write(`both devices had equal channel keys in ${agreed} of 30 epochs\n`);
    expect(agreed, [...before, ...after].join('\n')).toBeGreaterThanOrEqual(27);

    for (const device of devices) expect(await cli.call('stop', device, '--yes')).toMatchObject({ code: 0 });
    await until('the lone radio to be unhealthy', async () => {
      const { code, stdout } = await cli.call('status', '--check');
      return (code !== 0 && /radios +failed.*only its own pilots/s.test(stdout)) || undefined;
    });
  });

  test('gives channel keys to half-duplex radios', async () => {
    const { cli, dir } = await startLab(
      fromGuide('isochron init ', 'frameDurationMs'),
      '--rate 1e6 --half-duplex --doppler 2 desk/nodes/{validator-1,device-1}/radio',
      '&duplex=half',
    );
    await waitForChannelKeys(cli, dir, 'device-1');
    const outcomes = await followEpochs(cli, dir, ['device-1'], 10);
    expect(countAgreed(outcomes, 'validator-1'), outcomes.join('\n')).toBeGreaterThanOrEqual(8);
  });
});
