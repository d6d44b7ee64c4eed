/** Test helpers for IQ samples: simulated pilots, and a source that replays given blocks. */

import { createChannel } from '../../../hardware/channel.ts';
import { type CsiFrame, iqCsi, type SampleBlock, type SampleSource } from '../../../hardware/index.ts';
import { SimulatedSource } from '../../../hardware/iq/simulated.ts';

export const rateHz = 20e6;

export const joined = (parts: readonly Float32Array[]): Float32Array => {
  const samples = new Float32Array(parts.reduce((length, part) => length + part.length, 0));
  let offset = 0;
  for (const part of parts) {
    samples.set(part, offset);
    offset += part.length;
  }
  return samples;
};

/** Returns a source that yields the blocks in order, starting at sample 0. */
const createReplaySource = (parts: readonly (Float32Array | Partial<SampleBlock>)[]): SampleSource => ({
  open: async () => ({ centerHz: 0, rateHz, gainDb: undefined }),
  tune: async () => ({ centerHz: 0, rateHz, gainDb: undefined }),
  async *stream() {
    let firstSample = 0;
    for (const part of parts) {
      const fields = part instanceof Float32Array ? { iq: part } : part;
      firstSample += fields.droppedBefore ?? 0;
      const block = { iq: new Float32Array(), centerHz: 0, rateHz, firstSample, droppedBefore: 0, ...fields };
      yield block;
      firstSample = block.firstSample + block.iq.length / 2;
    }
  },
  close: async () => {},
});

export const collect = async <T>(items: AsyncIterable<T>): Promise<T[]> => {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
};

export const never: AbortSignal = new AbortController().signal;

/** Returns the frames and counts found in these samples. */
export const framesIn = async (
  parts: readonly (Float32Array | Partial<SampleBlock>)[],
  trainingPattern?: Uint8Array,
): Promise<{ frames: CsiFrame[]; counts: ReturnType<typeof iqCsi>['counts'] }> => {
  const csi = iqCsi(createReplaySource(parts), trainingPattern === undefined ? {} : { trainingPattern });
  return { frames: await collect(csi.frames(never)), counts: csi.counts };
};

export const everySamples = 2_000;

/** Generates pilots 100 µs apart, starting at sample `everySamples`. */
export const pilots = async (options: {
  seed: number;
  snrDb: number;
  frames: number;
  cfoHz?: number;
  trainingPattern?: Uint8Array;
}) => {
  const channel = createChannel({ seed: options.seed }).device;
  const source = new SimulatedSource({ ...options, channel, everyMs: (1_000 * everySamples) / rateHz });
  const blocks = await collect(source.stream(never));
  return { channel, iq: joined(blocks.map(({ iq }) => iq)) };
};
