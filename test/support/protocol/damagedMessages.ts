/** A mutation fuzzer for binary messages. */
import { expect } from 'vitest';
import { WireError } from '../../../protocol/tlv.ts';
import { decodeMessage, encodeMessage, signMessage } from '../../../protocol/wire.ts';
import { clusterId, examples, signer } from './messages.ts';

/** A deterministic xorshift32 generator. */
const generator = (seed: number) => {
  let state = seed || 1;
  return (below: number): number => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) % below;
  };
};

type Draw = (below: number) => number;

/** Boundary values, which find more bugs than random ones. */
const boundaryValues = [0, 1, 2, 3, 4, 0x7f, 0x80, 0xff];

const mutations: ((bytes: Uint8Array, draw: Draw) => Uint8Array)[] = [
  (bytes, draw) => {
    const copy = bytes.slice();
    for (let i = draw(4); i >= 0; i--) copy[draw(copy.length)] = draw(256);
    return copy;
  },
  (bytes, draw) => {
    const copy = bytes.slice();
    copy[draw(copy.length)] = boundaryValues[draw(boundaryValues.length)] ?? 0;
    return copy;
  },
  (bytes, draw) => bytes.slice(0, draw(bytes.length)),
  (bytes, draw) => bytes.slice(draw(bytes.length)),
  (bytes, draw) => {
    const offset = draw(bytes.length);
    const insertedBytes = Uint8Array.from({ length: draw(40) }, () => draw(256));
    return new Uint8Array([...bytes.subarray(0, offset), ...insertedBytes, ...bytes.subarray(offset)]);
  },
  (bytes, draw) => {
    const offset = draw(bytes.length);
    return new Uint8Array([
      ...bytes.subarray(0, offset),
      ...bytes.subarray(Math.min(bytes.length, offset + 1 + draw(20))),
    ]);
  },
  (_bytes, draw) => Uint8Array.from({ length: draw(400) }, () => draw(256)),
];

/** Decodes `count` mutated messages. Each must either re-encode to the same bytes or throw a `WireError`. */
export const decodeDamaged = (count: number): void => {
  const seed = Number(process.env.ISOCHRON_SEED ?? 20_251_119);
  const draw = generator(seed);
  const validMessages = examples.map((example) => signMessage(example, clusterId, signer.sign));
  const codes = new Map<string, number>();
  for (let i = 0; i < count; i++) {
    const bytes = mutations[draw(mutations.length)]!(validMessages[draw(validMessages.length)]!, draw);
    let code = 'decoded';
    try {
      const message = decodeMessage(bytes);
      if (Buffer.compare(encodeMessage(message), bytes) !== 0) throw new Error('decodes to something else');
    } catch (error) {
      if (!(error instanceof WireError) || error.field === '' || error.offset > bytes.length) {
        throw new Error(`seed ${seed}, case ${i}: ${Buffer.from(bytes).toString('hex')}`, { cause: error });
      }
      code = error.code;
    }
    codes.set(code, (codes.get(code) ?? 0) + 1);
  }
  // Every error code was reached, which shows that the mutations cover the decoder.
  expect([...codes.keys()].sort()).toEqual([
    'WIRE_FIELD',
    'WIRE_LENGTH',
    'WIRE_TRAILING',
    'WIRE_TRUNCATED',
    'WIRE_UNKNOWN_TYPE',
    'decoded',
  ]);
};
