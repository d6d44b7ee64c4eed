/**
 * A simulated radio channel between a device and a validator, computed from a seed: echoes that fade as somebody walks
 * through the room (Clarke's model as a sum of sinusoids; the power falls exponentially with the delay, as in the
 * channel models of IEEE 802.11n). Both ends measure the same channel, except for the noise of their receivers.
 */
import { fftPlace, symbolTones, usedTones } from './iq/preamble.ts';
import { type CsiFrame, unknownFields } from './ports.ts';

/** Echoes arrive 0 to 7 samples of 50 ns late: a large room. */
const echoes = 8;
/** Waves from different directions that add up to each echo: enough to approximate Rayleigh fading. */
const waves = 8;
/** Delay after which the power has fallen to 1/e, in samples: 125 ns, as in an office. */
const decaySamples = 2.5;

/** Reserved noise generators per channel, so that neighbouring seeds share none. */
const streamsMax = 64;

interface ChannelOptions {
  readonly seed: number;
  /** Maximum Doppler shift, speed / wavelength. Default: 8 Hz, a slow walk at 2.4 GHz. With 0 nothing moves. */
  readonly dopplerHz?: number;
  /** Mean SNR of a tone in one frame. Default: 20. */
  readonly snrDb?: number;
  /** Number of antennas. Default: one at the device, two at the validator. */
  readonly deviceAntennas?: number;
  readonly validatorAntennas?: number;
  /** Streams that each end sends, from its first antennas. Default: one from each antenna. */
  readonly streams?: number;
  /** False: the ends measure different channels, as with different filters or an attacker between them. */
  readonly isReciprocal?: boolean;
}

/** The channel as one end measures it. */
export interface ChannelEnd {
  readonly receivers: number;
  readonly transmitters: number;
  /** The channel without noise: real and imaginary parts of 64 tones in FFT order (0…31, −32…−1), mean power 1. */
  responseAt(elapsedMs: number, receiver?: number, transmitter?: number): Float64Array;
  /** The estimate from a frame that arrives at this time, with new noise in each call. */
  frameAt(elapsedMs: number): CsiFrame;
}

export interface SimulatedChannel {
  readonly device: ChannelEnd;
  readonly validator: ChannelEnd;
  /** An attacker with as many antennas as the validator, and with complex gains of this correlation. */
  eavesdropper(correlation: number): ChannelEnd;
}

/** The same options give the same channel and the same noise. */
export const createChannel = ({
  seed,
  dopplerHz = 8,
  snrDb = 20,
  deviceAntennas = 1,
  validatorAntennas = 2,
  streams = Number.POSITIVE_INFINITY,
  isReciprocal = true,
}: ChannelOptions): SimulatedChannel => {
  let noises = 0;
  const next = (): Noise => new Noise((seed * streamsMax + noises++) % Number.MAX_SAFE_INTEGER);
  const pathsOf = (noise: Noise): Paths =>
    Array.from({ length: validatorAntennas }, () =>
      Array.from({ length: deviceAntennas }, () => new Fading(noise, dopplerHz)),
    );
  const paths = pathsOf(next());
  const back = isReciprocal ? paths : pathsOf(next());
  return {
    device: new End({ paths: back, isDevice: true, streams, noise: next(), snrDb }),
    validator: new End({ paths, isDevice: false, streams, noise: next(), snrDb }),
    eavesdropper: (correlation) => {
      const other = { paths: pathsOf(next()), correlation };
      return new End({ paths, other, isDevice: false, streams, noise: next(), snrDb });
    },
  };
};

/** The fading between all antennas of two ends, by antenna of the validator, then of the device. */
type Paths = readonly (readonly Fading[])[];

interface EndOptions {
  readonly paths: Paths;
  /** For an attacker: `correlation` is the share of `paths`; the rest is from its own paths. */
  readonly other?: { readonly paths: Paths; readonly correlation: number };
  readonly isDevice: boolean;
  readonly streams: number;
  readonly noise: Noise;
  readonly snrDb: number;
}

class End implements ChannelEnd {
  readonly receivers: number;
  readonly transmitters: number;
  readonly #options: EndOptions;

  constructor(options: EndOptions) {
    const [validator, device] = [options.paths.length, options.paths[0]?.length ?? 0];
    this.receivers = options.isDevice ? device : validator;
    this.transmitters = Math.min(options.streams, options.isDevice ? validator : device);
    this.#options = options;
  }

  responseAt(elapsedMs: number, receiver = 0, transmitter = 0): Float64Array {
    const { paths, other, isDevice } = this.#options;
    const [validator, device] = isDevice ? [transmitter, receiver] : [receiver, transmitter];
    const sum = new Float64Array(2 * symbolTones);
    const correlation = other?.correlation ?? 1;
    paths[validator]?.[device]?.addAt(elapsedMs, correlation, sum);
    other?.paths[validator]?.[device]?.addAt(elapsedMs, Math.sqrt(1 - correlation ** 2), sum);
    return sum;
  }

  frameAt(elapsedMs: number): CsiFrame {
    const { receivers, transmitters } = this;
    const { snrDb, noise } = this.#options;
    const csi = new Float64Array(2 * usedTones.length * receivers * transmitters);
    const sigma = Math.sqrt(10 ** (-snrDb / 10) / 2);
    let at = 0;
    for (let pair = 0; pair < receivers * transmitters; pair++) {
      const response = this.responseAt(elapsedMs, Math.floor(pair / transmitters), pair % transmitters);
      for (const tone of usedTones) {
        const place = 2 * fftPlace(tone);
        csi[at++] = (response[place] ?? 0) + sigma * noise.gaussian();
        csi[at++] = (response[place + 1] ?? 0) + sigma * noise.gaussian();
      }
    }
    return {
      ...unknownFields,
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

const cosines = Float64Array.from({ length: symbolTones }, (_, i) => Math.cos((2 * Math.PI * i) / symbolTones));
const sineAt = (i: number): number => cosines[(i + (3 * symbolTones) / 4) % symbolTones] ?? 0;

/** The fading between two antennas. */
class Fading {
  readonly #speeds = new Float64Array(echoes * waves);
  readonly #phases = new Float64Array(echoes * waves);
  readonly #strengths = new Float64Array(echoes);

  constructor(noise: Noise, dopplerHz: number) {
    let power = 0;
    for (let echo = 0; echo < echoes; echo++) power += Math.exp(-echo / decaySamples);
    for (let echo = 0; echo < echoes; echo++)
      this.#strengths[echo] = Math.sqrt(Math.exp(-echo / decaySamples) / power / waves);
    for (let i = 0; i < this.#speeds.length; i++) {
      this.#speeds[i] = 2 * Math.PI * dopplerHz * Math.cos(2 * Math.PI * noise.uniform());
      this.#phases[i] = 2 * Math.PI * noise.uniform();
    }
  }

  addAt(elapsedMs: number, share: number, sum: Float64Array): void {
    for (let echo = 0; echo < echoes; echo++) {
      let re = 0;
      let im = 0;
      for (let i = echo * waves; i < (echo + 1) * waves; i++) {
        const angle = ((this.#speeds[i] ?? 0) * elapsedMs) / 1_000 + (this.#phases[i] ?? 0);
        re += Math.cos(angle);
        im += Math.sin(angle);
      }
      const strength = share * (this.#strengths[echo] ?? 0);
      addEcho(sum, echo, re * strength, im * strength);
    }
  }
}

/** Adds an echo, which rotates the phase of each tone in proportion to its delay. */
const addEcho = (sum: Float64Array, delay: number, re: number, im: number): void => {
  for (let tone = 0; tone < symbolTones; tone++) {
    const turn = (tone * delay) % symbolTones;
    const [cos, sin] = [cosines[turn] ?? 0, -sineAt(turn)];
    sum[2 * tone] = (sum[2 * tone] ?? 0) + re * cos - im * sin;
    sum[2 * tone + 1] = (sum[2 * tone + 1] ?? 0) + re * sin + im * cos;
  }
};

// ── Noise ────────────────────────────────────────────────────────────────────

const layers = 128;
/** Constants of the ziggurat method for normal numbers: start of the tail, and area of each layer. */
const tailFrom = 3.442619855899;
const layerArea = 9.91256303526217e-3;
const scale = 2 ** 31;

const density = (x: number): number => Math.exp(-0.5 * x * x);

const widths = new Float64Array(layers);
const heights = new Float64Array(layers);
/** Numbers below this are under the curve without a further check. */
const certain = new Float64Array(layers);

const bottom = layerArea / density(tailFrom);
certain[0] = (tailFrom / bottom) * scale;
widths[0] = bottom / scale;
heights[0] = 1;
widths[layers - 1] = tailFrom / scale;
heights[layers - 1] = density(tailFrom);
for (let i = layers - 2, x = tailFrom; i > 0; i--) {
  const next = Math.sqrt(-2 * Math.log(layerArea / x + density(x)));
  certain[i + 1] = (next / x) * scale;
  heights[i] = density(next);
  widths[i] = next / scale;
  x = next;
}

const toOdd = (seed: number): number => Math.imul(seed ^ (seed / 2 ** 32), 0x9e3779b1) | 1;

/** Repeatable, and fast enough for two numbers per sample at 20 Msps. Never use it for secrets. */
export class Noise {
  #state: number;

  /** @param seed integer in [0, 2^53) */
  constructor(seed: number) {
    this.#state = toOdd(seed);
    // The first numbers of neighbouring seeds are similar, so they are skipped.
    for (let i = 0; i < 16; i++) this.#word();
  }

  /** Uniform in (0, 1). */
  uniform(): number {
    return ((this.#word() >>> 0) + 0.5) / 2 ** 32;
  }

  /** Normal, mean 0, variance 1. */
  gaussian(): number {
    const word = this.#word();
    const layer = word & (layers - 1);
    if (Math.abs(word) < (certain[layer] as number)) return word * (widths[layer] as number);
    return this.#rare(word, layer);
  }

  #rare(word: number, layer: number): number {
    if (layer === 0) return Math.sign(word) * (tailFrom + this.#tail());
    const x = word * (widths[layer] as number);
    const low = heights[layer] as number;
    const high = heights[layer - 1] as number;
    return low + this.uniform() * (high - low) < density(x) ? x : this.gaussian();
  }

  #tail(): number {
    for (;;) {
      const x = -Math.log(this.uniform()) / tailFrom;
      if (-2 * Math.log(this.uniform()) > x * x) return x;
    }
  }

  #word(): number {
    let x = this.#state;
    x ^= x << 13;
    x ^= x >>> 17;
    x ^= x << 5;
    this.#state = x;
    return x;
  }
}
