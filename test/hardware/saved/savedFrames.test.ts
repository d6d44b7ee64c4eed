/** Tests interoperability with NumPy and MATLAB files in both directions. */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import fc from 'fast-check';
import { unzipSync, zipSync } from 'fflate';
import { describe, expect, it } from 'vitest';
import { run } from '../../../cli/commands/capture.ts';
import { SourceError } from '../../../hardware/index.ts';
import { encodeMat, readMatlab } from '../../../hardware/saved/matlab.ts';
import { encodeNpz, readNumpy } from '../../../hardware/saved/numpy.ts';
import { argumentsOf, commandContext } from '../../support/commandContext.ts';
import { captures, expectedCsi, repeated } from '../../support/hardware/captures.ts';
import { readAll } from '../../support/hardware/reading.ts';
import { systemPython } from '../../support/runner/prerequisites.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const python = (...args: readonly string[]) => spawnSync(systemPython, ['-B', ...args], { encoding: 'utf8' });
const script = fileURLToPath(new URL('../../support/hardware/captureArrays.py', import.meta.url));

const one = (name: string) => captures.find((capture) => capture.name === name) ?? captures[0]!;

/** Exports a three-frame capture as both .npz and .mat. */
const written = async (name: string) => {
  const folder = temporaryDirectory();
  const source = join(folder, 'capture');
  writeFileSync(source, repeated(one(name), 3));
  const [npz, mat] = [join(folder, 'all.npz'), join(folder, 'all.mat')];
  // An earlier export may be overwritten.
  for (let time = 0; time < 2; time++) {
    const command = commandContext({ isTerminal: false });
    expect(await run(command.context, argumentsOf('capture', { source, npz, mat }))).toBe(0);
  }
  return { source, npz, mat };
};

describe('an exported capture', () => {
  it.each(captures.map(({ name }) => name))(
    '%s round-trips through both file formats',
    { tags: 'slow' },
    async (name) => {
      const { source, npz, mat } = await written(name);
      const { frames } = await readAll(source);
      for (const file of [npz, mat]) {
        const again = await readAll(file);
        expect(again.frames).toHaveLength(3);
        for (const [i, { format, tones, receivers, transmitters, sender, rssiDbm, timeUs }] of frames.entries()) {
          expect(again.frames[i]).toMatchObject({ format, tones, receivers, transmitters, sender, rssiDbm, timeUs });
        }
        // Words that are not measurements are exported as 0.
        const values = expectedCsi(one(name).shape);
        expect([...again.frames[0]!.csi].every((value, i) => value === values[i] || value === 0)).toBe(true);
        expect(again.frames[0]!.csi.some((value) => value !== 0)).toBe(true);
      }
    },
  );

  it('can be read by numpy.load and scipy.io.loadmat', { tags: ['slow', 'scipy'] }, async () => {
    const { npz, mat } = await written('Intel 5300');
    const { stdout, stderr } = python(script, 'read', npz, mat);
    expect(stderr).toBe('');
    const read = JSON.parse(stdout);
    const { receivers, transmitters, tones } = one('Intel 5300').shape;
    expect(read).toMatchObject({ shape: [3, receivers, transmitters, tones], type: 'complex64', same: true });
    expect(read.second.flat()).toEqual(expectedCsi(one('Intel 5300').shape).slice(0, 2 * tones));
    expect([read.tones[0], read.times.length, read.rssi.length]).toEqual([-28, 3, 3]);
  });
});

it('axes are inferred in third-party data sets, or the error says what is missing', {
  tags: ['slow', 'scipy'],
}, async () => {
  const folder = temporaryDirectory();
  expect(python(script, 'write', folder).stderr).toBe('');
  for (const name of ['compressed.mat', 'struct.mat', 'compressed.npz', 'alone.npy']) {
    const { frames, format } = await readAll(join(folder, name));
    expect([format, frames.length]).toEqual(['array', 40]);
    const { csi, receivers, tones } = frames[7]!;
    expect([receivers, tones.length, csi[0], csi[1], csi[2 * 30], csi[2 * 59 + 1]]).toEqual([3, 30, 7, 0, 107, 29]);
  }
  // A third-party file is not overwritten, even if it has an array with the same name.
  const [source, npz] = [join(folder, 'alone.npy'), join(folder, 'unclear.npz')];
  const { context } = commandContext({ isTerminal: false });
  await expect(run(context, argumentsOf('capture', { source, npz }))).rejects.toThrow(
    'the existing file contains something else',
  );
  await expect(readAll(join(folder, 'amplitudes.mat'))).rejects.toThrow(
    /CSIamp \(40 × 3 × 30\), has no complex values/,
  );
  await expect(readAll(join(folder, 'unclear.npz'))).rejects.toThrow(
    /64 × 64.*could be the number of tones\. Save it as csi/,
  );
});

it('a damaged file is either read or rejected with a SourceError', { tags: 'slow' }, async () => {
  const { npz, mat } = await written('Intel 5300');
  const file = join(temporaryDirectory(), 'damaged');
  const change = fc.tuple(fc.constantFrom(npz, mat), fc.nat(1_500), fc.nat(255), fc.nat(40_000));
  await fc.assert(
    fc.asyncProperty(change, async ([path, at, byte, length]) => {
      const bytes = readFileSync(path).subarray(0, 200 + length);
      bytes[at % bytes.length] = byte;
      writeFileSync(file, bytes);
      const error: unknown = await readAll(file).then(
        () => undefined,
        (reason: unknown) => reason,
      );
      expect(error === undefined || error instanceof SourceError).toBe(true);
    }),
    { numRuns: 100 },
  );
});

it('a MATLAB 7.3 file is rejected with conversion advice', async () => {
  const file = join(temporaryDirectory(), 'new.mat');
  writeFileSync(file, 'MATLAB 7.3 MAT-file, Platform: GLNXA64'.padEnd(1_000));
  await expect(readAll(file)).rejects.toThrow(/save\('walk\.mat', '-v7'\).*numpy\.savez/);
});

describe('per-frame strings', () => {
  const named = (lines: readonly string[]) => ({
    name: 'file',
    sizes: [lines.length],
    type: 'text' as const,
    part: (from: number, to: number) => lines.slice(from, to),
  });
  const long = 'a recording of the living room, 1 March.pcap';

  it('round-trip at any length', () => {
    const [file, expected] = [named([long, 'b']), [{ name: 'file', lines: [long, 'b'] }]];
    expect(readNumpy(Buffer.concat([...encodeNpz([file])]))).toEqual(expected);
    expect(readMatlab(Buffer.concat([...encodeMat([file])]))).toEqual(expected);
  });

  it.each([0, 6] as const)(
    'are intact or refused after any byte of an .npz at level %i has changed',
    { tags: 'slow' },
    (level) => {
      const arrays = [named([long, 'b']), { ...named(['c']), name: 'größe' }];
      const zip = Buffer.from(zipSync(unzipSync(Buffer.concat([...encodeNpz(arrays)])), { level }));
      const expected = [
        { name: 'file', lines: [long, 'b'] },
        { name: 'größe', lines: ['c'] },
      ];
      expect(readNumpy(zip)).toEqual(expected);
      const misreadOffsets = [...zip.keys()].filter((offset) => {
        try {
          return !isDeepStrictEqual(readNumpy(Buffer.from(zip.with(offset, zip[offset]! ^ 1))), expected);
        } catch (error) {
          return !(error instanceof SourceError);
        }
      });
      expect(misreadOffsets).toEqual([]);
    },
  );

  it('can outnumber the maximum argument count of a function', () => {
    const bytes = [...encodeMat([named(new Array<string>(200_000).fill('a'))])].reduce(
      (sum, { length }) => sum + length,
      0,
    );
    expect(bytes).toBeGreaterThan(400_000);
  });
});
