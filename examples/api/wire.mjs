/** Examples for each function of `isochron/wire`. They are included in docs/api/. */
import assert from 'node:assert/strict';
import {
  decodeFeatureConfig,
  decodeMessage,
  encodeFeatureConfig,
  encodeMessage,
  featureConfigDigest,
  isFeatureConfigIntact,
  pilotTimes,
  selectSubcarriers,
  signMessage,
  verifyMessage,
} from 'isochron/wire';

// ── signMessage, verifyMessage
// The seed is in the node's `member.nk` file, and the public key is its `peer_id` in the membership.
const seed = 'SUAAOBYHA4DQOBYHA4DQOBYHA4DQOBYHA4DQOBYHA4DQOBYHA4DQOBZ5FE';
const peerId = 'UDVEU3DD4KOFECV66VIHWEZOYX4ZKR3WV27L464SIIPOU2IUI3JCYSJF';
const heartbeat = { type: 'heartbeat', from: new Uint8Array(6), term: 258, seq: 1, timestampMs: 1_795_230_085_000 };
const bytes = signMessage(heartbeat, 'lab', seed);
assert.equal(verifyMessage(bytes, 'lab', peerId), true);

// ── decodeMessage, encodeMessage
const message = decodeMessage(bytes);
assert.equal(message.type, 'heartbeat');
assert.deepEqual(encodeMessage(message), bytes);

// ── featureConfigDigest, isFeatureConfigIntact
const plan = { frameDurationMs: 10, slotsPerFrame: 10, pilotSlots: [0, 5], trainingPattern: new Uint8Array(8) };
const fields = {
  version: 1,
  configId: new Uint8Array(16),
  pilotPlan: plan,
  measurementWindowMs: 200,
  sampleCount: 6,
  subcarrierSeed: new Uint8Array(8),
  subcarrierCount: 64,
  quantizationAlpha: 0.8,
};
const config = { ...fields, digest: featureConfigDigest(fields) };
assert.equal(isFeatureConfigIntact(config), true);

// ── encodeFeatureConfig, decodeFeatureConfig
assert.equal(decodeFeatureConfig(encodeFeatureConfig(config)).subcarrierCount, 64);

// ── selectSubcarriers, pilotTimes
assert.equal(selectSubcarriers(config, 256).length, 64);
assert.deepEqual(pilotTimes(plan, 1_000, 20), [1_000, 1_005, 1_010, 1_015]);
