/**
 * Serialises values to CBOR and back. It is separate from values.ts, so that isolated actors need not load the CBOR
 * library.
 */
import { decodeCborKeepingBigints, encodeCbor } from '../../bus/codec.ts';
import { decodeValue } from '../core/state/values.ts';
import { encodeUnlessOversized, RecordTooLargeError } from './record.ts';

/**
 * @param name names the value in an error message
 * @throws UnstorableError, RecordTooLargeError
 */
export const valueToBytes = (value: unknown, name: string, bytesMax: number): Uint8Array => {
  const data = encodeCbor(encodeUnlessOversized(value, name, bytesMax).value);
  if (data.length > bytesMax) throw new RecordTooLargeError(name, data.length, bytesMax);
  return data;
};

/** Decodes a value from a copy of `data`, so that mutating the result cannot corrupt bytes that may be stored again. */
export const valueFromBytes = (data: Uint8Array): unknown =>
  decodeValue(decodeCborKeepingBigints(new Uint8Array(data)));
