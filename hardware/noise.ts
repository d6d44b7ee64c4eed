const zigguratLayers = 128;
/**
 * Constants of the ziggurat method for normally distributed numbers: the start of the tail and the area of each layer.
 */
const tailStart = 3.442619855899;
const layerArea = 9.91256303526217e-3;
const int32Scale = 2 ** 31;

const gaussianDensity = (x: number): number => Math.exp(-0.5 * x * x);

const layerWidths = new Float64Array(zigguratLayers);
const layerHeights = new Float64Array(zigguratLayers);
/** Per-layer threshold below which a sample is accepted without the rejection test. */
const acceptThresholds = new Float64Array(zigguratLayers);

const baseLayerWidth = layerArea / gaussianDensity(tailStart);
acceptThresholds[0] = (tailStart / baseLayerWidth) * int32Scale;
layerWidths[0] = baseLayerWidth / int32Scale;
layerHeights[0] = 1;
layerWidths[zigguratLayers - 1] = tailStart / int32Scale;
layerHeights[zigguratLayers - 1] = gaussianDensity(tailStart);
for (let i = zigguratLayers - 2, x = tailStart; i > 0; i--) {
  const next = Math.sqrt(-2 * Math.log(layerArea / x + gaussianDensity(x)));
  acceptThresholds[i + 1] = (next / x) * int32Scale;
  layerHeights[i] = gaussianDensity(next);
  layerWidths[i] = next / int32Scale;
  x = next;
}

const toOddSeed = (seed: number): number => Math.imul(seed ^ (seed / 2 ** 32), 0x9e3779b1) | 1;

/**
 * A seeded noise generator that is fast enough for two numbers per sample at 20 Msps. It is not cryptographically
 * secure.
 */
export class Noise {
  #state: number;

  /** @param seed integer in [0, 2^53) */
  constructor(seed: number) {
    this.#state = toOddSeed(seed);
    // Discard the first outputs, because they are similar for adjacent seeds.
    for (let i = 0; i < 16; i++) this.#nextWord();
  }

  /** Returns a uniformly distributed number in (0, 1). */
  uniform(): number {
    return ((this.#nextWord() >>> 0) + 0.5) / 2 ** 32;
  }

  /** Returns a normally distributed number with mean 0 and variance 1. */
  gaussian(): number {
    const word = this.#nextWord();
    const layer = word & (zigguratLayers - 1);
    if (Math.abs(word) < (acceptThresholds[layer] as number)) return word * (layerWidths[layer] as number);
    return this.#rejectionSample(word, layer);
  }

  #rejectionSample(word: number, layer: number): number {
    if (layer === 0) return Math.sign(word) * (tailStart + this.#sampleTail());
    const x = word * (layerWidths[layer] as number);
    const low = layerHeights[layer] as number;
    const high = layerHeights[layer - 1] as number;
    return low + this.uniform() * (high - low) < gaussianDensity(x) ? x : this.gaussian();
  }

  #sampleTail(): number {
    for (;;) {
      const x = -Math.log(this.uniform()) / tailStart;
      if (-2 * Math.log(this.uniform()) > x * x) return x;
    }
  }

  /** Returns the next output of a 32-bit xorshift generator. */
  #nextWord(): number {
    let x = this.#state;
    x ^= x << 13;
    x ^= x >>> 17;
    x ^= x << 5;
    this.#state = x;
    return x;
  }
}
