/**
 * The RPC methods that report how well a node's radio measures the channel to its peers (docs/hardware.md). The sampler
 * is the actor that measures. It does so in short windows, which are numbered within each epoch of cluster time.
 */

import { emptySchema, epochSchema, nodeName, nodeRoles, observerRoles, type RpcMethodTable } from '../declaration.ts';
import * as z from '../lazyZod.ts';
import { captureMsMax } from './limits.ts';

const captureMsDefault = 1_000;

const statisticsFields = {
  frames: z.int().describe('Number of frames used to measure the channel.'),
  rateHz: z.number().describe('Frames per second.'),
  dropped: z.int().describe('Number of damaged, truncated or missing records.'),
  snrDb: z.number().nullable().describe('Mean signal-to-noise ratio, or null if the radio does not report it.'),
  entropyBits: z
    .number()
    .nullable()
    .describe(
      'Estimated min-entropy per window (SP 800-90B, most common value), or null until there are enough windows.',
    ),
  peers: z
    .array(
      z.object({
        node: nodeName,
        frames: z.int(),
        places: z.int().describe('Number of measurable subcarriers across all antenna pairs.'),
        snrDb: z.number().nullable(),
      }),
    )
    .describe('The peers from which frames were received.'),
};

export const hardwareStatusSchema = z.object({
  source: z.string().describe('Value of `hardware.source` in the configuration.'),
  format: z.string().nullable().describe('The detected format, or null while the source is not open.'),
  state: z.string().describe('State of the sampler, such as `attached.measuring.armed`.'),
  trouble: z
    .string()
    .nullable()
    .describe('`deviceLost`, `overrun`, `gap`, `tooFewFrames`, `lowSnr`, `antennaLost`, `clipping`.'),
  reason: z.string().nullable().describe('A description of the fault reported in `trouble`.'),
  warning: z.string().nullish().describe('A weakness that does not prevent measuring, such as too little bandwidth.'),
  sourceProblem: z.string().nullish().describe('A fault of the received samples, such as a wrong type or rate.'),
  sinkProblem: z.string().nullish().describe("Why this node's pilots are not being transmitted properly."),
  peerFrames: z.int().optional().describe('Number of frames that came from peers rather than from other senders.'),
  epoch: epochSchema.nullable().describe('Epoch of the last measured window.'),
  window: z.int().nullable().describe('Index of the last measured window within its epoch.'),
  ...statisticsFields,
});
export type HardwareStatus = z.infer<typeof hardwareStatusSchema>;

export const hardwareCaptureSchema = z.object({ durationMs: z.int(), ...statisticsFields });
export type HardwareCapture = z.infer<typeof hardwareCaptureSchema>;

const captureRequestSchema = z.object({
  durationMs: z.int().min(10).max(captureMsMax).default(captureMsDefault).describe('Duration of the capture.'),
});
export type CaptureRequest = z.infer<typeof captureRequestSchema>;

export const radioMethods = {
  'hardware.status': {
    summary: "Returns the state and reception quality of this node's radio.",
    request: emptySchema,
    reply: hardwareStatusSchema,
    askedBy: observerRoles,
    answeredBy: nodeRoles,
    any: false,
  },
  'hardware.capture': {
    summary: 'Captures frames for the given duration and returns their statistics.',
    request: captureRequestSchema,
    reply: hardwareCaptureSchema,
    askedBy: observerRoles,
    answeredBy: nodeRoles,
    any: false,
  },
} as const satisfies RpcMethodTable;
