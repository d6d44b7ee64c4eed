/** Opens a node's radio. Unlike the input of `isochron capture`, it may be a module with the user's own `CsiSource`. */
import { pathToFileURL } from 'node:url';
import { errorText } from '../protocol/errors.ts';
import { isSourceModule } from '../protocol/radio/sourceModule.ts';
import type { SourceWorld } from './iq/open.ts';
import type { SampleGate } from './iq/sampleGate.ts';
import { openCsi } from './open.ts';
import { type CsiSource, SourceError } from './ports.ts';

interface SourceModule {
  openSource(world: SourceWorld, signal: AbortSignal): CsiSource | Promise<CsiSource>;
}

/** @throws SourceError, which the sampler reports as a lost radio before it retries */
export const openNodeSource = async (
  path: string,
  world: SourceWorld,
  signal: AbortSignal,
  gate?: SampleGate,
): Promise<CsiSource> => {
  if (!isSourceModule(path)) return openCsi(path, world, signal, gate);
  try {
    const { openSource }: SourceModule = await import(pathToFileURL(path).href);
    const source = await openSource(world, signal);
    if (typeof source?.frames !== 'function' || typeof source.close !== 'function' || !source.counts?.damaged)
      throw new TypeError('openSource must return a CsiSource, with format, counts, frames and close');
    return withSourceErrors(path, source);
  } catch (error) {
    throw new SourceError('SOURCE_MISSING', `${path}: ${errorText(error)}`);
  }
};

const explainSafely = (source: CsiSource): string => {
  try {
    return String(source.explainNoFrames?.());
  } catch (error) {
    return `explainNoFrames threw: ${errorText(error)}`;
  }
};

const readProblemSafely = (source: CsiSource): string | undefined => {
  try {
    return source.problem?.toString();
  } catch (error) {
    return `reading the source's problem threw: ${errorText(error)}`;
  }
};

/**
 * Converts every error of a user's source to a `SourceError`. Any other error would crash the sampler, and restart the
 * node's key and token actors with it.
 */
const withSourceErrors = (path: string, source: CsiSource): CsiSource => {
  const toSourceError = (error: unknown) => new SourceError('SOURCE_ENDED', `${path}: ${errorText(error)}`);
  return {
    format: source.format,
    get counts() {
      return source.counts;
    },
    get problem() {
      return readProblemSafely(source);
    },
    async *frames(signal) {
      try {
        yield* source.frames(signal);
      } catch (error) {
        throw toSourceError(error);
      }
    },
    ...(source.explainNoFrames && { explainNoFrames: () => explainSafely(source) }),
    async close() {
      try {
        await source.close();
      } catch (error) {
        throw toSourceError(error);
      }
    },
  };
};
