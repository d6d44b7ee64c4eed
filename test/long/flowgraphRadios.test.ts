/** Runs the example flowgraph on real GNU Radio and SoapySDR, with a driver that imitates a radio. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createReadStream, createWriteStream, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { pageText } from '../support/pages.ts';
import { gnuRadioPython } from '../support/runner/prerequisites.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { until } from '../support/until.ts';

const flowgraph = fileURLToPath(new URL('../../examples/sdr.py', import.meta.url));
const driverSource = fileURLToPath(new URL('../support/hardware/imitatedRadio.cpp', import.meta.url));

let driverFolder: string | undefined;
afterAll(() => driverFolder && rmSync(driverFolder, { recursive: true }));

const buildDriver = (): string => {
  const folder = mkdtempSync(join(tmpdir(), 'isochron-'));
  execFileSync('c++', ['-std=c++17', '-shared', '-fPIC', '-o', join(folder, 'radio.so'), driverSource, '-lSoapySDR']);
  return folder;
};

/** Returns once the flowgraph is running or has exited. */
const start = async (device: string, options: string) => {
  driverFolder ??= buildDriver();
  const directory = join(temporaryDirectory(), 'radio');
  const child = spawn(gnuRadioPython, [flowgraph, '--device', device, ...options.split(' '), directory], {
    env: { ...process.env, SOAPY_SDR_PLUGIN_PATH: driverFolder },
  });
  const closed = once(child, 'close');
  onTestFinished(async () => {
    child.kill('SIGTERM');
    await closed;
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (text) => {
      output += text;
    });
  await until('the flowgraph', () => output.includes('running with') || child.stderr.closed || undefined);
  const code = output.includes('running with') ? null : (await closed)[0];
  return { code, output, directory };
};

const imitating = (radio: string): string => `driver=imitation,like=${radio}`;

describe('the example flowgraph', { tags: ['gnuradio', 'soapysdr-dev'] }, () => {
  test("sets the ports, filters and gains of a USRP with the guide's options", async () => {
    const [, options = ''] = /--device driver=uhd\S* (.*) desk\//.exec(pageText('docs/hardware.md')) ?? [];
    const { code, output } = await start(imitating('b200'), options);
    expect(code).toBeNull();
    expect(output).toContain('rx: port RX2, bandwidth 20 MHz, gain 40 dB (range 0 to 76)');
    expect(output).toContain('tx: port TX/RX, bandwidth 20 MHz, gain 60 dB (range 0 to 89.75)');
    expect(output).not.toContain('warning');
  });

  test.each([
    ['driver=hackrf', '--half-duplex', /not supported, because it is half-duplex/],
    [imitating('hackrf'), '--tx-gain 10', /not supported, because it is half-duplex/],
    [imitating('b200'), '--rx-antenna TX/RX', /cannot receive.*circulator/],
    [imitating('b200'), '--tx-antenna RX2', /RX2 does not exist: the ports are TX\/RX/],
    [imitating('b200'), '--rx-gain 77', /--rx-gain 77 is out of range: this radio supports 0 to 76 dB/],
    [imitating('pluto'), '--tx-gain -10', /--tx-gain -10 is out of range: this radio supports 0 to 89 dB/],
    [imitating('b200'), '--frequency 2450', /--frequency 2450 is out of range/],
    [imitating('b200'), '--rate 1e9', /cannot use --device .*Unsupported sample rate/],
  ])('refuses %s with %s', async (device, options, reason) => {
    const { code, output } = await start(device, `--rate 1e6 ${options}`);
    expect([code, output]).toEqual([1, expect.stringMatching(reason)]);
    expect(output).not.toContain('Traceback');
  });

  test.each([
    [imitating('pluto'), '--rate 2.5e6', /rx: port A_BALANCED, bandwidth 3 MHz/],
    [imitating('pluto'), '--rate 20e6', /warning: the widest rx filter passes 10 MHz/],
    [`${imitating('b200')},clock=32e6`, '--rate 3e6', /warning: the driver has changed the rx rate to 2909091/],
    [imitating('b200'), '--rate 1e6 --half-duplex', /warning: --half-duplex does not switch/],
  ])('reports what %s does with %s', async (device, options, report) => {
    expect(await start(device, options)).toMatchObject({ code: null, output: expect.stringMatching(report) });
  });

  test.each([
    ['ci8', Int8Array],
    ['ci16_le', Int16Array],
  ])('passes %s samples through the radio unchanged', async (type, Values) => {
    const { directory } = await start(imitating('b200'), `--rate 1e6 --type ${type}`);
    const pilot = Buffer.from(new Values(Array.from({ length: 2_000 }, (_, i) => ((37 * i) % 255) - 127)).buffer);
    const transmitter = createWriteStream(join(directory, 'tx'));
    const sending = setInterval(() => transmitter.write(pilot), 200);
    try {
      for await (const chunk of createReadStream(join(directory, 'rx'))) if (chunk.includes(pilot)) return;
      expect.unreachable('the pipe has ended without a pilot');
    } finally {
      clearInterval(sending);
      transmitter.destroy();
    }
  });
});
