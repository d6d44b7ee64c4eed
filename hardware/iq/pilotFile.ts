/** Generates the pilot plan as IQ samples, which a transmitter can replay. */

import type { PilotPlan } from '../../protocol/messages.ts';
import { pilotTimes } from '../../protocol/time/featureConfig.ts';
import { SourceError } from '../ports.ts';
import { pilotSamples } from './preamble.ts';
import { pilotSignature } from './signature.ts';

const bytesPerSample = { ci8: 2, ci16_le: 4, cf32_le: 8 } as const;
type PilotDatatype = keyof typeof bytesPerSample;
export const pilotDatatypes = Object.keys(bytesPerSample) as readonly PilotDatatype[];

/** Maximum number of samples in a file, which is 1 GB at eight bytes per sample. */
const samplesMax = 2 ** 27;
/** Peak amplitude. It is below full scale (1), because transmitter filters overshoot. */
const peakAmplitude = 0.8;
const msPerSecond = 1_000;
/** The `core:recorder` value that identifies files written by Isochron. */
export const pilotRecorder = 'isochron pilots';

export interface PilotFileOptions {
  /** The subcarriers and the parameters of the pilots. */
  readonly plan: PilotPlan;
  /** The sample rate in Hz. */
  readonly rateHz: number;
  /** The sample format, as a SigMF data type. */
  readonly datatype: PilotDatatype;
  /** The 6-byte MAC address of the transmitting node. Without it, the pilots do not identify their sender. */
  readonly mac?: Uint8Array | undefined;
}

export interface PilotFile {
  /** Content of the `.sigmf-meta` file. */
  readonly meta: string;
  /** Content of the `.sigmf-data` file. */
  readonly data: Uint8Array;
  /** The number of complex samples in `data`. */
  readonly samples: number;
  /** First sample of each pilot. */
  readonly starts: readonly number[];
}

/**
 * Renders one frame of a pilot plan as a SigMF recording.
 * @throws SourceError if pilots would overlap, or the frame has too many samples for a file
 */
export const pilotFile = ({ plan, rateHz, datatype, mac }: PilotFileOptions): PilotFile => {
  const { frameDurationMs, trainingPattern } = plan;
  const invalidRateError = (message: string) =>
    new SourceError('OPTION_INVALID', `rate: ${message}`, { field: 'rate' });
  const samples = Math.round((frameDurationMs * rateHz) / msPerSecond);
  if (samples > samplesMax)
    throw invalidRateError(`a frame of ${samples} samples exceeds the limit of ${samplesMax}; lower the rate`);
  const pilot = pilotSamples(trainingPattern, mac && pilotSignature(trainingPattern, mac));
  const pilotStarts = pilotTimes(plan, 0, frameDurationMs).map((ms) => Math.round((ms * rateHz) / msPerSecond));
  // The transmitter loops the recording, so the last pilot must end before the first pilot of the next repetition.
  const nextPilotStarts = [...pilotStarts.slice(1), samples + (pilotStarts[0] ?? 0)];
  if (pilotStarts.some((start, i) => start + pilot.length / 2 > (nextPilotStarts[i] ?? 0)))
    throw invalidRateError(`pilots of ${pilot.length / 2} samples would overlap; raise the rate`);
  const data = Buffer.alloc(samples * bytesPerSample[datatype]);
  const pilotBytes = encodePilot(pilot, datatype);
  for (const start of pilotStarts) {
    const copiedBytes = pilotBytes.copy(data, (start % samples) * bytesPerSample[datatype]);
    pilotBytes.copy(data, 0, copiedBytes);
  }
  return {
    meta: buildSigmfMetadata({ rateHz, datatype, starts: pilotStarts, length: pilot.length / 2 }),
    data,
    samples,
    starts: pilotStarts,
  };
};

/** Converts a pilot to a sample type, at the highest level that a transmitter can send without distortion. */
export const encodePilot = (pilot: Float64Array, datatype: PilotDatatype): Buffer => {
  const bytes = Buffer.alloc((pilot.length / 2) * bytesPerSample[datatype]);
  const writeSample = createSampleWriter(bytes, datatype);
  const scale = peakAmplitude / pilot.reduce((max, value) => Math.max(max, Math.abs(value)), 0);
  for (const [index, value] of pilot.entries()) writeSample(value * scale, index);
  return bytes;
};

const createSampleWriter = (data: Buffer, datatype: PilotDatatype): ((value: number, index: number) => void) => {
  switch (datatype) {
    case 'ci8':
      return (value, index) => void data.writeInt8(Math.round(value * 0x7f), index);
    case 'ci16_le':
      return (value, index) => void data.writeInt16LE(Math.round(value * 0x7fff), 2 * index);
    case 'cf32_le':
      return (value, index) => void data.writeFloatLE(value, 4 * index);
  }
};

interface PilotMetadata {
  readonly rateHz: number;
  readonly datatype: PilotDatatype;
  readonly starts: readonly number[];
  readonly length: number;
}

const buildSigmfMetadata = ({ rateHz, datatype, starts: pilotStarts, length }: PilotMetadata): string => {
  const metadata = {
    global: {
      'core:datatype': datatype,
      'core:sample_rate': rateHz,
      'core:version': '1.2.0',
      'core:recorder': pilotRecorder,
      'core:description': 'One frame of the pilot plan. Transmit it in a loop, starting at an epoch boundary.',
    },
    captures: [{ 'core:sample_start': 0 }],
    annotations: pilotStarts.map((start) => ({
      'core:sample_start': start,
      'core:sample_count': length,
      'core:label': 'pilot',
    })),
  };
  return `${JSON.stringify(metadata, null, 2)}\n`;
};
