/** The RPC method with which `isochron up` reads the counters of its nodes (docs/health.md). */

import { emptySchema, nodeRoles, type RpcMethodTable } from '../declaration.ts';
import * as z from '../lazyZod.ts';

const labelsSchema = z.record(z.string(), z.string());
const familySchema = z.object({ name: z.string(), help: z.string() });

const counterSchema = familySchema.extend({
  kind: z.literal('counter'),
  isBare: z.literal(true).exactOptional().describe('Set if the name is exported without the prefix `isochron_`.'),
  series: z.array(z.object({ labels: labelsSchema, value: z.number() })),
});

const bucketsSchema = z.array(z.object({ le: z.number(), count: z.number() }));
const histogramSchema = familySchema.extend({
  kind: z.literal('histogram'),
  series: z.array(z.object({ labels: labelsSchema, buckets: bucketsSchema, sum: z.number(), count: z.number() })),
});

export const metricsMethods = {
  'health.counters': {
    summary: "Returns this node's counters and histograms.",
    request: emptySchema,
    reply: z.object({ families: z.array(z.union([counterSchema, histogramSchema])) }),
    askedBy: ['host'],
    answeredBy: nodeRoles,
    any: false,
  },
} as const satisfies RpcMethodTable;
