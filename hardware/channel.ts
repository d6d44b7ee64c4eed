/**
 * A simulated, seeded radio channel between a device and a validator. It models multipath fading caused by a person
 * walking through a room: Clarke's model as a sum of sinusoids, with an exponential power delay profile as in the IEEE
 * 802.11n channel models. Both ends measure the same channel, apart from their receiver noise.
 *
 * A *tone* is an OFDM subcarrier, and a *tap* is one delayed path of the signal.
 */
import { fftIndex, fftSize, usedTones } from './iq/preamble.ts';
import { Noise } from './noise.ts';
import { type CsiFrame, frameDefaults } from './ports.ts';

/** Number of multipath taps. They are delayed by 0 to 7 samples of 50 ns, as in a large room. */
const tapCount = 8;
/** Number of sinusoids summed for each tap, enough to approximate Rayleigh fading. */
const sinusoidsPerTap = 8;
/** Delay at which the power has fallen to 1/e, in samples. This is 125 ns, which is typical of an office. */
const decaySamples = 2.5;

/** Number of noise seeds reserved per channel, so that channels with adjacent seeds do not share a generator. */
const noiseSeedsPerChannel = 64;

interface ChannelOptions {
  readonly seed: number;
  /** Maximum Doppler shift (speed / wavelength). Default: 8 Hz, a slow walk at 2.4 GHz. Use 0 for a static channel. */
  readonly dopplerHz?: number;
  /** Mean SNR of a tone in one frame. Default: 20. */
  readonly snrDb?: number;
  /** Number of antennas. Default: one at the device, two at the validator. */
  readonly deviceAntennas?: number;
  readonly validatorAntennas?: number;
  /** Number of spatial streams that each end transmits from its first antennas. Default: one per antenna. */
  readonly streams?: number;
  /**
   * If false, the two ends measure different channels, as they would with mismatched filters or a man in the middle.
   */
  readonly isReciprocal?: boolean;
}

/** The channel as measured at one end. */
export interface ChannelEnd {
  readonly receivers: number;
  readonly transmitters: number;
  /** The channel without noise: real and imaginary parts of 64 tones in FFT order (0…31, −32…−1), mean power 1. */
  responseAt(elapsedMs: number, receiver?: number, transmitter?: number): Float64Array;
  /** Returns the channel estimate for a frame received at this time. Each call draws new noise. */
  frameAt(elapsedMs: number): CsiFrame;
}

export interface SimulatedChannel {
  readonly device: ChannelEnd;
  readonly validator: ChannelEnd;
  /**
   * Returns an eavesdropper with as many antennas as the validator, whose complex gains have the given correlation with
   * the validator's.
   */
  eavesdropper(correlation: number): ChannelEnd;
}

/** Creates a channel. The same options always produce the same channel and noise. */
export const createChannel = ({
  seed,
  dopplerHz = 8,
  snrDb = 20,
  deviceAntennas = 1,
  validatorAntennas = 2,
  streams = Number.POSITIVE_INFINITY,
  isReciprocal = true,
}: ChannelOptions): SimulatedChannel => {
  let generatorCount = 0;
  const createNoise = (): Noise =>
    new Noise((seed * noiseSeedsPerChannel + generatorCount++) % Number.MAX_SAFE_INTEGER);
  const createPaths = (noise: Noise): FadingPaths =>
    Array.from({ length: validatorAntennas }, () =>
      Array.from({ length: deviceAntennas }, () => new Fading(noise, dopplerHz)),
    );
  const paths = createPaths(createNoise());
  const reversePaths = isReciprocal ? paths : createPaths(createNoise());
  return {
    device: new SimulatedChannelEnd({ paths: reversePaths, isDevice: true, streams, noise: createNoise(), snrDb }),
    validator: new SimulatedChannelEnd({ paths, isDevice: false, streams, noise: createNoise(), snrDb }),
    eavesdropper: (correlation) => {
      const eavesdropper = { paths: createPaths(createNoise()), correlation };
      return new SimulatedChannelEnd({ paths, eavesdropper, isDevice: false, streams, noise: createNoise(), snrDb });
    },
  };
};

/** The fading process for each antenna pair, indexed by validator antenna and then by device antenna. */
type FadingPaths = readonly (readonly Fading[])[];

interface ChannelEndOptions {
  readonly paths: FadingPaths;
  /** Set for an eavesdropper, whose channel mixes the legitimate paths (weighted by `correlation`) with its own. */
  readonly eavesdropper?: { readonly paths: FadingPaths; readonly correlation: number };
  readonly isDevice: boolean;
  readonly streams: number;
  readonly noise: Noise;
  readonly snrDb: number;
}

class SimulatedChannelEnd implements ChannelEnd {
  readonly receivers: number;
  readonly transmitters: number;
  readonly #options: ChannelEndOptions;

  constructor(options: ChannelEndOptions) {
    const validatorAntennas = options.paths.length;
    const deviceAntennas = options.paths[0]?.length ?? 0;
    this.receivers = options.isDevice ? deviceAntennas : validatorAntennas;
    this.transmitters = Math.min(options.streams, options.isDevice ? validatorAntennas : deviceAntennas);
    this.#options = options;
  }

  responseAt(elapsedMs: number, receiver = 0, transmitter = 0): Float64Array {
    const { paths, eavesdropper, isDevice } = this.#options;
    const validator = isDevice ? transmitter : receiver;
    const device = isDevice ? receiver : transmitter;
    const response = new Float64Array(2 * fftSize);
    const correlation = eavesdropper?.correlation ?? 1;
    paths[validator]?.[device]?.addAt(elapsedMs, correlation, response);
    eavesdropper?.paths[validator]?.[device]?.addAt(elapsedMs, Math.sqrt(1 - correlation ** 2), response);
    return response;
  }

  frameAt(elapsedMs: number): CsiFrame {
    const { receivers, transmitters } = this;
    const { snrDb, noise } = this.#options;
    const csi = new Float64Array(2 * usedTones.length * receivers * transmitters);
    const noiseStdDev = Math.sqrt(10 ** (-snrDb / 10) / 2);
    let outputIndex = 0;
    for (let pair = 0; pair < receivers * transmitters; pair++) {
      const response = this.responseAt(elapsedMs, Math.floor(pair / transmitters), pair % transmitters);
      for (const tone of usedTones) {
        const index = 2 * fftIndex(tone);
        csi[outputIndex++] = (response[index] ?? 0) + noiseStdDev * noise.gaussian();
        csi[outputIndex++] = (response[index + 1] ?? 0) + noiseStdDev * noise.gaussian();
      }
    }
    return {
      ...frameDefaults,
      format: 'iq',
      bandwidthMhz: 20,
      timeUs: Math.round(elapsedMs * 1_000),
      snrDb,
      receivers,
      transmitters,
      tones: usedTones,
      csi,
    };
  }
}

// ── Fading ───────────────────────────────────────────────────────────────────

const cosines = Float64Array.from({ length: fftSize }, (_, i) => Math.cos((2 * Math.PI * i) / fftSize));
const sineAt = (i: number): number => cosines[(i + (3 * fftSize) / 4) % fftSize] ?? 0;

/** The fading between two antennas. */
class Fading {
  readonly #angularFrequencies = new Float64Array(tapCount * sinusoidsPerTap);
  readonly #phases = new Float64Array(tapCount * sinusoidsPerTap);
  readonly #amplitudes = new Float64Array(tapCount);

  constructor(noise: Noise, dopplerHz: number) {
    let power = 0;
    for (let tap = 0; tap < tapCount; tap++) power += Math.exp(-tap / decaySamples);
    for (let tap = 0; tap < tapCount; tap++)
      this.#amplitudes[tap] = Math.sqrt(Math.exp(-tap / decaySamples) / power / sinusoidsPerTap);
    for (let i = 0; i < this.#angularFrequencies.length; i++) {
      this.#angularFrequencies[i] = 2 * Math.PI * dopplerHz * Math.cos(2 * Math.PI * noise.uniform());
      this.#phases[i] = 2 * Math.PI * noise.uniform();
    }
  }

  addAt(elapsedMs: number, weight: number, response: Float64Array): void {
    for (let tap = 0; tap < tapCount; tap++) {
      let re = 0;
      let im = 0;
      for (let i = tap * sinusoidsPerTap; i < (tap + 1) * sinusoidsPerTap; i++) {
        const angle = ((this.#angularFrequencies[i] ?? 0) * elapsedMs) / 1_000 + (this.#phases[i] ?? 0);
        re += Math.cos(angle);
        im += Math.sin(angle);
      }
      const amplitude = weight * (this.#amplitudes[tap] ?? 0);
      addTap(response, tap, re * amplitude, im * amplitude);
    }
  }
}

/** Adds one multipath tap to a frequency response. The tap's delay rotates the phase of each tone proportionally. */
const addTap = (response: Float64Array, delay: number, re: number, im: number): void => {
  for (let tone = 0; tone < fftSize; tone++) {
    const phaseIndex = (tone * delay) % fftSize;
    const cos = cosines[phaseIndex] ?? 0;
    const sin = -sineAt(phaseIndex);
    response[2 * tone] = (response[2 * tone] ?? 0) + re * cos - im * sin;
    response[2 * tone + 1] = (response[2 * tone + 1] ?? 0) + re * sin + im * cos;
  }
};
