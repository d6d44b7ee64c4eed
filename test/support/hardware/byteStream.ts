/** Encodes samples as a radio's driver would, and reads them back as a node does. */
import { Readable } from 'node:stream';
import { pilotSamples } from '../../../hardware/index.ts';
import { parseDatatypeName } from '../../../hardware/iq/datatypes.ts';
import { PipedSource } from '../../../hardware/iq/pipedSource.ts';
import { pilotSignature } from '../../../hardware/iq/signature.ts';
import { sha256 } from '../../../protocol/crypto.ts';

export const trainingPattern = sha256(Uint8Array.of(1));
export const signature = pilotSignature(trainingPattern, Uint8Array.of(2, 0, 0, 0, 0, 1));
export const signedPilot = pilotSamples(trainingPattern, signature);

const encoders = {
  ci8: (iq: Float32Array) => Buffer.from(Int8Array.from(iq.map((value) => Math.round(127 * value))).buffer),
  cu8: (iq: Float32Array) => Buffer.from(Uint8Array.from(iq.map((value) => Math.round(127.5 + 127 * value)))),
  ci16_le: (iq: Float32Array) => Buffer.from(Int16Array.from(iq.map((value) => Math.round(32_767 * value))).buffer),
  ci16_be: (iq: Float32Array): Buffer => encoders.ci16_le(iq).swap16(),
  cf32_le: (iq: Float32Array) => Buffer.from(iq.slice().buffer),
  cf64_le: (iq: Float32Array) => Buffer.from(Float64Array.from(iq).buffer),
};
export type SampleType = keyof typeof encoders;

export const encode = (iq: Float32Array, type: SampleType): Buffer => encoders[type](iq);

export const swapIq = (iq: Float32Array): Float32Array => iq.map((_, i) => iq[i ^ 1]!);

/** Returns a source that reads the bytes in chunks that end within samples. */
export const pipeOf = (bytes: Buffer, type: SampleType, rateHz: number): PipedSource => {
  const chunkBytes = 4_099;
  const chunks = Array.from({ length: Math.ceil(bytes.length / chunkBytes) }, (_, i) =>
    Buffer.from(bytes.subarray(i * chunkBytes, (i + 1) * chunkBytes)),
  );
  const datatype = parseDatatypeName(type)!;
  return new PipedSource({ open: async () => Readable.from(chunks), datatype, rateHz, centerHz: 0, trainingPattern });
};
