/** A receiver that delivers raw samples in virtual time, through the same decoder as a node's pipe. */
import type { OpenRadio } from '../../../actors/radio/sampling.ts';
import { pilotSamples } from '../../../hardware/index.ts';
import { parseDatatypeName } from '../../../hardware/iq/datatypes.ts';
import { IqCsiSource } from '../../../hardware/iq/iqCsi.ts';
import { PipedSource } from '../../../hardware/iq/pipedSource.ts';
import { pilotSignature } from '../../../hardware/iq/signature.ts';
import { Noise } from '../../../hardware/noise.ts';
import type { SourceClock } from '../../../hardware/ports.ts';
import { sleepUnlessAborted } from '../../../timing/waiting.ts';
import { encode, type SampleType } from './byteStream.ts';
import { pilotSpacing, receive } from './reception.ts';

const pilotIntervalMs = 20;
const rateHz = (1_000 * pilotSpacing) / pilotIntervalMs;

export interface Delivery {
  readonly type?: SampleType;
  /** The driver delivers blocks of this duration. */
  readonly blockMs?: number;
  /** The pipe splits each block into chunks of this size. */
  readonly chunkBytes?: number;
  /** Each block is late by a random time up to this. */
  readonly jitterMs?: number;
  /** The real sample rate, relative to the configured one. */
  readonly speed?: number;
}

export class LiveRadio {
  /** Changes the samples of one pilot interval, which the stream repeats. */
  distort = (iq: Float32Array): Float32Array => iq;
  /** Nothing is delivered before this time. */
  stalledUntilMs = 0;
  /** This many ms of samples are dropped without notice before the next block. */
  lostMs = 0;
  /** This many bytes are inserted before the next block. */
  strayBytes = 0;
  /** The samples that were converted to floats, including those of alignment trials. */
  decodedMs = 0;
  readonly #senderMac: () => Uint8Array;
  readonly #delivery: Required<Delivery>;
  /** When each pilot interval in the stream was received. */
  readonly #intervalTimesMs: number[] = [];

  constructor(senderMac: () => Uint8Array, delivery: Delivery = {}) {
    this.#senderMac = senderMac;
    this.#delivery = { type: 'ci8', blockMs: 20, chunkBytes: 4_099, jitterMs: 0, speed: 1, ...delivery };
  }

  /** Returns when a sample of the stream was really received, on the node's monotonic clock. */
  timeOf(sample: number): number {
    return this.#intervalTimesMs[Math.floor(sample / pilotSpacing)]! + (1_000 * (sample % pilotSpacing)) / rateHz;
  }

  readonly open: OpenRadio = async (_source, { clock, trainingPattern = new Uint8Array() }, _signal, gate) => {
    const pilot = pilotSamples(trainingPattern, pilotSignature(trainingPattern, this.#senderMac()));
    const interval = receive({ pilot, pilots: 1, level: 0.2 }).subarray(0, 2 * pilotSpacing);
    const realType = parseDatatypeName(this.#delivery.type)!;
    const decode: typeof realType.decode = (bytes, output) => {
      this.decodedMs += (1_000 * bytes.length) / realType.bytesPerSample / rateHz;
      return realType.decode(bytes, output);
    };
    const open = async (signal: AbortSignal) => this.#chunks(interval, clock, signal);
    const samples = new PipedSource({ open, datatype: { ...realType, decode }, rateHz, centerHz: 0, trainingPattern });
    return new IqCsiSource(samples, { trainingPattern }, clock, gate);
  };

  async *#chunks(interval: Float32Array, clock: SourceClock, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    const { blockMs, chunkBytes, jitterMs, speed, type } = this.#delivery;
    const encoded = new Map<LiveRadio['distort'], Buffer>();
    const random = new Noise(1);
    // Like the reader of a real pipe, this overwrites each chunk with the next one.
    const chunk = Buffer.alloc(chunkBytes);
    for (let timeMs = clock.elapsed(); !signal.aborted; ) {
      const parts: Buffer[] = [Buffer.alloc(this.strayBytes)];
      if (!encoded.has(this.distort)) encoded.set(this.distort, encode(this.distort(interval), type));
      timeMs += this.lostMs;
      this.strayBytes = 0;
      this.lostMs = 0;
      for (let ms = 0; ms < blockMs; ms += pilotIntervalMs, timeMs += pilotIntervalMs / speed) {
        this.#intervalTimesMs.push(timeMs);
        parts.push(encoded.get(this.distort)!);
      }
      const waitMs = Math.max(timeMs + jitterMs * random.uniform(), this.stalledUntilMs) - clock.elapsed();
      if (waitMs > 0) await sleepUnlessAborted(clock, waitMs, signal);
      const block = Buffer.concat(parts);
      for (let from = 0; from < block.length; from += chunkBytes) yield chunk.subarray(0, block.copy(chunk, 0, from));
    }
  }
}
