/**
 * The preset values of the cluster parameters, which `parameters.ts` describes one by one. They are separate so that
 * applications without a cluster need not load its schema. An epoch is a numbered interval of cluster time, a beacon is
 * the leader's broadcast of that time, and `mat` stands for an admission token.
 *
 * The presets are functions, because the ledger's defaults come from a schema that most applications never build.
 */
import { ledgerParametersSchema } from './ledger/config.ts';

/** Preset for devices in the field: slow radios, long epochs. */
export const createFieldPreset = () => ({
  epochDurationMs: 30_000,
  beaconIntervalMs: 5_000,
  beaconTimeoutMs: 15_000,
  beaconFreshnessMs: 5_000,
  epochTolerance: 1,
  maxLocalEpochs: 5,
  electionTimeoutMs: 5_000,
  answerTimeoutMs: 2_000,
  coordinatorTimeoutMs: 3_000,
  heartbeatIntervalMs: 2_000,
  holdDownMs: 15_000,
  electionPriority: ['id' as const],
  calibrationIntervalMs: 10_000,
  gossipIntervalMs: 3_000,
  gossipFanout: 1,
  configRotationEpochs: 10,
  matTtlMs: 30_000,
  matRegion: 'default',
  measurementWindowMs: 200,
  sampleCount: 6,
  subcarrierCount: 64,
  quantizationAlpha: 0.8,
  onlyMeasuredKeys: false,
  pilotPlan: { frameDurationMs: 10, slotsPerFrame: 10, pilotSlots: [0, 5] },
  ledger: ledgerParametersSchema.parse({}),
  onlySealedSecrets: true,
  storeMemoryMb: 64,
  storeFileMb: 1_024,
});

export const labBeaconIntervalMs = 1_000;

/** Preset for demos on one machine: failover in less than two seconds. */
export const createLabPreset = () => ({
  ...createFieldPreset(),
  epochDurationMs: 5_000,
  beaconIntervalMs: labBeaconIntervalMs,
  beaconTimeoutMs: 3_000,
  beaconFreshnessMs: 1_000,
  electionTimeoutMs: 1_200,
  answerTimeoutMs: 300,
  coordinatorTimeoutMs: 450,
  heartbeatIntervalMs: 400,
  holdDownMs: 3_600,
  calibrationIntervalMs: 2_000,
  gossipIntervalMs: 200,
  matTtlMs: 5_000,
});
