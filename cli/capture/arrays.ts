/**
 * Implements `capture --npz` and `--mat`, which write all frames as one array of frames × receivers × transmitters ×
 * tones. A tone is an OFDM subcarrier. Complex values are stored as interleaved real and imaginary parts.
 */
import { closeSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { FileError } from '../../cluster/errors.ts';
import { measuredTones } from '../../hardware/csi/measured.ts';
import { csiScaleOf } from '../../hardware/csi/scale.ts';
import type { CsiFrame } from '../../hardware/ports.ts';
import { type ArrayToWrite, longestLineLength, product } from '../../hardware/saved/arrays.ts';
import { encodeMat } from '../../hardware/saved/matlab.ts';
import { encodeNpz } from '../../hardware/saved/numpy.ts';
import { numericDetailNames, textDetailNames } from '../../hardware/saved/savedFrames.ts';
import { subcarrierSpacingHz, toneNames } from './csv.ts';

interface BufferedFrame {
  readonly frame: Omit<CsiFrame, 'csi'>;
  /** The index in the output array of each of the frame's tones. */
  readonly toneIndices: Int32Array;
  /** The channel values, with NaN where nothing was measured. */
  readonly csi: Float32Array;
  readonly scale: number | undefined;
}

/**
 * Maximum file size per format. ZIP uses 32-bit sizes, and MAT files older than version 7.3 are limited to 2 GB per
 * variable.
 */
const fileBytesMax = { npz: 2 ** 32 - 1, mat: 2 ** 31 - 1 } as const;
const bytesPerNumber = { complex64: 8, float64: 8, int16: 2 } as const;
/** Returns an upper bound on the size of one element. Strings are largest in an `.npz`, at four bytes per character. */
const elementBytes = (array: ArrayToWrite): number =>
  array.type === 'text' ? 4 * longestLineLength(array) : bytesPerNumber[array.type];
/** An upper bound on the size of the header that precedes each array. */
const headerBytesMax = 1_024;

export class FrameArrays {
  readonly #rows: BufferedFrame[] = [];
  /** Maps each tone name to its subcarrier number, its offset from the carrier and its index in the output array. */
  readonly #tones = new Map<string, { readonly tone: number; readonly hz: number; readonly index: number }>();
  /** Caches the tone indices. The keys are the `tones` array, which many frames share, and the channel bandwidth. */
  readonly #toneIndexCache = new WeakMap<Int16Array, Map<number | undefined, Int32Array>>();
  readonly #isScaled: boolean;
  #receivers = 0;
  #transmitters = 0;

  /** @param isScaled whether the frame values have already been scaled */
  constructor(isScaled: boolean) {
    this.#isScaled = isScaled;
  }

  add(frame: CsiFrame): void {
    const { csi, ...metadata } = frame;
    const measuredMask = measuredTones(frame);
    const values = new Float32Array(csi);
    for (let i = 0; i < values.length; i++)
      if (measuredMask[Math.floor(i / 2) % measuredMask.length] === 0) values[i] = Number.NaN;
    this.#rows.push({
      frame: metadata,
      toneIndices: this.#toneIndicesOf(frame),
      csi: values,
      scale: this.#isScaled ? 1 : csiScaleOf(frame),
    });
    this.#receivers = Math.max(this.#receivers, frame.receivers);
    this.#transmitters = Math.max(this.#transmitters, frame.transmitters);
  }

  #toneIndicesOf(frame: CsiFrame): Int32Array {
    const indicesByBandwidth = this.#toneIndexCache.get(frame.tones) ?? new Map<number | undefined, Int32Array>();
    const toneIndices =
      indicesByBandwidth.get(frame.bandwidthMhz) ??
      Int32Array.from(toneNames(frame), (name, i) => {
        const tone = frame.tones[i] ?? 0;
        const entry = this.#tones.get(name) ?? { tone, hz: tone * subcarrierSpacingHz(frame), index: this.#tones.size };
        this.#tones.set(name, entry);
        return entry.index;
      });
    this.#toneIndexCache.set(frame.tones, indicesByBandwidth.set(frame.bandwidthMhz, toneIndices));
    return toneIndices;
  }

  get #shape(): readonly [number, number, number] {
    return [this.#receivers, this.#transmitters, this.#tones.size];
  }

  /** Returns the values of a range of frames, with NaN where a frame lacks an antenna or tone. */
  #csiValues(from: number, to: number): Float32Array {
    const [receivers, transmitters, tones] = this.#shape;
    const valuesPerFrame = receivers * transmitters * tones;
    const values = new Float32Array(2 * valuesPerFrame * (to - from)).fill(Number.NaN);
    for (const [rowIndex, { frame, toneIndices, csi }] of this.#rows.slice(from, to).entries()) {
      for (let i = 0; i < csi.length / 2; i++) {
        const antennaPair = Math.floor(i / toneIndices.length);
        const receiver = Math.floor(antennaPair / frame.transmitters);
        const transmitter = antennaPair % frame.transmitters;
        const offset = (receiver * transmitters + transmitter) * tones + (toneIndices[i % toneIndices.length] ?? 0);
        values[2 * (rowIndex * valuesPerFrame + offset)] = csi[2 * i] ?? Number.NaN;
        values[2 * (rowIndex * valuesPerFrame + offset) + 1] = csi[2 * i + 1] ?? Number.NaN;
      }
    }
    return values;
  }

  /** Returns one array for each per-frame field, omitting fields that no frame has. */
  #perFrameArrays(): ArrayToWrite[] {
    const sizes = [this.#rows.length];
    const numericFieldArrays = (name: string, readField: (row: BufferedFrame) => unknown): ArrayToWrite[] => {
      const readNumber = (row: BufferedFrame): number => {
        const fieldValue = readField(row);
        return typeof fieldValue === 'number' ? fieldValue : Number.NaN;
      };
      if (this.#rows.every((row) => Number.isNaN(readNumber(row)))) return [];
      const part = (from: number, to: number) => Float64Array.from(this.#rows.slice(from, to), readNumber);
      return [{ name, sizes, type: 'float64', part }];
    };
    const stringFieldArrays = (name: string, readField: (row: BufferedFrame) => unknown): ArrayToWrite[] => {
      if (this.#rows.every((row) => readField(row) === undefined)) return [];
      const part = (from: number, to: number) => this.#rows.slice(from, to).map((row) => String(readField(row) ?? ''));
      return [{ name, sizes, type: 'text', part }];
    };
    return [
      ...numericFieldArrays('time_us', ({ frame }) => frame.timeUs),
      ...numericFieldArrays('rssi', ({ frame }) => frame.rssiDbm),
      ...numericFieldArrays('noise', ({ frame }) => frame.noiseDbm),
      ...numericFieldArrays('snr', ({ frame }) => frame.snrDb),
      ...numericFieldArrays('scale', ({ scale }) => scale),
      ...numericFieldArrays('channel', ({ frame }) => frame.channel),
      ...numericFieldArrays('bandwidth', ({ frame }) => frame.bandwidthMhz),
      ...numericDetailNames.flatMap((name) => numericFieldArrays(name, ({ frame }) => frame.details[name])),
      ...stringFieldArrays('sender', ({ frame }) => frame.sender),
      ...textDetailNames.flatMap((name) => stringFieldArrays(name, ({ frame }) => frame.details[name])),
      ...stringFieldArrays('format', ({ frame }) => frame.format),
    ];
  }

  /**
   * Writes all buffered frames to a NumPy or MATLAB file.
   * @throws FileError if the array is too large, or the system error if the file cannot be written
   */
  write(path: string, kind: 'npz' | 'mat'): void {
    const sizes = [this.#rows.length, ...this.#shape];
    const tones = [...this.#tones.values()];
    const arrays: readonly ArrayToWrite[] = [
      { name: 'csi', sizes, type: 'complex64', part: (from, to) => this.#csiValues(from, to) },
      {
        name: 'tones',
        sizes: [tones.length],
        type: 'int16',
        part: (from, to) => Int16Array.from(tones.slice(from, to), ({ tone }) => tone),
      },
      {
        name: 'tone_hz',
        sizes: [tones.length],
        type: 'float64',
        part: (from, to) => Float64Array.from(tones.slice(from, to), ({ hz }) => hz),
      },
      ...this.#perFrameArrays(),
    ];
    const bytes = arrays.reduce((sum, array) => sum + headerBytesMax + elementBytes(array) * product(array.sizes), 0);
    if (bytes > fileBytesMax[kind])
      throw new FileError(
        path,
        '',
        `expected up to ${kind === 'npz' ? 4 : 2} GB, got an array of ${sizes.join(' × ')}; select fewer frames with --only, --sender or --frames`,
      );
    const fd = openSync(path, 'w');
    try {
      // `writeFileSync` is used because `writeSync` may write only part of its input.
      for (const part of kind === 'npz' ? encodeNpz(arrays) : encodeMat(arrays)) writeFileSync(fd, part);
    } catch (error) {
      // The incomplete file is removed, because it could be mistaken for a complete one.
      rmSync(path, { force: true });
      throw error;
    } finally {
      closeSync(fd);
    }
  }
}
