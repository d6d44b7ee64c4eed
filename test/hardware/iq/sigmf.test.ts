import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { addAbortSignal, PassThrough, Readable } from 'node:stream';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { iqCsi, openSamples, SourceError } from '../../../hardware/index.ts';
import { parseDatatypeName } from '../../../hardware/iq/datatypes.ts';
import { PipedSource } from '../../../hardware/iq/pipedSource.ts';
import { parseSigmf } from '../../../hardware/iq/sigmf.ts';
import { Noise } from '../../../hardware/noise.ts';
import { createClock } from '../../../index.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { collect, joined, never, pilots } from '../../support/hardware/samples.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

/** `npm run test:long` uses thousands of runs. */
const numRuns = Number(process.env.RUNS ?? 200);

const world = { clock: createClock() };
const read = async (location: string) => {
  const source = openSamples(location, world);
  try {
    const tuning = await source.open(never);
    const blocks = await collect(source.stream(never));
    return { tuning, blocks, iq: [...joined(blocks.map(({ iq }) => iq))] };
  } finally {
    await source.close();
  }
};
const codeOf = async (location: string): Promise<string> => {
  try {
    await read(location);
    return 'none';
  } catch (error) {
    return error instanceof SourceError ? error.code : String(error);
  }
};

interface Written {
  readonly global?: object;
  readonly captures?: readonly object[];
  readonly data?: Uint8Array;
  readonly name?: string;
}
/** Writes a recording and returns the path of its metadata file. */
const sigmf = ({ global = {}, captures = [], data = new Uint8Array(), name = 'one.sigmf-data' }: Written): string => {
  const dir = temporaryDirectory();
  const meta = { global: { 'core:datatype': 'ci8', 'core:version': '1.2.5', 'core:sample_rate': 1e6, ...global } };
  writeFileSync(join(dir, 'one.sigmf-meta'), JSON.stringify({ ...meta, captures, annotations: [] }));
  writeFileSync(join(dir, name), data);
  return join(dir, 'one.sigmf-meta');
};
const bytes = (...values: number[]): Uint8Array => Uint8Array.from(values);

describe('datatypes', () => {
  type Write = (view: DataView, at: number, value: number, little: boolean) => void;
  const written: readonly (readonly [kind: string, size: number, write: Write])[] = [
    ['i8', 1, (view, at, value) => view.setInt8(at, value * 2 ** 7)],
    ['u8', 1, (view, at, value) => view.setUint8(at, value * 2 ** 7 + 127.5)],
    ['i16', 2, (view, at, value, little) => view.setInt16(at, value * 2 ** 15, little)],
    ['u16', 2, (view, at, value, little) => view.setUint16(at, value * 2 ** 15 + 32_767.5, little)],
    ['i32', 4, (view, at, value, little) => view.setInt32(at, value * 2 ** 31, little)],
    ['u32', 4, (view, at, value, little) => view.setUint32(at, value * 2 ** 31 + 2 ** 31, little)],
    ['f32', 4, (view, at, value, little) => view.setFloat32(at, value, little)],
    ['f64', 8, (view, at, value, little) => view.setFloat64(at, value, little)],
  ];
  const cases = written.flatMap(([kind, size, write]) =>
    ['c', 'r'].flatMap((shape) => ['_le', '_be'].map((order) => [`${shape}${kind}${order}`, size, write] as const)),
  );

  it.each(cases)('%s is converted to floats with full scale 1', (name, size, write) => {
    const view = new DataView(new ArrayBuffer(17));
    const little = name.endsWith('_le');
    // Use an unaligned offset, as after a header.
    write(view, 1, 0.5, little);
    write(view, 1 + size, -0.25, little);
    const iq = parseDatatypeName(name)!.decode(new Uint8Array(view.buffer, 1, 2 * size));
    const expected = name.startsWith('c') ? [0.5, -0.25] : [0.5, 0, -0.25, 0];
    expect(iq).toHaveLength(expected.length);
    for (const [i, value] of iq.entries()) expect(value).toBeCloseTo(expected[i]!, 2);
  });

  it('are recognised by common aliases, and unknown names are rejected', () => {
    expect(['cs16', 'sc16', 'fc32', 'cu8'].map((name) => parseDatatypeName(name)?.name)).toEqual([
      'ci16_le',
      'ci16_le',
      'cf32_le',
      'cu8',
    ]);
    for (const name of ['ci12', 'ci16_xe', 'constructor', '', 'f32']) expect(parseDatatypeName(name)).toBeUndefined();
  });
});

describe('a SigMF recording', () => {
  it('is read segment by segment, skipping headers and trailer and reporting gaps', async () => {
    const location = sigmf({
      global: { 'core:trailing_bytes': 1, 'core:dataset': 'other.bin' },
      captures: [
        { 'core:sample_start': 0, 'core:header_bytes': 3, 'core:frequency': 2.412e9 },
        { 'core:sample_start': 2, 'core:header_bytes': 2, 'core:frequency': 5.18e9, 'core:global_index': 10 },
      ],
      data: bytes(9, 9, 9, 1, 2, 3, 4, 9, 9, 5, 6, 9),
      name: 'other.bin',
    });
    const { blocks, tuning } = await read(location);
    expect(tuning).toEqual({ centerHz: 2.412e9, rateHz: 1e6, gainDb: undefined });
    expect(blocks.map(({ iq, ...rest }) => ({ ...rest, iq: [...iq].map((value) => value * 128) }))).toEqual([
      { iq: [1, 2, 3, 4], centerHz: 2.412e9, rateHz: 1e6, firstSample: 0, droppedBefore: 0 },
      { iq: [5, 6], centerHz: 5.18e9, rateHz: 1e6, firstSample: 10, droppedBefore: 8 },
    ]);
  });

  it('with several channels yields the requested channel', async () => {
    const location = sigmf({ global: { 'core:num_channels': 2 }, data: bytes(1, 2, 3, 4, 5, 6, 7, 8) });
    expect((await read(location)).iq.map((value) => value * 128)).toEqual([1, 2, 5, 6]);
    expect((await read(`${location}?channel=1`)).iq.map((value) => value * 128)).toEqual([3, 4, 7, 8]);
    expect(await codeOf(`${location}?channel=2`)).toBe('NO_SUCH_CHANNEL');
  });

  it('that is part of a series counts from its offset', async () => {
    const captures = [{ 'core:sample_start': 1_000 }];
    const location = sigmf({ global: { 'core:offset': 1_000 }, captures, data: bytes(1, 2) });
    expect((await read(location)).blocks[0]).toMatchObject({ firstSample: 1_000, droppedBefore: 0 });
  });

  it('is checked against its sha512, headers and trailer included', { tags: 'slow' }, async () => {
    const data = Uint8Array.from({ length: 300_001 }, (_, i) => i * 7);
    const sha512 = createHash('sha512').update(data).digest('hex');
    const captures = [{ 'core:sample_start': 0, 'core:header_bytes': 5 }];
    const global = { 'core:sha512': sha512, 'core:trailing_bytes': 4 };
    expect(await codeOf(sigmf({ global, captures, data }))).toBe('none');
    data[300_000] = 1;
    expect(await codeOf(sigmf({ global, captures, data }))).toBe('SAMPLES_DAMAGED');
  });

  it.each([
    ['global.core:datatype', { global: { 'core:datatype': 'ci17' } }],
    ['global.core:sha512', { global: { 'core:sha512': 'beef' } }],
    ['global.core:dataset', { global: { 'core:dataset': '../secret' } }],
    ['global.core:extensions', { global: { 'core:extensions': [{ name: 'odd', version: '1.0.0', optional: false }] } }],
    ['global.core:metadata_only', { global: { 'core:metadata_only': true } }],
    ['captures.0.core:sample_start', { captures: [{ 'core:sample_start': -1 }] }],
    ['captures.1.core:sample_start', { captures: [{ 'core:sample_start': 2 }, { 'core:sample_start': 1 }] }],
  ])('with an invalid %s is rejected, naming the field', async (field, written) => {
    await expect(read(sigmf(written))).rejects.toMatchObject({ code: 'SIGMF_INVALID', details: { field } });
  });

  it.each<readonly [string, (meta: { global: object }) => unknown]>([
    ['in an object beside its schema', (meta) => ({ schema: { global: { type: 'dict' } }, _metadata: meta })],
    ['in a list', (meta) => [meta]],
    ['without its parts', ({ global }) => global],
  ])('is read when its metadata is %s', async (_, wrap) => {
    const location = sigmf({ data: bytes(1, 2) });
    writeFileSync(location, JSON.stringify(wrap(JSON.parse(readFileSync(location, 'utf8')))));
    expect((await read(location)).blocks).toHaveLength(1);
  });

  it('of doubles declared as floats is read as doubles', async () => {
    const location = sigmf({
      global: { 'core:datatype': 'cf32' },
      data: new Uint8Array(Float64Array.of(0.5, 0.25).buffer),
    });
    const meta = JSON.parse(readFileSync(location, 'utf8'));
    writeFileSync(
      location,
      JSON.stringify({ ...meta, annotations: [{ 'core:sample_start': 0, 'core:sample_count': 1 }] }),
    );
    expect([...((await read(location)).blocks[0]?.iq ?? [])]).toEqual([0.5, 0.25]);
  });

  it('with invalid metadata names the file in the error', async () => {
    const location = sigmf({ global: { 'core:datatype': 'ci17' } });
    await expect(read(location)).rejects.toThrow(`${location}: global.core:datatype: unknown datatype ci17`);
    writeFileSync(location, '{"a":1}');
    await expect(read(location)).rejects.toThrow(`${location}: global: this JSON does not describe a recording`);
  });

  it('is rejected if its data file is truncated or missing', async () => {
    expect(await codeOf(sigmf({ captures: [{ 'core:sample_start': 5 }], data: bytes(1, 2) }))).toBe(
      'SAMPLES_TRUNCATED',
    );
    expect(await codeOf(sigmf({ name: 'elsewhere' }))).toBe('NO_SUCH_SOURCE');
    expect(await codeOf(join(temporaryDirectory(), 'none.sigmf-meta'))).toBe('NO_SUCH_SOURCE');
  });

  it('throws only SourceError, whatever its metadata contains', { tags: 'slow' }, () => {
    const good = JSON.stringify({
      global: { 'core:datatype': 'ci16_le', 'core:version': '1.2.5', 'core:num_channels': 1, 'core:offset': 0 },
      captures: [{ 'core:sample_start': 0, 'core:header_bytes': 4 }],
    });
    const survives = (text: string): void => {
      try {
        parseSigmf(text);
      } catch (error) {
        if (!(error instanceof SourceError)) throw error;
      }
    };
    // Mutate a thousand texts per seed, because generating each with fast-check takes longer than parsing it.
    const runs = fc.property(fc.integer({ min: 0 }), (seed) => {
      const noise = new Noise(seed);
      const below = (bound: number): number => Math.floor(bound * noise.uniform());
      for (let n = 0; n < 1_000; n++) {
        let text = good;
        for (let edits = below(4); edits >= 0; edits--) {
          const [from, to] = [below(text.length), below(text.length)];
          const put = below(2) === 0 ? String.fromCharCode(below(128)) : good.slice(to, to + below(12));
          text = text.slice(0, from) + put + text.slice(from + below(6));
        }
        survives(text);
      }
    });
    fc.assert(runs, { numRuns: 20 });
    const value = fc.oneof(fc.double(), fc.string(), fc.constantFrom(null, true, [], {}, [[]], 2 ** 53, -1));
    const record = fc.record({
      'core:datatype': fc.oneof(fc.constant('cu8'), value),
      'core:version': fc.oneof(fc.constant('1.2.5'), value),
      'core:offset': value,
      'core:extensions': value,
    });
    const shaped = fc.record({
      global: record,
      captures: fc.oneof(value, fc.array(fc.dictionary(fc.constant('core:sample_start'), value))),
    });
    fc.assert(
      fc.property(shaped, (json) => survives(JSON.stringify(json))),
      { numRuns },
    );
  });
});

describe('a raw file', () => {
  const write = (name: string, data: Uint8Array): string => {
    const path = join(temporaryDirectory(), name);
    writeFileSync(path, data);
    return path;
  };

  it('takes its format from its name or from options', async () => {
    const named = await read(write('walk_2.5Msps_ci16le.dat', bytes(0, 64, 0, 192)));
    expect(named).toMatchObject({ tuning: { rateHz: 2.5e6 }, iq: [0.5, -0.5] });
    const explicit = await read(`${write('a?b.raw', bytes(64, 192))}?type=ci8&rate=20e6&freq=2412e6`);
    expect(explicit).toMatchObject({ tuning: { rateHz: 20e6, centerHz: 2.412e9 }, iq: [0.5, -0.5] });
  });

  it('with an unknown format is rejected with the option to add', async () => {
    const path = write('plain.raw', bytes(1, 2));
    await expect(read(path)).rejects.toThrow(/\?type=/);
    await expect(read(`${path}?type=ci8`)).rejects.toThrow(/\?rate=/);
    expect(await codeOf(sigmf({ global: { 'core:sample_rate': undefined } }))).toBe('RATE_UNKNOWN');
    expect(await codeOf(`${path}?type=ci8&rate=fast`)).toBe('OPTION_INVALID');
    expect(await codeOf(`${path}?type=ci8&rate=1e6&gian=3`)).toBe('OPTION_INVALID');
    expect(await codeOf(`${temporaryDirectory()}?type=ci8&rate=1e6`)).toBe('NO_SUCH_SOURCE');
  });

  it('yields the same frames as the samples it was made from', async () => {
    const { iq } = await pilots({ seed: 6, snrDb: 25, frames: 5 });
    const path = write('five_20msps.cf32', new Uint8Array(iq.buffer));
    const csi = iqCsi(openSamples(path, world));
    expect(await collect(csi.frames(never))).toHaveLength(5);
    await csi.close();
  });
});

describe('a pipe', () => {
  const datatype = parseDatatypeName('ci16_be')!;
  const piped = (input: Readable) =>
    new PipedSource({ open: async (signal) => addAbortSignal(signal, input), datatype, rateHz: 1e6, centerHz: 0 });

  it('yields whole samples regardless of write sizes, and ends with its writer', async () => {
    const parts = [bytes(64, 0, 192), bytes(0, 32), bytes(0, 224, 0, 1)];
    const all = await collect(piped(Readable.from(parts)).stream(never));
    expect(all.map(({ firstSample, iq }) => [firstSample, ...iq])).toEqual([
      [0, 0.5, -0.5],
      [1, 0.25, -0.25],
    ]);
  });

  it('ends when the signal aborts, and reports a stream error', async () => {
    const stop = new AbortController();
    const blocks = collect(piped(new PassThrough()).stream(stop.signal));
    stop.abort();
    expect(await blocks).toEqual([]);
    const broken = new PassThrough();
    const lost = expect(collect(piped(broken).stream(never))).rejects.toMatchObject({ code: 'SOURCE_LOST' });
    broken.destroy(new Error('gone'));
    await lost;
  });
});

describe('a simulated radio', () => {
  it('keeps pace with a clock, and drops samples that are not read in time', async () => {
    const clock = createVirtualClock();
    await clock.advance(60_000);
    const source = openSamples('sim:?live&every=1', { clock });
    const blocks = source.stream(never)[Symbol.asyncIterator]();
    const first = blocks.next();
    await clock.advance(1);
    expect((await first).value).toMatchObject({ firstSample: 60_000 * 20_000, droppedBefore: 0 });
    await clock.advance(1_000);
    expect((await blocks.next()).value?.droppedBefore).toBeGreaterThan(0.9 * 1_000 * 20_000);
    const brief = openSamples('sim:?live&frames=2&every=1', { clock }).stream(never)[Symbol.asyncIterator]();
    const some = brief.next();
    await clock.advance(1);
    expect((await some).done).toBe(false);
    await clock.advance(1_000);
    expect((await brief.next()).done).toBe(true);
  });

  it('is reproducible from its seed', async () => {
    const location = 'sim:?seed=3&frames=2&every=0.1&snr=15&cfo=1e4';
    expect((await read(location)).iq).toEqual((await read(location)).iq);
    expect((await read(location)).iq).not.toEqual((await read(location.replace('3', '4'))).iq);
  });
});
