import { type CsiFrame, openCapture } from '../../../hardware/index.ts';
import type { CaptureCounts } from '../../../hardware/ports.ts';

export interface Read {
  readonly format: string;
  readonly frames: readonly CsiFrame[];
  readonly counts: Readonly<CaptureCounts>;
}

export async function* piecesOf(bytes: Uint8Array, size = 65_536): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

export const readAll = async (input: string | AsyncIterable<Uint8Array>): Promise<Read> => {
  const source = await openCapture(input);
  const frames: CsiFrame[] = [];
  for await (const frame of source.frames(new AbortController().signal)) frames.push(frame);
  await source.close();
  return { format: source.format, frames, counts: source.counts };
};

/** Formats `count` values as strings such as `450-11j`, starting at index `from`. */
export const complex = ({ csi }: CsiFrame, from: number, count: number): string[] =>
  Array.from({ length: count }, (_, i) => {
    const [real = 0, imaginary = 0] = csi.subarray(2 * (from + i), 2 * (from + i) + 2);
    return `${real}${imaginary < 0 ? '' : '+'}${imaginary}j`;
  });
