/**
 * The RPC methods for cluster time and leader election (docs/time.md).
 *
 * An epoch is a numbered interval of cluster time, which the leader (`clusterHead`, or `head`) broadcasts in beacons. A
 * validator is a node that can become the leader. The feature configuration tells nodes how to measure the radio
 * channel.
 */

import { emptySchema, epochSchema, hex, nodeName, publicQueryOptions, type RpcMethodTable } from '../declaration.ts';
import * as z from '../lazyZod.ts';

export const epochReplySchema = z.object({
  epoch: epochSchema,
  epochStartMs: z.number().describe('Start of this epoch in cluster time, as Unix ms.'),
  epochDurationMs: z.int(),
  synchronized: z.boolean(),
  toleratedEpochs: z.array(epochSchema).describe('Empty before the first synchronisation.'),
  clusterHead: nodeName.nullable(),
  term: epochSchema.describe('Highest election term seen.'),
  configVersion: epochSchema.nullable(),
  offsetMs: z.number().describe('The cluster clock minus the local clock.'),
  lastBeaconMs: z
    .number()
    .nullable()
    .describe(
      'Time of the last accepted beacon in cluster time, as Unix ms. Null if the node has not accepted one since it started.',
    ),
  clocks: z
    .object({
      systemMs: z.number().describe("The node's system clock, as Unix ms."),
      earliestMs: z
        .number()
        .describe('The cluster time as Unix ms, or before the first synchronisation, the earliest that it can be.'),
    })
    .describe('The evidence from which a new leader chooses the cluster time.'),
});
export type EpochReply = z.infer<typeof epochReplySchema>;

export const featureConfigReplySchema = z.object({
  version: epochSchema,
  configId: hex(16),
  pilotPlan: z.object({
    frameDurationMs: z.int(),
    slotsPerFrame: z.int(),
    pilotSlots: z.array(z.int()),
    trainingPattern: z.string().describe('Bytes, lower-case hex'),
  }),
  measurementWindowMs: z.int(),
  sampleCount: z.int(),
  subcarrierSeed: hex(8),
  subcarrierCount: z.int(),
  quantizationAlpha: z.number(),
  digest: hex(32),
});
export type FeatureConfigReply = z.infer<typeof featureConfigReplySchema>;

/** How much of a leader's job a validator can do, from least to most. */
export const fitnessLevels = ['none', 'time', 'full'] as const;
export type Fitness = (typeof fitnessLevels)[number];

export const electionReplySchema = z.object({
  clusterHead: nodeName.nullable(),
  term: epochSchema,
  state: z.string(),
  sinceMs: z.number().describe('How long the validator has been in this state.'),
  hadHead: z.boolean().describe('Whether this validator has seen a leader since it started.'),
  headSilentMs: z
    .number()
    .nullable()
    .describe('Time since the last message from the leader, or null if there is no leader.'),
  fitness: z
    .enum(fitnessLevels)
    .describe("How much of a leader's job the validator can do: `time` if it can send beacons but cannot serve keys."),
  uptimeMs: z.number().describe("The time since the validator's process started."),
});
export type ElectionReply = z.infer<typeof electionReplySchema>;

export const timeMethods = {
  'epoch.get': {
    summary: 'Returns the current epoch as seen by this node.',
    request: emptySchema,
    reply: epochReplySchema,
    ...publicQueryOptions,
  },
  'epoch.valid': {
    summary: 'Checks whether an epoch is within tolerance.',
    request: z.object({ epoch: epochSchema }),
    reply: z.object({ valid: z.boolean() }),
    ...publicQueryOptions,
  },
  'config.get': {
    summary: 'Returns the current feature configuration.',
    request: emptySchema,
    reply: featureConfigReplySchema,
    ...publicQueryOptions,
  },
  'election.get': {
    summary: 'Returns the leader and its term as seen by this validator.',
    request: emptySchema,
    reply: electionReplySchema,
    ...publicQueryOptions,
    answeredBy: ['validator'],
  },
} as const satisfies RpcMethodTable;
