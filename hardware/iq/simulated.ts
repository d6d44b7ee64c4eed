/** A simulated receiver of periodic pilots, with a channel, noise and a carrier frequency offset. */

import { sleepUnlessAborted } from '../../timing/waiting.ts';
import { Noise } from '../noise.ts';
import { type SampleBlock, type SampleSource, type SourceClock, SourceError, type Tuning } from '../ports.ts';
import { pilotSamples, fftSize, toSamples, usedTones } from './preamble.ts';

/** Response of a channel, such as one end of a `SimulatedChannel`. */
export interface ChannelResponse {
  /**
   * Returns the frequency response of 64 subcarriers in FFT order, as alternating real and imaginary parts. Its mean
   * power over time is 1.
   */
  responseAt(elapsedMs: number): Float64Array;
}

export interface SimulatedOptions {
  readonly channel: ChannelResponse;
  /** Seed of the receiver noise. Two radios on one channel need different seeds. */
  readonly seed: number;
  /** SNR of the samples of a pilot, for a channel with gain 1. The SNR of an estimate is 3.9 dB higher. */
  readonly snrDb: number;
  readonly cfoHz?: number;
  readonly rateHz?: number;
  readonly centerHz?: number;
  /** Time between two pilots, and before the first. */
  readonly everyMs?: number;
  /** Number of pilots after which a stream ends. */
  readonly frames?: number;
  readonly trainingPattern?: Uint8Array;
  /** With a clock, samples arrive in real time; without one, as fast as possible. */
  readonly clock?: SourceClock | undefined;
}

const blockSamples = 16_384;
/** Level of the signal, far below full scale as in a real receiver. */
const signalLevel = 0.1;
const msPerSecond = 1_000;
/** Size of the simulated buffer, ms; older samples are lost. */
const bufferMs = 500;
const halfSymbol = fftSize / 2;

/** Impulse response of a channel: echo `n` has a delay of n − 32 samples. */
const toImpulseResponse = (response: Float64Array): Float64Array => {
  const period = toSamples(response).map((value) => (value * Math.sqrt(usedTones.length)) / fftSize);
  return Float64Array.from(period, (_, i) => period[(i + fftSize) % (2 * fftSize)] ?? 0);
};

/** Echoes weaker than this (90 dB below the signal) are skipped to save time. */
const echoPowerMin = 1e-9;

/** Convolves `signal` with the echoes. The result begins 32 samples earlier and is 64 samples longer. */
const convolve = (signal: Float64Array, impulseResponse: Float64Array): Float64Array => {
  const receivedSamples = new Float64Array(signal.length + impulseResponse.length);
  for (let echo = 0; echo < impulseResponse.length; echo += 2) {
    const re = impulseResponse[echo] ?? 0;
    const im = impulseResponse[echo + 1] ?? 0;
    if (re * re + im * im < echoPowerMin) continue;
    for (let index = 0; index < signal.length; index += 2) {
      const i = signal[index] as number;
      const q = signal[index + 1] as number;
      receivedSamples[index + echo] = (receivedSamples[index + echo] as number) + i * re - q * im;
      receivedSamples[index + echo + 1] = (receivedSamples[index + echo + 1] as number) + i * im + q * re;
    }
  }
  return receivedSamples;
};

export class SimulatedSource implements SampleSource {
  readonly #options: SimulatedOptions;
  readonly #noise: Noise;
  readonly #pilot: Float64Array;
  readonly #pilotIntervalSamples: number;
  #tuning: Tuning;
  #nextSample = 0;
  #lastPilot: { readonly first: number; readonly samples: Float64Array } | undefined;

  constructor(options: SimulatedOptions) {
    const { seed, trainingPattern, rateHz = 20e6, centerHz = 2.412e9, everyMs = 10 } = options;
    this.#options = options;
    this.#noise = new Noise(seed);
    this.#pilot = pilotSamples(trainingPattern);
    this.#pilotIntervalSamples = Math.round((everyMs * rateHz) / msPerSecond);
    this.#tuning = { centerHz, rateHz, gainDb: undefined };
    if (!(this.#pilotIntervalSamples >= this.#pilot.length)) {
      throw new SourceError('OPTION_INVALID', 'every: pilots would overlap', { field: 'every' });
    }
  }

  async open(): Promise<Tuning> {
    const { clock } = this.#options;
    // In real time, start at the sample that corresponds to the clock, as if the receiver had been running all along.
    if (clock !== undefined && this.#nextSample === 0) {
      this.#nextSample = Math.floor((clock.elapsed() * this.#tuning.rateHz) / msPerSecond);
    }
    return this.#tuning;
  }

  /** Changes only the frequency, because the pilots are computed for a fixed rate. */
  async tune({ centerHz = this.#tuning.centerHz }: Partial<Tuning>): Promise<Tuning> {
    this.#tuning = { ...this.#tuning, centerHz };
    return this.#tuning;
  }

  async *stream(signal: AbortSignal): AsyncGenerator<SampleBlock, void> {
    const { frames = Number.POSITIVE_INFINITY } = this.#options;
    await this.open();
    const end = (Math.floor(this.#nextSample / this.#pilotIntervalSamples) + frames + 1) * this.#pilotIntervalSamples;
    while (!signal.aborted && this.#nextSample < end) {
      const droppedBefore = await this.#waitForNextBlock(signal);
      if (signal.aborted || this.#nextSample >= end) return;
      const firstSample = this.#nextSample;
      const iq = this.#generateSamples(firstSample, Math.min(blockSamples, end - firstSample));
      this.#nextSample += iq.length / 2;
      yield { iq, centerHz: this.#tuning.centerHz, rateHz: this.#tuning.rateHz, firstSample, droppedBefore };
    }
  }

  async close(): Promise<void> {}

  /** Waits until the next block is complete. Returns the number of samples lost because the reader was too slow. */
  async #waitForNextBlock(signal: AbortSignal): Promise<number> {
    const { clock } = this.#options;
    if (clock === undefined) return 0;
    const samplesPerMs = this.#tuning.rateHz / msPerSecond;
    const blockReadyInMs = (this.#nextSample + blockSamples) / samplesPerMs - clock.elapsed();
    if (blockReadyInMs > 0) await sleepUnlessAborted(clock, blockReadyInMs, signal);
    if (blockReadyInMs > -bufferMs) return 0;
    const lostSamples = Math.floor(-blockReadyInMs * samplesPerMs);
    this.#nextSample += lostSamples;
    return lostSamples;
  }

  #generateSamples(firstSample: number, samples: number): Float32Array {
    const noiseAmplitude = signalLevel * Math.sqrt(10 ** (-this.#options.snrDb / 10) / 2);
    const noise = this.#noise;
    const iq = new Float32Array(2 * samples);
    for (let i = 0; i < iq.length; i++) iq[i] = noiseAmplitude * noise.gaussian();
    const interval = this.#pilotIntervalSamples;
    for (
      let pilotIndex = Math.max(1, Math.floor(firstSample / interval));
      pilotIndex * interval - halfSymbol < firstSample + samples;
      pilotIndex++
    ) {
      this.#addPilot(iq, firstSample, pilotIndex * interval - halfSymbol);
    }
    return iq;
  }

  /**
   * Adds a pilot to the block that begins at sample `firstSample`. The pilot's first echo arrives at sample `start`.
   */
  #addPilot(iq: Float32Array, firstSample: number, start: number): void {
    if (this.#lastPilot?.first !== start) this.#lastPilot = { first: start, samples: this.#applyChannel(start) };
    const { samples } = this.#lastPilot;
    const shift = 2 * (start - firstSample);
    for (let i = Math.max(0, -shift); i < samples.length && i + shift < iq.length; i++) {
      iq[i + shift] = (iq[i + shift] as number) + (samples[i] as number);
    }
  }

  #applyChannel(start: number): Float64Array {
    const { channel, cfoHz = 0 } = this.#options;
    const { rateHz } = this.#tuning;
    const receivedSamples = convolve(
      this.#pilot,
      toImpulseResponse(channel.responseAt((start / rateHz) * msPerSecond)),
    );
    const rotation = (2 * Math.PI * cfoHz) / rateHz;
    for (let index = 0; index < receivedSamples.length; index += 2) {
      const angle = rotation * (index / 2);
      const re = signalLevel * Math.cos(angle);
      const im = signalLevel * Math.sin(angle);
      const i = receivedSamples[index] as number;
      const q = receivedSamples[index + 1] as number;
      receivedSamples[index] = i * re - q * im;
      receivedSamples[index + 1] = i * im + q * re;
    }
    return receivedSamples;
  }
}
