/**
 * The cluster parameters and their presets. Each description explains the effect of changing the value.
 * `parseParameters` also checks the constraints between parameters.
 *
 * An epoch is a numbered interval of cluster time, which the leader broadcasts in beacons. A node that receives none is
 * in holdover, and advances epochs on its own clock. `mat` stands for an admission token. Pilots are reference signals
 * with which nodes measure the radio channel, and a feature configuration holds the settings of that measurement.
 */
import { z } from 'zod';
import { IsochronError } from './errors.ts';
import { ledgerParametersSchema } from './ledger/config.ts';
import { createFieldPreset, createLabPreset } from './presets.ts';

const durationSchema = (description: string) => z.int().min(1).max(durationMsMax).describe(description);
const countSchema = (max: number, description: string) => z.int().nonnegative().max(max).describe(description);
const storeMbSchema = (description: string) => z.int().min(16).max(16_777_216).describe(description);

/**
 * Maximum epoch tolerance. Each extra epoch keeps all device keys in memory for longer: at 10, a fleet of 100,000
 * devices takes 200 MB.
 */
const epochToleranceMax = 10;
/** The maximum duration is one day. */
const durationMsMax = 86_400_000;

/** Factors by which elections compare validators. */
export const electionFactors = ['id', 'uptime', 'latency'] as const;
export type ElectionFactor = (typeof electionFactors)[number];
const expectedFactorsMessage = `expected a list of ${electionFactors.join(', ')}`;

const pilotPlanSchema = z.strictObject({
  frameDurationMs: durationSchema('Length of a TDD frame. Higher values give fewer pilots per epoch.'),
  slotsPerFrame: z
    .int()
    .min(1)
    .max(65_535)
    .describe('Number of slots in a frame. Higher values allow finer pilot positions.'),
  pilotSlots: z
    .array(z.int().nonnegative())
    .min(1)
    .max(256)
    .describe(
      'The slots that carry a pilot, in ascending order. More slots give more channel samples but less airtime for data.',
    ),
});

export const parametersSchema = z.strictObject({
  epochDurationMs: durationSchema(
    'Length of an epoch. Higher values reduce radio traffic but extend key lifetimes. Lower values rotate keys faster but tolerate less clock skew.',
  ),
  beaconIntervalMs: durationSchema(
    "Interval between the leader's beacons. Higher values reduce traffic. Lower values let new nodes synchronise sooner.",
  ),
  beaconTimeoutMs: durationSchema(
    'Time without a beacon after which a node is considered unsynchronised. Lower values detect this sooner, but a single lost beacon may trigger it.',
  ),
  beaconFreshnessMs: durationSchema(
    "Maximum difference between a beacon's timestamp and the corrected clock. Higher values tolerate slow links but widen the replay window.",
  ),
  epochTolerance: countSchema(
    epochToleranceMax,
    'Number of neighbouring epochs that are still accepted. Higher values tolerate more clock skew but extend key and token lifetimes. With 0, traffic is rejected at every epoch boundary.',
  ),
  maxLocalEpochs: countSchema(
    1000,
    'Maximum number of epochs in holdover before a node must resynchronise. Higher values tolerate longer outages but keep old keys in use for longer.',
  ),
  electionTimeoutMs: durationSchema(
    'Time without a heartbeat from the leader after which validators start an election. Lower values give faster failover but more unnecessary elections.',
  ),
  answerTimeoutMs: durationSchema(
    'How long a candidate waits for an answer from a higher-priority validator. Lower values give faster failover but more split votes.',
  ),
  coordinatorTimeoutMs: durationSchema(
    'How long an outranked candidate waits for the winner to announce itself. Lower values restart the election sooner.',
  ),
  heartbeatIntervalMs: durationSchema(
    "Interval between the leader's heartbeats. Lower values detect failures sooner but add traffic.",
  ),
  holdDownMs: durationSchema(
    'How long a newly started validator waits before it replaces a live leader. Higher values prevent flapping when a node keeps restarting.',
  ),
  electionPriority: z
    .array(z.enum(electionFactors, expectedFactorsMessage), expectedFactorsMessage)
    .min(1)
    .max(3)
    .describe(
      'The factors that decide elections, most significant first. MAC addresses are unique, so factors after "id" have no effect.',
    ),
  calibrationIntervalMs: durationSchema(
    'Interval between clock calibrations against the leader (SYNC_REQUEST). Lower values reduce skew but add traffic.',
  ),
  gossipIntervalMs: durationSchema('Interval between gossip rounds. Lower values spread revocations sooner.'),
  gossipFanout: z
    .int()
    .min(1)
    .max(32)
    .describe(
      'Number of validators contacted in each gossip round. Higher values spread revocations faster but add traffic.',
    ),
  configRotationEpochs: z
    .int()
    .min(1)
    .max(10_000)
    .describe(
      'Number of epochs between feature configuration changes. Lower values change the subcarriers more often.',
    ),
  matTtlMs: durationSchema(
    'Maximum lifetime of an admission token. Default: `epochTolerance` epochs, and at least one. A token also ends with the `epochTolerance` epochs that follow its own, so raise that parameter for fewer renewals.',
  ),
  matRegion: z
    .string()
    .regex(/^[\x20-\x7e]{1,32}$/, 'expected 1 to 32 printable ASCII characters')
    .describe('The region written into tokens. Tokens for other regions are rejected.'),
  measurementWindowMs: durationSchema('Length of the window in which one feature vector is measured.'),
  sampleCount: z
    .int()
    .min(1)
    .max(1024)
    .describe('Number of frames averaged into one feature vector. Higher values reduce noise but take longer.'),
  subcarrierCount: z
    .int()
    .min(1)
    .max(65_535)
    .describe('Number of subcarriers selected for a configuration, capped at the number that the radio supports.'),
  quantizationAlpha: z
    .number()
    .positive()
    .max(10)
    .describe('Width of the guard band in standard deviations. Higher values give fewer but more reliable bits.'),
  onlyMeasuredKeys: z
    .boolean()
    .optional()
    .describe('Refuse keys that do not depend on a channel measurement, and tokens for such keys.'),
  pilotPlan: pilotPlanSchema,
  ledger: ledgerParametersSchema,
  onlySealedSecrets: z
    .boolean()
    .describe(
      'Accept secrets only for holder keys signed by an administrator. A signed change takes effect without a restart.',
    ),
  storeMemoryMb: storeMbSchema(
    'Limit for in-memory JetStream storage on each NATS server, in MB. The memory is not reserved in advance.',
  ),
  storeFileMb: storeMbSchema(
    'Limit for JetStream disk storage on each NATS server, in MB. Writes are rejected when it is reached.',
  ),
});

/** The cluster's parameters. `membership/signedParameters.ts` says which of them all members share. */
export type Parameters = z.infer<typeof parametersSchema>;

export const fieldParameters: Parameters = createFieldPreset();
export const labParameters: Parameters = createLabPreset();

export const presets = { lab: labParameters, field: fieldParameters } as const;
export type Preset = keyof typeof presets;

/** Removed parameters, which existing files and memberships may still contain. */
const obsoleteParameters = new Set(['presenceIntervalMs', 'presenceWindowMs', 'onlyForwardSecretKeys']);

/** Returns how many epochs keys stay valid after their own epoch: the tolerance, but at least one. */
export const keyRetentionEpochs = ({ epochTolerance }: Pick<Parameters, 'epochTolerance'>): number =>
  Math.max(1, epochTolerance);

/** A parameter is unknown, out of range or inconsistent with another. `details.field` identifies it. */
export class ParameterError extends IsochronError {
  constructor(field: string, message: string) {
    super('PARAMETER_INVALID', 400, `${field}: ${message}`, { details: { field } });
  }
}

/** Describes the range of a numeric schema, such as `0 to 10`. Returns undefined for other types. */
export const describeRange = (schema: unknown): string | undefined => {
  if (!(schema instanceof z.ZodNumber)) return undefined;
  const { minValue, maxValue } = schema;
  return `${schema.safeParse(minValue).success ? '' : 'above '}${minValue} to ${maxValue}`;
};

/** Maximum request timeout. A NATS server permits a reply for only one minute. */
const requestTimeoutMaxMs = 55_000;

interface Constraint {
  readonly field: keyof Parameters;
  readonly isSatisfied: (parameters: Parameters) => boolean;
  readonly expected: string;
}

const constraints: readonly Constraint[] = [
  {
    field: 'beaconIntervalMs',
    isSatisfied: (parameters) => parameters.beaconIntervalMs < parameters.beaconTimeoutMs,
    expected: 'must be below beaconTimeoutMs, or every beacon would time out',
  },
  {
    field: 'epochDurationMs',
    isSatisfied: (parameters) => parameters.beaconIntervalMs <= parameters.epochDurationMs,
    expected: 'must not be below beaconIntervalMs',
  },
  {
    field: 'heartbeatIntervalMs',
    isSatisfied: (parameters) => 2 * parameters.heartbeatIntervalMs <= parameters.electionTimeoutMs,
    expected: 'must be at most half of electionTimeoutMs, or one lost heartbeat starts an election',
  },
  {
    field: 'answerTimeoutMs',
    isSatisfied: (parameters) => parameters.answerTimeoutMs <= parameters.coordinatorTimeoutMs,
    expected: 'must not exceed coordinatorTimeoutMs',
  },
  {
    field: 'answerTimeoutMs',
    isSatisfied: (parameters) => parameters.answerTimeoutMs <= requestTimeoutMaxMs,
    expected: `must not exceed ${requestTimeoutMaxMs}, the maximum request timeout`,
  },
  {
    field: 'pilotPlan',
    isSatisfied: ({ pilotPlan }) =>
      pilotPlan.pilotSlots.every(
        (slot, i, slots) => slot < pilotPlan.slotsPerFrame && (i === 0 || slot > (slots[i - 1] ?? -1)),
      ),
    expected: 'pilotSlots must be ascending, distinct and below slotsPerFrame',
  },
];

/** Applies changes to a preset. Unless `matTtlMs` is given, tokens live as long as keys do. */
export const applyOverrides = (preset: Preset, changes: object): Parameters => {
  const overrides = Object.fromEntries(Object.entries(changes).filter(([name]) => !obsoleteParameters.has(name)));
  const mergedParameters: Parameters = { ...presets[preset], ...overrides };
  const matTtlMs = Math.min(durationMsMax, mergedParameters.epochDurationMs * keyRetentionEpochs(mergedParameters));
  return { ...mergedParameters, matTtlMs, ...overrides };
};

/** Appends the current value to each parameter name in the text. */
const annotateWithValues = (text: string, parameters: Parameters): string =>
  text.replace(/\w+Ms\b/g, (name) => `${name} (${parameters[name as keyof Parameters]})`);

/**
 * Applies `changes` to a preset and validates all values and their constraints.
 * @throws ParameterError for the first invalid field
 */
export const parseParameters = (preset: Preset, changes: object = {}): Parameters => {
  const mergedParameters = applyOverrides(preset, changes);
  const parsed = parametersSchema.safeParse(mergedParameters);
  if (!parsed.success) {
    const issue = parsed.error.issues[0];
    const unknownName = issue?.code === 'unrecognized_keys' && issue.path.length === 0 ? issue.keys[0] : undefined;
    if (unknownName !== undefined) throw new ParameterError(unknownName, 'unknown parameter');
    const field = issue?.path.join('.') ?? '(root)';
    const bounds = describeRange(parametersSchema.shape[field as keyof Parameters]);
    const expected = bounds && `expected ${bounds}, got ${JSON.stringify(mergedParameters[field as keyof Parameters])}`;
    throw new ParameterError(field, expected ?? issue?.message ?? 'invalid');
  }
  for (const { field, isSatisfied, expected } of constraints) {
    if (!isSatisfied(parsed.data)) throw new ParameterError(field, annotateWithValues(expected, parsed.data));
  }
  return parsed.data;
};
