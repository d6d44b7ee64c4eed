/** Binary messages for tests: one example of each type, and fast-check arbitraries that reach every limit. */
import fc from 'fast-check';
import { compareBytes } from '../../../protocol/bytes.ts';
import { createSigner } from '../../../protocol/crypto.ts';
import type { BeaconFields, FeatureConfig, RadioMessage, UnsignedMessage } from '../../../protocol/messages.ts';
import { labParameters } from '../../../protocol/parameters.ts';
import { makeFeatureConfig } from '../../../protocol/time/featureConfig.ts';
import { decodeMessage, signMessage } from '../../../protocol/wire.ts';

export const clusterId = 'lab';
export const signer = createSigner(new Uint8Array(32).fill(7));

const filled = (length: number, first: number): Uint8Array => Uint8Array.from({ length }, (_, i) => (first + i) & 0xff);
const mac = Uint8Array.of(2, 0, 0, 0, 0, 1);

export const featureConfig: FeatureConfig = makeFeatureConfig(labParameters, {
  version: 3,
  configId: filled(16, 0x10),
  seed: filled(8, 0x20),
  trainingPattern: filled(4, 0xa0),
});

export const beaconFields: BeaconFields = {
  type: 'beacon',
  epoch: 7,
  timestampMs: 1_763_541_037_250,
  deltaTMs: 5000,
  clusterHead: mac,
  beaconSeq: 42,
  featureConfig,
  term: 257,
  epochStartMs: 1_763_541_035_000,
};

/** Signs a message with the test key and decodes the result. */
export const signed = <M extends UnsignedMessage>(message: M): RadioMessage & { readonly type: M['type'] } =>
  decodeMessage(signMessage(message, clusterId, signer.sign)) as RadioMessage & { readonly type: M['type'] };

/** One example of each message type. */
export const examples: readonly UnsignedMessage[] = [
  beaconFields,
  { type: 'election', from: mac, term: 257, uptimeS: 60, rttMs: 3 },
  { type: 'answer', from: mac, term: 258, uptimeS: 61, rttMs: 4 },
  { type: 'coordinator', clusterHead: mac, term: 258 },
  { type: 'heartbeat', from: mac, term: 258, seq: 9, timestampMs: 1_763_541_037_300 },
  { type: 'sync_request', from: mac, epoch: 7, nonce: filled(16, 0x40), timestampMs: 1_763_541_037_000 },
  {
    type: 'sync_reply',
    from: mac,
    nonce: filled(16, 0x40),
    requestTimestampMs: 1_763_541_037_000,
    receiveTimeMs: 1_763_541_037_004,
    beacon: signed(beaconFields),
  },
  {
    type: 'gossip',
    from: mac,
    version: 5,
    revocations: [
      { matId: filled(16, 0x50), epoch: 6 },
      { matId: filled(16, 0x60), epoch: 7 },
    ],
    epoch: 7,
    matCount: 12,
  },
  { type: 'gossip_digest', from: mac, version: 5, count: 2, setHash: filled(32, 0x70), epoch: 7 },
  {
    type: 'mat',
    issuers: [mac, Uint8Array.of(2, 0, 0, 0, 0, 2)],
    devicePseudonym: filled(12, 0x80),
    epoch: 7,
    ttlMs: 30_000,
    region: 'nørd',
    matId: filled(16, 0x90),
    issuedAtMs: 1_763_541_037_400,
  },
  {
    type: 'presence',
    from: mac,
    count: 1_763_541_037_000,
    timestampMs: 1_763_541_037_500,
    lateMs: 12,
    missing: [Uint8Array.of(2, 0, 0, 0, 0, 3)],
  },
];

const anyMacList = (maxLength: number) =>
  fc
    .uniqueArray(anyBytes(6), { selector: (address) => address.join(), maxLength, size: 'max' })
    .map((macs) => macs.sort(compareBytes));
const u16 = fc.integer({ min: 0, max: 0xffff });
const u32 = fc.integer({ min: 0, max: 0xffff_ffff });
const time = fc.maxSafeNat();
const anyBytes = (length: number) => fc.uint8Array({ minLength: length, maxLength: length });

const pilotPlan = fc.integer({ min: 0, max: 0xffff }).chain((slotsPerFrame) =>
  fc.record({
    frameDurationMs: u32,
    slotsPerFrame: fc.constant(slotsPerFrame),
    pilotSlots:
      slotsPerFrame === 0
        ? fc.constant([])
        : fc
            .uniqueArray(fc.integer({ min: 0, max: slotsPerFrame - 1 }), { maxLength: 256, size: 'max' })
            .map((slots) => slots.sort((a, b) => a - b)),
    trainingPattern: fc.uint8Array({ maxLength: 512, size: 'max' }),
  }),
);

export const anyFeatureConfig: fc.Arbitrary<FeatureConfig> = fc.record({
  version: u32,
  configId: anyBytes(16),
  pilotPlan,
  measurementWindowMs: u32,
  sampleCount: u16,
  subcarrierSeed: anyBytes(8),
  subcarrierCount: u16,
  quantizationAlpha: fc.double({ noNaN: true, noDefaultInfinity: true }),
  digest: anyBytes(32),
});

const anyBeacon: fc.Arbitrary<BeaconFields> = fc.record({
  type: fc.constant('beacon' as const),
  epoch: u32,
  timestampMs: time,
  deltaTMs: u32,
  clusterHead: anyBytes(6),
  beaconSeq: u32,
  featureConfig: anyFeatureConfig,
  term: u32,
  epochStartMs: time,
});

const candidacy = { from: anyBytes(6), term: u32, uptimeS: u32, rttMs: u16 };

/** An arbitrary for any encodable message. */
export const anyMessage: fc.Arbitrary<UnsignedMessage> = fc.oneof(
  anyBeacon,
  fc.record({ type: fc.constant('election' as const), ...candidacy }),
  fc.record({ type: fc.constant('answer' as const), ...candidacy }),
  fc.record({ type: fc.constant('coordinator' as const), clusterHead: anyBytes(6), term: u32 }),
  fc.record({ type: fc.constant('heartbeat' as const), from: anyBytes(6), term: u32, seq: u32, timestampMs: time }),
  fc.record({
    type: fc.constant('sync_request' as const),
    from: anyBytes(6),
    epoch: u32,
    nonce: anyBytes(16),
    timestampMs: time,
  }),
  fc.record({
    type: fc.constant('sync_reply' as const),
    from: anyBytes(6),
    nonce: anyBytes(16),
    requestTimestampMs: time,
    receiveTimeMs: time,
    beacon: anyBeacon.map((beacon) => signed(beacon)),
  }),
  fc.record({
    type: fc.constant('gossip' as const),
    from: anyBytes(6),
    version: u32,
    revocations: fc.array(fc.record({ matId: anyBytes(16), epoch: u32 }), { maxLength: 256, size: 'max' }),
    epoch: u32,
    matCount: u32,
  }),
  fc.record({
    type: fc.constant('gossip_digest' as const),
    from: anyBytes(6),
    version: u32,
    count: u32,
    setHash: anyBytes(32),
    epoch: u32,
  }),
  fc.record({
    type: fc.constant('mat' as const),
    issuers: anyMacList(255),
    devicePseudonym: anyBytes(12),
    epoch: u32,
    ttlMs: u32,
    region: fc.string({ unit: 'binary', maxLength: 8 }),
    matId: anyBytes(16),
    issuedAtMs: time,
  }),
  fc.record({
    type: fc.constant('presence' as const),
    from: anyBytes(6),
    count: time,
    timestampMs: time,
    lateMs: u32,
    missing: anyMacList(32),
  }),
);
