/** Schemas of the health model (docs/health.md): the checks that a process reports, and the cluster health report. */
import * as z from './lazyZod.ts';

/** The components that every cluster has. */
export const coreComponentNames = ['nodes', 'time', 'routes', 'tokens', 'ledger', 'deliveries', 'clocks'] as const;
/** All components. Those beyond the core components appear in a report only if a node has them. */
export const componentNames = [...coreComponentNames, 'radios', 'application'] as const;
export type ComponentName = (typeof componentNames)[number];

/** Ordered from best to worst. The index is the value of the `health` metric. */
export const componentStatuses = ['ok', 'unknown', 'warning', 'failed'] as const;
export type ComponentStatus = (typeof componentStatuses)[number];

/** Stands for the version of a node that responds without reporting one. */
export const unreportedVersion = '0.11 or earlier';

const statusSchema = z.enum(componentStatuses);

const fixSchema = z.object({
  advice: z.string().describe('What the operator should do.'),
  command: z.array(z.string()).optional().describe('Arguments of the `isochron` command that fixes the problem.'),
});
export type Fix = z.infer<typeof fixSchema>;

const namesSchema = z.array(z.string());

const placementSchema = z.object({
  validatorSet: z.string().describe('The ranks of the validators for which this placement was observed.'),
  isSettled: z.boolean().describe('Whether no server is joining or leaving, and no replica is moving.'),
  canRunAlone: z.boolean().describe('Whether the nats-servers are recent enough to shrink to one server.'),
  groups: z
    .array(z.object({ replicas: z.int(), holders: namesSchema }))
    .describe('The distinct Raft groups. `holders` has the validator of each replica that is up to date.'),
  hosts: z.array(z.object({ validator: z.string(), host: z.string() })).describe('The machine of each server.'),
  working: namesSchema.describe('The validators whose servers can take replicas.'),
  soleHolders: namesSchema.describe('The validators that may have the only copy of some data.'),
});
export type Placement = z.infer<typeof placementSchema>;

/** The result of one health check. `ok` and `unknown` results use `detail`, because a `reason` means a problem. */
export const healthCheckSchema = z.object({
  name: z.string(),
  ready: z.boolean(),
  reason: z.string().exactOptional().describe('The cause of a problem.'),
  status: statusSchema.optional().describe('Default: `failed` if not ready, `warning` with a reason, otherwise `ok`.'),
  detail: z.string().optional().describe('Details of the result when the check passes.'),
  fix: fixSchema.optional(),
  warning: z.string().optional().describe('A risk that the operator should know of, although the check passes.'),
  placement: placementSchema.optional().describe('Where the stored data is.'),
  sharesServer: z.boolean().optional().describe('Whether all nodes use one nats-server.'),
  threshold: z.int().optional().describe('The number of validators that must sign a token.'),
  installedRank: z
    .int()
    .optional()
    .describe("The rank for which `replace` has prepared the validator's directory, or 0 for any other directory."),
  version: z.string().optional().describe('The version of Isochron that the node runs.'),
  needsAdministrator: z.boolean().optional().describe('Whether the fix is a due membership change.'),
  revokedMember: z.string().optional().describe('A listed member whose revocation a rebuilt cluster has inherited.'),
  needsRecovery: z.boolean().optional().describe('Whether the ledger is waiting for an administrator.'),
  needsNewCa: z.boolean().optional().describe('Whether the CA is waiting to be replaced by an administrator.'),
  parameters: z
    .record(z.string(), z.unknown())
    .optional()
    .describe("The values from the node's file, until `isochron upgrade` has signed the parameters."),
  routeSecret: z
    .object({ formerHolders: namesSchema, validatorSet: z.string() })
    .optional()
    .describe('The removed validators that know the route secret, and the ranks of the current ones.'),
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

export const serviceNames = ['time', 'tokens', 'ledger', 'storage', 'deliveries'] as const;

const toleranceSchema = z.object({
  failures: z
    .record(z.enum(serviceNames), z.int().nullable())
    .describe('How many further machines can fail without stopping each service, or null if that is unknown.'),
  copies: z.int().nullable().describe('The number of running machines that have the least replicated data.'),
});
export type Tolerance = z.infer<typeof toleranceSchema>;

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
  tolerance: toleranceSchema.optional(),
  versions: z.record(z.string(), namesSchema).optional().describe('The nodes by their version of Isochron.'),
});
export type HealthReport = z.infer<typeof healthReportSchema>;

const coreComponentSchema = componentSchema.extend({ name: z.enum(coreComponentNames) });

export const isCoreComponent = (component: ComponentHealth): component is z.infer<typeof coreComponentSchema> =>
  coreComponentNames.some((name) => name === component.name);

/**
 * The health report of a node's local API. Optional components have their own field, because clients of version 0.10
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
