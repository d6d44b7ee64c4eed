/** Schemas of the health model (docs/health.md): the checks that a process reports, and the cluster health report. */
import { z } from 'zod';

/** The components that every cluster has. */
export const coreComponentNames = ['nodes', 'time', 'routes', 'tokens', 'ledger', 'deliveries', 'clocks'] as const;
/** All components. Those beyond the core components appear in a report only if a node has them. */
export const componentNames = [...coreComponentNames, 'radios', 'application'] as const;
export type ComponentName = (typeof componentNames)[number];

/** Ordered from best to worst. The index is the value of the `health` metric. */
export const componentStatuses = ['ok', 'unknown', 'warning', 'failed'] as const;
export type ComponentStatus = (typeof componentStatuses)[number];

const statusSchema = z.enum(componentStatuses);

const fixSchema = z.object({
  advice: z.string().describe('What the operator should do.'),
  command: z.array(z.string()).optional().describe('Arguments of the `isochron` command that fixes the problem.'),
});
export type Fix = z.infer<typeof fixSchema>;

/**
 * The result of one health check. `ok` and `unknown` results use `detail` instead of `reason`, because versions up to
 * 0.4 treat every `reason` as a problem.
 */
export const healthCheckSchema = z.object({
  name: z.string(),
  ready: z.boolean(),
  reason: z.string().exactOptional().describe('The cause of a problem.'),
  status: statusSchema.optional().describe('Default: `failed` if not ready, `warning` with a reason, otherwise `ok`.'),
  detail: z.string().optional().describe('Details of the result when the check passes.'),
  fix: fixSchema.optional(),
  warning: z.string().optional().describe('A risk that the operator should know of, although the check passes.'),
});
export type HealthCheck = z.infer<typeof healthCheckSchema>;

const findingSchema = z.object({
  status: z.enum(['warning', 'failed']),
  cause: z.string(),
  fix: fixSchema,
});
export type Finding = z.infer<typeof findingSchema>;

const componentSchema = z.object({
  name: z.enum(componentNames),
  status: statusSchema,
  detail: z
    .string()
    .describe('Details of the result, or the reason the status is unknown. Empty if there are findings.'),
  findings: z.array(findingSchema),
  warnings: z.array(z.string()).optional().describe('Risks that do not affect the status. Absent if there are none.'),
});
export type ComponentHealth = z.infer<typeof componentSchema>;

const healthReportSchema = z.object({
  cluster: z.string(),
  health: z.enum(['healthy', 'degraded', 'down']),
  head: z.string().nullable().describe('The leader.'),
  term: z.int(),
  leadsMs: z.number().nullable().describe('Time since the current leader was elected.'),
  epoch: z.int().nullable(),
  phase: z.number().nullable().describe('The elapsed fraction of the epoch, 0 to 1.'),
  /** The number of nodes, of which `answering` have replied and `synchronized` follow the cluster's clock. */
  nodes: z.int(),
  answering: z.int(),
  synchronized: z.int(),
  problems: z.array(z.string()).describe('The causes of all findings.'),
  components: z.array(componentSchema),
  settling: z.boolean().describe('Whether any check is still pending, for example because a node has just started.'),
});
export type HealthReport = z.infer<typeof healthReportSchema>;

const coreComponentSchema = componentSchema.extend({ name: z.enum(coreComponentNames) });

export const isCoreComponent = (component: ComponentHealth): component is z.infer<typeof coreComponentSchema> =>
  coreComponentNames.some((name) => name === component.name);

/**
 * The health report of a node's local API. Optional components have their own field, because clients of version 0.5
 * reject unknown names in `components`.
 */
export const localHealthReportSchema = healthReportSchema.extend({
  components: z.array(coreComponentSchema),
  optionalComponents: z
    .array(componentSchema)
    .optional()
    .describe('The components that only some clusters have, such as `radios`.'),
});
export type LocalHealthReport = z.infer<typeof localHealthReportSchema>;
