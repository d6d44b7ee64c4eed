/** Tests that binary messages round-trip, and that invalid input is rejected with the field and offset. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { utf8 } from '../../protocol/bytes.ts';
import { type BeaconFields, messageTypes, type RadioMessage, type UnsignedMessage } from '../../protocol/messages.ts';
import { WireError } from '../../protocol/tlv.ts';
import {
  decodeFeatureConfig,
  decodeMessage,
  encodeFeatureConfig,
  encodeMessage,
  signMessage,
  verifyMessage,
} from '../../protocol/wire.ts';
import {
  anyMessage,
  beaconFields,
  clusterId,
  examples,
  featureConfig,
  signed,
  signer,
} from '../support/protocol/messages.ts';

const refusal = (run: () => unknown): WireError => {
  try {
    run();
  } catch (error) {
    if (error instanceof WireError) return error;
    throw error;
  }
  throw new Error('nothing was refused');
};

const bytesOf = (message: UnsignedMessage): Uint8Array => signMessage(message, clusterId, signer.sign);
/** Returns a copy with `values` written at `offset`. */
const patched = (bytes: Uint8Array, offset: number, ...values: number[]): Uint8Array => {
  const copy = bytes.slice();
  copy.set(values, offset);
  return copy;
};
const withoutSignature = ({ signature: _signature, bytes: _bytes, ...fields }: RadioMessage): object => fields;

describe('an encoded message', () => {
  it.each(examples.map((example) => [example.type, example] as const))('round-trips: %s', (_type, example) => {
    const bytes = bytesOf(example);
    const message = decodeMessage(bytes);
    expect(withoutSignature(message)).toEqual(example);
    expect(message.bytes).toEqual(bytes);
    expect(encodeMessage(message)).toEqual(bytes);
    expect(verifyMessage(message, clusterId, signer.publicKey)).toBe(true);
  });

  it('round-trips for arbitrary values', { tags: 'slow' }, () => {
    fc.assert(
      fc.property(anyMessage, fc.uint8Array({ minLength: 64, maxLength: 64 }), (fields, signature) => {
        const bytes = encodeMessage({ ...fields, signature });
        const message = decodeMessage(bytes);
        expect(withoutSignature(message)).toEqual(fields);
        expect(message.signature).toEqual(signature);
        expect(encodeMessage(message)).toEqual(bytes);
      }),
      { numRuns: 200 },
    );
  });

  it('decodes identically from a Buffer and from the middle of a larger array', () => {
    const bytes = bytesOf(beaconFields);
    const around = new Uint8Array(bytes.length + 20).fill(0xff);
    around.set(bytes, 10);
    for (const view of [Buffer.from(bytes), around.subarray(10, 10 + bytes.length)]) {
      const message = decodeMessage(view) as RadioMessage & { type: 'beacon' };
      expect(message).toEqual(decodeMessage(bytes));
      expect(Buffer.isBuffer(message.signature)).toBe(false);
    }
  });
});

describe('a truncated message', () => {
  it.each(examples.map((example) => [example.type, bytesOf(example)] as const))(
    'is rejected at every length with the field and offset: %s',
    (_type, bytes) => {
      let previous = 0;
      for (let length = 0; length < bytes.length; length++) {
        const error = refusal(() => decodeMessage(bytes.subarray(0, length)));
        expect(error.code).toBe('WIRE_TRUNCATED');
        expect(error.field).not.toBe('');
        expect(error.offset).toBeLessThanOrEqual(length);
        expect(error.offset).toBeGreaterThanOrEqual(previous);
        expect(error.details).toEqual({ field: error.field, offset: error.offset });
        previous = error.offset;
      }
    },
  );
});

/** The other invalid messages are in docs/vectors.json (test/protocol/wire.vectors.test.ts). */
describe('a malformed message', () => {
  const beacon = bytesOf(beaconFields);
  const reply = bytesOf(examples.find(({ type }) => type === 'sync_reply') as UnsignedMessage);

  it.each([
    ['feature_config.type', 29, 0x03, 29],
    ['feature_config.pilot_plan.type', 52, 0x04, 52],
    ['beacon_ext.type', beacon.length - 79, 0x02, beacon.length - 79],
  ])('is rejected if %s has the wrong nested type', (field, at, type, offset) => {
    expect(refusal(() => decodeMessage(patched(beacon, at, type)))).toMatchObject({
      code: 'WIRE_UNKNOWN_TYPE',
      field,
      offset,
    });
  });

  it('is rejected if another message is embedded in place of a beacon', () => {
    expect(refusal(() => decodeMessage(patched(reply, 41, 0x12)))).toMatchObject({
      code: 'WIRE_UNKNOWN_TYPE',
      field: 'beacon.type',
      offset: 41,
    });
  });

  it('reports offsets in an embedded beacon relative to the outer message', () => {
    expect(refusal(() => decodeMessage(patched(reply, 48, 0x00, 0x20)))).toMatchObject({
      code: 'WIRE_FIELD',
      field: 'beacon.timestamp',
      offset: 48,
    });
  });
});

describe('a value out of bounds', () => {
  const plan = featureConfig.pilotPlan;
  const withPlan = (change: object): BeaconFields => ({
    ...beaconFields,
    featureConfig: { ...featureConfig, pilotPlan: { ...plan, ...change } },
  });
  const slots = 'feature_config.pilot_plan.slot';

  it.each([
    ['epoch', { ...beaconFields, epoch: 2 ** 32 }],
    ['epoch', { ...beaconFields, epoch: -1 }],
    ['delta_t', { ...beaconFields, deltaTMs: 1.5 }],
    ['timestamp', { ...beaconFields, timestampMs: 2 ** 53 }],
    ['timestamp', { ...beaconFields, timestampMs: Number.NaN }],
    ['cluster_head_id', { ...beaconFields, clusterHead: new Uint8Array(5) }],
    ['beacon_ext.term', { ...beaconFields, term: Number.POSITIVE_INFINITY }],
    [
      'feature_config.quantization_alpha',
      { ...beaconFields, featureConfig: { ...featureConfig, quantizationAlpha: Number.NaN } },
    ],
    ['feature_config.digest', { ...beaconFields, featureConfig: { ...featureConfig, digest: new Uint8Array(31) } }],
    [slots, withPlan({ pilotSlots: [5, 0] })],
    [slots, withPlan({ pilotSlots: [5, 5] })],
    [slots, withPlan({ pilotSlots: [10] })],
    [slots, withPlan({ pilotSlots: [0.5] })],
    [
      'feature_config.pilot_plan.n',
      withPlan({ slotsPerFrame: 300, pilotSlots: Array.from({ length: 257 }, (_, i) => i) }),
    ],
    ['feature_config.pilot_plan.m', withPlan({ trainingPattern: new Uint8Array(513) })],
  ] satisfies [string, BeaconFields][])('is rejected by the encoder: %s', (field, message) => {
    expect(refusal(() => bytesOf(message))).toMatchObject({ code: 'WIRE_FIELD', field });
    // The failure must leave no state that affects the next message.
    expect(bytesOf(beaconFields)).toEqual(signed(beaconFields).bytes);
  });

  it('is not reported for the largest valid beacon, which fits in one datagram', () => {
    const largest = withPlan({
      slotsPerFrame: 0xffff,
      pilotSlots: Array.from({ length: 256 }, (_, i) => i),
      trainingPattern: new Uint8Array(512),
    });
    expect(bytesOf(largest).length).toBe(1224);
    expect(withoutSignature(decodeMessage(bytesOf(largest)))).toEqual(largest);
  });
});

describe('a signature', () => {
  const message = signed(beaconFields);
  const other = signed({ type: 'election', from: new Uint8Array(6), term: 1, uptimeS: 0, rttMs: 0 });

  it('is valid only for its cluster, key and message', () => {
    expect(verifyMessage(message, clusterId, signer.publicKey)).toBe(true);
    expect(verifyMessage(message.bytes, clusterId, signer.publicKey)).toBe(true);
    expect(verifyMessage(message, 'another', signer.publicKey)).toBe(false);
    expect(verifyMessage(message, clusterId, new Uint8Array(32).fill(1))).toBe(false);
    expect(verifyMessage(message, clusterId, new Uint8Array(31))).toBe(false);
  });

  it('is invalid after any single bit flip', () => {
    for (let i = 0; i < message.bytes.length; i++) {
      const bytes = patched(message.bytes, i, (message.bytes[i] ?? 0) ^ (1 << (i % 8)));
      expect(verifyMessage(bytes, clusterId, signer.publicKey)).toBe(false);
    }
  });

  it('is invalid for the same fields under another message type', () => {
    const answer = patched(other.bytes, 0, messageTypes.answer);
    expect(decodeMessage(answer).type).toBe('answer');
    expect(verifyMessage(answer, clusterId, signer.publicKey)).toBe(false);
  });

  it('is invalid if the bytes are not a message', () => {
    expect(verifyMessage(new Uint8Array(0), clusterId, signer.publicKey)).toBe(false);
    expect(verifyMessage(new Uint8Array(64).fill(1), clusterId, signer.publicKey)).toBe(false);
    expect(verifyMessage(utf8('x'.repeat(200)), clusterId, signer.publicKey)).toBe(false);
  });

  it('of an embedded beacon can be verified separately', () => {
    const reply = signed(examples.find(({ type }) => type === 'sync_reply') as UnsignedMessage);
    if (reply.type !== 'sync_reply') throw new Error('not a reply');
    expect(reply.beacon.bytes).toEqual(message.bytes);
    expect(verifyMessage(reply.beacon, clusterId, signer.publicKey)).toBe(true);
  });

  it('of the wrong length is rejected', () => {
    expect(refusal(() => signMessage(beaconFields, clusterId, () => new Uint8Array(63))).field).toBe('signature');
  });
});

describe('a standalone feature configuration', () => {
  it('is rejected if it is truncated or has trailing bytes', () => {
    const bytes = encodeFeatureConfig(featureConfig);
    for (let length = 0; length < bytes.length; length++) {
      expect(refusal(() => decodeFeatureConfig(bytes.subarray(0, length))).code).toBe('WIRE_TRUNCATED');
    }
    expect(refusal(() => decodeFeatureConfig(new Uint8Array([...bytes, 0]))).code).toBe('WIRE_TRAILING');
  });
});
