/** A fuzzer for capture parsers. Any input must be read and counted, in memory bounded by its length. */

import { detectFormat } from '../../../hardware/csi/capture.ts';
import { ReadBuffer, RecordScanner } from '../../../hardware/csi/scanner.ts';
import type { CsiFrame } from '../../../hardware/index.ts';
import { Noise } from '../../../hardware/noise.ts';
import {
  atherosRecord,
  buildPcap,
  buildPcapng,
  espCsi6Line,
  espCsiLine,
  feitRecord,
  intelRecord,
  nexmonDatagram,
  packet,
  picoFrame,
  toolLine,
} from './captures.ts';

type Draw = (below: number) => number;

/** Boundary values, which find more bugs than random ones. */
const boundaryValues = [0, 1, 2, 3, 4, 0x0a, 0x2c, 0x2d, 0x5b, 0x5d, 0x7f, 0x80, 0xbb, 0xff];

/** Picks a position to mutate. Half of all mutations hit the header, which holds the lengths. */
const pickPosition = (bytes: Uint8Array, draw: Draw): number =>
  draw(draw(2) === 0 ? Math.min(bytes.length, 120) : bytes.length);

const mutations: readonly ((bytes: Uint8Array, draw: Draw) => Uint8Array)[] = [
  (bytes, draw) => {
    for (let i = draw(4); i >= 0; i--) bytes[pickPosition(bytes, draw)] = draw(256);
    return bytes;
  },
  (bytes, draw) => {
    bytes[pickPosition(bytes, draw)] = boundaryValues[draw(boundaryValues.length)] ?? 0;
    return bytes;
  },
  (bytes, draw) => bytes.subarray(0, draw(bytes.length)),
  (bytes, draw) => bytes.subarray(draw(bytes.length)),
  (bytes, draw) => {
    const offset = draw(bytes.length);
    bytes.copyWithin(offset, Math.min(bytes.length, offset + 1 + draw(20)));
    return bytes;
  },
];

/** Reads all frames of a capture that arrives in two chunks. */
const readAll = (
  bytes: Uint8Array,
  splitOffset: number,
): { scanner: RecordScanner; frames: readonly CsiFrame[] } | undefined => {
  const pending = new ReadBuffer();
  pending.append(bytes.subarray(0, splitOffset));
  let detectedFormat = detectFormat(pending);
  if (detectedFormat === undefined) {
    pending.append(bytes.subarray(splitOffset));
    pending.isAtEnd = true;
    detectedFormat = detectFormat(pending);
    if (detectedFormat === undefined) return undefined;
  }
  const rest = pending.isAtEnd ? new Uint8Array() : bytes.subarray(splitOffset);
  pending.isAtEnd = false;
  const scanner = new RecordScanner(detectedFormat.reader, pending);
  return { scanner, frames: [...scanner.add(new Uint8Array()), ...scanner.add(rest), ...scanner.finish()] };
};

/** An upper bound on numbers per byte. The most compact format uses ten bits per number. */
const numbersPerByte = 1;

const findFault = (bytes: Uint8Array, splitOffset: number): string | undefined => {
  const read = readAll(bytes, splitOffset);
  if (read === undefined) return undefined;
  const { scanner, frames } = read;
  let numbers = 0;
  for (const { csi, tones, receivers, transmitters } of frames) {
    if (csi.length !== 2 * tones.length * receivers * transmitters) return 'a frame has another size than it says';
    numbers += csi.length;
  }
  if (numbers > numbersPerByte * bytes.length) return `${numbers} numbers of ${bytes.length} bytes`;
  if (scanner.counts.frames !== frames.length || scanner.counts.bytes !== bytes.length) return 'counts are wrong';
  return undefined;
};

const pair = { receivers: 1, transmitters: 1 };
const twice = (record: Uint8Array | string): Uint8Array => Buffer.concat([Buffer.from(record), Buffer.from(record)]);
const nexmon = (chip: number): Uint8Array => packet(nexmonDatagram({ chip, tones: 64 }));

const toneCount = (device: number): number => (device === 0x5300 ? 30 : 56);

/** Two-record captures in every variant of each format. They are small, so that most mutations hit parsed bytes. */
export const parsers: readonly (readonly [name: string, examples: readonly Uint8Array[]])[] = [
  ['Nexmon', [buildPcap([nexmon(0x65), nexmon(0x6a)]), buildPcapng([nexmon(0xdead), nexmon(0x77)], false)]],
  ['Intel 5300', [intelRecord(pair, [0]), intelRecord({ receivers: 3, transmitters: 1 }, [1, 2, 0])].map(twice)],
  ['ESP32', [toolLine({ pairs: 64 }), espCsiLine({ pairs: 64, secondary: 1 }), espCsi6Line({ pairs: 57 })].map(twice)],
  ['Atheros', [true, false].map((isLittle) => twice(atherosRecord({ ...pair, tones: 56 }, isLittle, 20)))],
  ['FeitCSI', [feitRecord({ ...pair, tones: 56 }), feitRecord({ ...pair, receivers: 2, tones: 52 })].map(twice)],
  [
    'PicoScenes',
    [0x9300, 0x5300, 0x2000, 0x1234].map((device) => twice(picoFrame(device, { ...pair, tones: toneCount(device) }))),
  ],
];

const describeError = (error: unknown): string =>
  error instanceof Error ? (error.stack ?? error.message) : String(error);

/** Reads `count` mutated captures. Returns the first failure with its bytes, or `undefined`. */
export const fuzzCaptures = (examples: readonly Uint8Array[], count: number, seed: number): string | undefined => {
  const noise = new Noise(seed);
  const draw: Draw = (below) => Math.floor(below * noise.uniform());
  for (let i = 0; i < count; i++) {
    const original = Uint8Array.from(examples[draw(examples.length)] ?? []);
    const bytes = mutations[draw(mutations.length)]?.(original, draw) ?? original;
    const splitOffset = draw(bytes.length + 1);
    let fault: string | undefined;
    try {
      fault = findFault(bytes, splitOffset);
    } catch (error) {
      fault = describeError(error);
    }
    if (fault !== undefined) return `case ${i}, cut at ${splitOffset}: ${fault}\n${Buffer.from(bytes).toString('hex')}`;
  }
  return undefined;
};
