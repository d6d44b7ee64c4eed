/** Parses the SigMF metadata that is needed to read a recording's samples (SigMF 1.2.5, sigmf-schema.json). */

import { z } from 'zod';
import { errorText } from '../../protocol/errors.ts';
import { decodeTextFile } from '../../protocol/textFile.ts';
import { SourceError } from '../ports.ts';
import { type Datatype, parseDatatypeName } from './datatypes.ts';
import type { RecordingSegment, SampleRecording } from './recording.ts';

/** Maximum size of a metadata file in bytes. It bounds memory use and is enough for 100,000 annotations. */
export const sigmfBytesMax = 64 * 1024 * 1024;

/** Converts a numeric string to a number, because some tools write numbers as strings. */
const asNumber = (value: unknown): unknown =>
  typeof value === 'string' && /^\s*[-+\d.][\d.e+-]*\s*$/i.test(value) ? Number(value) : value;
const numberSchema = (min: number, max: number) => z.preprocess(asNumber, z.number().min(min).max(max));

/** A number of samples or bytes. Above 2^53 integers are not exact. */
const countSchema = z.preprocess(asNumber, z.number().int().min(0).max(Number.MAX_SAFE_INTEGER));

/** The version is optional, because many tools omit it and the fields have the same meaning in every version. */
const versionSchema = z
  .string()
  .regex(/^v?[01](\.\d+)*$/, 'expected version 0 or 1')
  .optional();

const metadataSchema = z.looseObject({
  global: z.looseObject({
    'core:datatype': z.string(),
    'core:version': versionSchema,
    'core:sample_rate': numberSchema(1, 1e12).optional(),
    'core:num_channels': z.preprocess(asNumber, z.number().int().min(1).max(1_000)).default(1),
    'core:offset': countSchema.default(0),
    'core:trailing_bytes': countSchema.default(0),
    'core:sha512': z
      .string()
      .regex(/^[0-9a-fA-F]{128}$/, 'expected 128 hex digits')
      .optional(),
    'core:dataset': z
      .string()
      .regex(/^[^/\\]+$/, 'expected a file name in the same folder')
      .refine((name) => name !== '.' && name !== '..', 'expected a file name')
      .optional(),
    // This field belongs in a capture segment, but some tools write it here.
    'core:frequency': numberSchema(-1e12, 1e12).optional(),
    'core:metadata_only': z.boolean().default(false),
    'core:extensions': z.array(z.looseObject({ name: z.string(), optional: z.boolean() })).default([]),
  }),
  annotations: z
    .array(z.looseObject({ 'core:sample_start': countSchema.catch(0), 'core:sample_count': countSchema.catch(0) }))
    .catch([]),
  captures: z
    .array(
      z.looseObject({
        'core:sample_start': countSchema.optional(),
        'core:global_index': countSchema.optional(),
        'core:header_bytes': countSchema.default(0),
        'core:frequency': numberSchema(-1e12, 1e12).optional(),
        'core:datetime': z.unknown().optional(),
      }),
    )
    .default([]),
});
type SigmfMetadata = z.infer<typeof metadataSchema>;

interface ParsedSigmf {
  readonly recording: SampleRecording;
  /** Name of the file with the samples, unless it is the default one. */
  readonly dataset: string | undefined;
  /** Notes for the user about missing metadata and the values assumed instead. */
  readonly remarks: readonly string[];
  /** The number of samples up to the end of the last annotation. */
  readonly annotatedSamples: number;
}

const invalidSigmfError = (field: string, message: string): SourceError =>
  new SourceError('SIGMF_INVALID', `${field}: ${message}`, { field });

/** How deeply the metadata may be nested in other objects. */
const nestingDepthMax = 3;

const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null;

const isSigmfMetadata = (value: unknown): boolean =>
  isObject(value) && isObject(value.global) && typeof value.global['core:datatype'] === 'string';

/** Finds the SigMF metadata inside a wrapper object, which some tools and the ORACLE data set add around it. */
const unwrapMetadata = (json: unknown, depth = 0): unknown => {
  if (isSigmfMetadata(json) || !isObject(json) || depth === nestingDepthMax) return json;
  if (typeof json['core:datatype'] === 'string') return { ...json, global: json };
  return (
    Object.values(json)
      .map((value) => unwrapMetadata(value, depth + 1))
      .find(isSigmfMetadata) ?? json
  );
};

const parseMetadata = (text: string): SigmfMetadata => {
  let json: unknown;
  try {
    json = unwrapMetadata(JSON.parse(text));
  } catch (error) {
    throw invalidSigmfError('json', errorText(error));
  }
  if (!isObject(json) || !isObject(json.global))
    throw invalidSigmfError('global', 'this JSON does not describe a recording');
  const { data, error } = metadataSchema.safeParse(json);
  if (data !== undefined) return data;
  const [issue] = error.issues;
  throw invalidSigmfError(issue?.path.join('.') || 'json', issue?.message ?? 'not valid');
};

/** The first capture segment starts at sample 0 unless it specifies otherwise. */
const captureStartSample = (captures: SigmfMetadata['captures'], index: number): number => {
  const start = captures[index]?.['core:sample_start'] ?? (index === 0 ? 0 : undefined);
  if (start === undefined)
    throw invalidSigmfError(`captures.${index}.core:sample_start`, 'expected the first sample of this capture');
  return start;
};

const parseUnixUs = (datetime: string): number | undefined => 1_000 * Date.parse(datetime) || undefined;

const buildSegments = ({ global, captures }: SigmfMetadata): RecordingSegment[] => {
  const firstSample = captureStartSample(captures, 0);
  // If a recording is split across files, sample indices include `core:offset`. Some tools instead count from 0 in each
  // file, in which case the offset is ignored.
  const offset = firstSample >= global['core:offset'] ? global['core:offset'] : 0;
  const segments = captures.map((capture, index) => ({
    start: captureStartSample(captures, index) - offset,
    streamIndex: capture['core:global_index'] ?? captureStartSample(captures, index),
    headerBytes: capture['core:header_bytes'],
    centerHz: capture['core:frequency'] ?? global['core:frequency'] ?? 0,
    unixUs: parseUnixUs(String(capture['core:datetime'] ?? '')),
  }));
  const unsortedIndex = segments.findIndex(({ start }, i) => start < (segments[i - 1]?.start ?? 0));
  if (unsortedIndex >= 0)
    throw invalidSigmfError(`captures.${unsortedIndex}.core:sample_start`, 'captures must be in ascending order');
  if (firstSample === offset && segments.length > 0) return segments;
  return [{ start: 0, streamIndex: offset, headerBytes: 0, centerHz: 0 }, ...segments];
};

const requireDatatype = (name: string): Datatype => {
  const type = parseDatatypeName(name);
  if (type === undefined) throw invalidSigmfError('global.core:datatype', `unknown datatype ${name.slice(0, 32)}`);
  return type;
};

/** @throws SourceError; `details.field` names the wrong field */
export const parseSigmf = (text: string): ParsedSigmf => {
  const metadata = parseMetadata(text);
  const { global } = metadata;
  const requiredExtension = global['core:extensions'].find(({ optional }) => !optional);
  if (requiredExtension !== undefined) {
    throw invalidSigmfError(
      'global.core:extensions',
      `the extension ${requiredExtension.name.slice(0, 64)} is required but not supported`,
    );
  }
  if (global['core:metadata_only'] && global['core:dataset'] === undefined) {
    throw invalidSigmfError('global.core:metadata_only', 'the recording contains only metadata, no samples');
  }
  return {
    annotatedSamples: metadata.annotations.reduce(
      (max, annotation) => Math.max(max, annotation['core:sample_start'] + annotation['core:sample_count']),
      0,
    ),
    dataset: global['core:dataset'],
    remarks: global['core:version'] === undefined ? ['core:version is missing; assuming version 1'] : [],
    recording: {
      datatype: requireDatatype(global['core:datatype']),
      rateHz: global['core:sample_rate'],
      channels: global['core:num_channels'],
      segments: buildSegments(metadata),
      trailingBytes: global['core:trailing_bytes'],
      sha512: global['core:sha512']?.toLowerCase(),
    },
  };
};

/** Like `parseSigmf`, but decodes the file's bytes, and errors name the file. @throws SourceError */
export const parseSigmfFile = (path: string, bytes: Uint8Array): ParsedSigmf => {
  try {
    return parseSigmf(decodeTextFile(bytes));
  } catch (cause) {
    const error = cause instanceof SyntaxError ? invalidSigmfError('json', cause.message) : cause;
    if (!(error instanceof SourceError)) throw error;
    throw new SourceError(error.code, `${path}: ${error.message}`, { ...error.details, file: path });
  }
};

/**
 * Corrects the datatype of a recording that holds complex doubles but is labelled as floats. The file size and sample
 * count reveal the mismatch.
 */
export const withCorrectedDatatype = (
  sigmf: ParsedSigmf,
  bytes: number,
): Pick<ParsedSigmf, 'recording' | 'remarks'> => {
  const { recording, remarks, annotatedSamples } = sigmf;
  const doubleDatatype = parseDatatypeName('cf64_le');
  const isDouble = /^cf32(_le)?$/.test(recording.datatype.name) && bytes === 16 * annotatedSamples * recording.channels;
  if (!isDouble || bytes === 0 || doubleDatatype === undefined) return { recording, remarks };
  const remark = 'core:datatype is cf32, but the file has 16 bytes per sample; reading it as cf64';
  return { recording: { ...recording, datatype: doubleDatatype }, remarks: [...remarks, remark] };
};
