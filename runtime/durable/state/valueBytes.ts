/** The values of values.ts as bytes. This file is separate, because threads and processes do not load CBOR. */
import { decodeCborExactly, encodeCbor } from '../../../bus/codec.ts';
import { RecordTooLargeError } from '../record.ts';
import { decodeValue, encodeValue } from './values.ts';

/**
 * @param name names the value in an error message
 * @throws UnstorableError, RecordTooLargeError
 */
export const valueToBytes = (value: unknown, name: string, bytesMax: number): Uint8Array => {
  const data = encodeCbor(encodeValue(value, name));
  if (data.length > bytesMax) throw new RecordTooLargeError(name, data.length, bytesMax);
  return data;
};

/** The result shares no memory with `data`, which may be stored again. */
export const valueFromBytes = (data: Uint8Array): unknown => decodeValue(decodeCborExactly(new Uint8Array(data)));
