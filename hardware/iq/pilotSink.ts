/** Opens `hardware.sink`, the byte stream from which a transmitter reads a node's pilots as raw samples. */
import { errorText } from '../../protocol/errors.ts';
import { openOutput } from '../device.ts';
import { SourceError } from '../ports.ts';
import { invalidOptionError, QueryOptions, splitSourceName } from '../sourceName.ts';
import { parseDatatypeName } from './datatypes.ts';
import { encodePilot, pilotDatatypes } from './pilotFile.ts';

export interface PilotSink {
  readonly rateHz: number;
  readonly bytesPerSample: number;
  /** Whether the radio cannot receive while it transmits, so that it must be given no samples between pilots. */
  readonly isHalfDuplex: boolean;
  /** Number of bytes that have been written, but that the operating system has not accepted yet. */
  readonly queuedBytes: number;
  /** Converts a pilot to the sink's sample type. */
  encode(pilot: Float64Array): Uint8Array;
  /** @throws SourceError if the reader has gone */
  write(bytes: Uint8Array): void;
  close(): void;
}

/** Maximum sample rate. The stream is generated in real time, and no supported radio is faster. */
const sinkRateHzMax = 200e6;

/** @throws SourceError */
const parseSinkOptions = (query: string) => {
  const options = new QueryOptions(query);
  const { name, bytesPerSample = 0 } = parseDatatypeName(options.text('type') ?? '') ?? {};
  const datatype = pilotDatatypes.find((candidate) => candidate === name || candidate === `${name}_le`);
  const rateHz = options.number('rate', 1, sinkRateHzMax);
  const duplex = options.text('duplex') ?? 'full';
  options.rejectUnknown();
  if (datatype === undefined) throw invalidOptionError('type', `add ?type= with one of ${pilotDatatypes.join(', ')}`);
  if (rateHz === undefined) throw invalidOptionError('rate', 'add &rate=, in samples per second');
  if (duplex !== 'full' && duplex !== 'half')
    throw invalidOptionError('duplex', `expected full or half, got ${duplex}`);
  return { datatype, bytesPerSample, rateHz, isHalfDuplex: duplex === 'half' };
};

/**
 * Opens a sink such as `tx?type=ci8&rate=20e6` or `tcp://host:port?type=cf32_le&rate=20e6&duplex=half`.
 * @throws SourceError
 */
export const openPilotSink = async (name: string, signal: AbortSignal): Promise<PilotSink> => {
  const { location, query } = splitSourceName(name);
  const { datatype, ...settings } = parseSinkOptions(query);
  const output = await openOutput(location, signal);
  let failure = 'it was closed';
  output.on('error', (error) => {
    failure = errorText(error);
  });
  return {
    ...settings,
    get queuedBytes() {
      return output.destroyed ? 0 : output.writableLength;
    },
    encode: (pilot) => encodePilot(pilot, datatype),
    write(bytes) {
      if (!output.writable) throw new SourceError('SOURCE_LOST', `the reader of ${location} has gone: ${failure}`);
      output.write(bytes);
    },
    close: () => void output.destroy(),
  };
};
