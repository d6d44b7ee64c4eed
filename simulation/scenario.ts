/**
 * The scenario format, which describes a cluster, its network, its clocks and its faults as data. Every fault ends by
 * itself, so a scenario stays valid when shrinking removes any of them.
 */
import { z } from 'zod';
import { type NodeChildName, nodeActors } from '../actors/nodeChildren.ts';
import { IsochronError } from '../protocol/errors.ts';
import { isName } from '../protocol/roles.ts';
import { protocolSteps } from './steps.ts';

/** The maximum duration is a week of virtual time. */
const durationMaxMs = 7 * 24 * 3_600_000;
/** The default duration of a scenario, which allows for a few faults and the recovery from them. */
export const usualMs = 6 * 60_000;
const validatorsMax = 16;
const devicesMax = 256;
const faultsMax = 100_000;
const driftPpmMax = 10_000;

const nodeNameSchema = z.string().refine(isName, 'expected a node name, such as validator-1');
const nodeListSchema = z.array(nodeNameSchema).min(1);
const startTimeSchema = z
  .number()
  .nonnegative()
  .max(durationMaxMs)
  .describe('Start time, in ms after the start of the run.');
const durationSchema = z.number().positive().max(durationMaxMs).describe('Duration in ms.');
const probabilitySchema = z.number().min(0).max(1);
const delaySchema = z.number().nonnegative().max(durationMaxMs);
const defineFaultSchema = <T extends string, S extends z.ZodRawShape>(type: T, shape: S) =>
  z.strictObject({ type: z.literal(type), atMs: startTimeSchema, ...shape });

/** The attacks that a Byzantine node with valid keys (a `traitor` fault) can perform. */
export const deeds = ['silence', 'forge', 'replay', 'equivocate', 'lie'] as const;
export type ByzantineBehaviour = (typeof deeds)[number];

/** The effects that an `interrupt` fault can have. They are described in docs/simulation.md. */
export const interruptions = ['crash', 'crashReceiver', 'powerCut', 'isolate', 'lose', 'fullDisk'] as const;

/** The targets of released versions. Their order determines which one each seed kills. */
const releasedUnits = [
  ...(['membership', 'time', 'epoch', 'resync', 'election', 'beacon'] as const),
  ...(['identity', 'keyRotation', 'mat', 'gossip'] as const),
  ...(['presence', 'signer', 'chain', 'ledger', 'sync'] as const),
] satisfies readonly NodeChildName[];
/** These actors have nothing to do in most scenarios, which have neither share deliveries nor UDP. */
const isIdle = (name: NodeChildName): name is 'deliveries' | 'air' => name === 'deliveries' || name === 'air';

/** The actors and supervisors that `killActor` can kill. The fault has no effect on a node that lacks the actor. */
export const unitsOfNodes = [...new Set([...releasedUnits, ...nodeActors.keys()])].filter((name) => !isIdle(name));

/** Validates one fault of a scenario. */
export const faultSchema = z.discriminatedUnion('type', [
  /** Simulates SIGKILL. With `lose` or `tear`, the crash occurs during the next disk write, which is lost or torn. */
  defineFaultSchema('crash', {
    node: nodeNameSchema,
    forMs: durationSchema,
    disk: z.enum(['keep', 'lose', 'tear']).default('keep'),
  }),
  /**
   * The node goes down and loses its keys, and with `lose` also its disk. When the fault ends, the administrator
   * revokes the keys, starts the node with new ones, and recovers the ledger if necessary.
   */
  defineFaultSchema('keyLoss', {
    node: nodeNameSchema,
    forMs: durationSchema,
    disk: z.enum(['keep', 'lose']).default('lose'),
  }),
  /** Like `keyLoss`, but a thief has a copy of the node, and keeps using it before and after the revocation. */
  defineFaultSchema('theft', {
    node: nodeNameSchema,
    forMs: durationSchema,
    disk: z.enum(['keep', 'lose']).default('lose'),
  }),
  /**
   * The nodes lose power together, and with it every write that was not synced. With `clocks: 'lose'`, they have no
   * clock battery, and boot in 1970 from now on. With `buildDate` or `future`, they next boot with a clock that is
   * months behind or decades ahead.
   */
  defineFaultSchema('powerCut', {
    nodes: nodeListSchema,
    forMs: durationSchema,
    clocks: z.enum(['keep', 'lose', 'buildDate', 'future']).default('keep'),
  }),
  /**
   * Every validator goes down and loses its disk. When the fault ends, the administrator rebuilds the cluster on
   * machines whose clocks agree with the administrator's.
   */
  defineFaultSchema('rebuild', { forMs: durationSchema }),
  /** The node goes down, and returns with its keys and an empty disk. */
  defineFaultSchema('diskLoss', { node: nodeNameSchema, forMs: durationSchema }),
  /**
   * Backs up the node's stored device keys (`database`), the secrets that encrypt them, or both. When the fault ends,
   * the node restarts with that backup.
   */
  defineFaultSchema('keyRestore', {
    node: nodeNameSchema,
    forMs: durationSchema,
    files: z.enum(['database', 'secrets', 'both']).default('both'),
  }),
  /** The two nodes cannot reach each other, but both can reach all other nodes. */
  defineFaultSchema('brokenLink', { between: z.tuple([nodeNameSchema, nodeNameSchema]), forMs: durationSchema }),
  /** Kills one actor, which its supervisor then restarts. */
  defineFaultSchema('killActor', { node: nodeNameSchema, actor: z.enum(unitsOfNodes) }),
  defineFaultSchema('partition', { groups: z.array(nodeListSchema).min(2), forMs: durationSchema }),
  defineFaultSchema('oneWay', { from: nodeListSchema, to: nodeListSchema, forMs: durationSchema }),
  defineFaultSchema('network', {
    loss: probabilitySchema.optional(),
    delayMs: delaySchema.optional(),
    jitterMs: delaySchema.optional(),
    duplication: probabilitySchema.optional(),
    forMs: durationSchema,
  }),
  defineFaultSchema('slowLink', {
    from: nodeNameSchema,
    to: nodeNameSchema,
    delayMs: delaySchema,
    forMs: durationSchema,
  }),
  /** Limits the node's link to `kbit` kbit/s in each direction. */
  defineFaultSchema('throttle', { node: nodeNameSchema, kbit: z.number().positive(), forMs: durationSchema }),
  /** Blocks the event loop of a node. */
  defineFaultSchema('stall', { node: nodeNameSchema, forMs: durationSchema }),
  /** Suspends the machine that a node runs on. */
  defineFaultSchema('suspend', { node: nodeNameSchema, forMs: durationSchema }),
  /** Steps the wall clock of a node. The step persists across restarts. */
  defineFaultSchema('stepClock', { node: nodeNameSchema, byMs: z.number().min(-durationMaxMs).max(durationMaxMs) }),
  /** Disconnects a node from the server. */
  defineFaultSchema('disconnect', { node: nodeNameSchema, forMs: durationSchema }),
  defineFaultSchema('serverDown', { forMs: durationSchema }),
  defineFaultSchema('fullDisk', { node: nodeNameSchema, forMs: durationSchema }),
  /** Makes a node Byzantine. `deed` is the attack that it performs. */
  defineFaultSchema('traitor', { node: nodeNameSchema, deed: z.enum(deeds), forMs: durationSchema }),
  /**
   * Waits until a node performs the given protocol step, and then applies `effect`, such as a crash. The resulting
   * outage lasts for `outageMs`, or until this fault ends.
   */
  defineFaultSchema('interrupt', {
    step: z.string().refine((step) => protocolSteps.includes(step), `expected one of ${protocolSteps.join(', ')}`),
    skip: z.int().nonnegative().default(0).describe('Number of occurrences of the step to skip first.'),
    effect: z.enum(interruptions),
    outageMs: durationSchema.optional(),
    forMs: durationSchema,
  }),
]);
export type Fault = z.infer<typeof faultSchema>;
export type FaultType = Fault['type'];

/** Validates the fields of a scenario and fills in their defaults. */
export const scenarioSchema = z.strictObject({
  name: z.string().min(1).max(64).default('unnamed'),
  /** The seed for all randomness, including keys, clocks and the network. */
  seed: z.int().nonnegative().default(1),
  preset: z.enum(['field', 'lab']).default('field'),
  validators: z.int().min(1).max(validatorsMax).default(2),
  devices: z.int().min(0).max(devicesMax).default(1),
  durationMs: z.number().positive().max(durationMaxMs).default(usualMs),
  /** Number of validators needed to sign a token. */
  threshold: z.int().min(1).max(validatorsMax).optional(),
  /** Whether to enable the ledger, generate operator traffic and check the liveness invariants. */
  liveness: z.boolean().optional(),
  network: z
    .strictObject({
      loss: probabilitySchema.default(0),
      delayMs: delaySchema.default(0),
      jitterMs: delaySchema.default(0),
      duplication: probabilitySchema.default(0),
    })
    .prefault({}),
  clocks: z
    .strictObject({
      /** Maximum initial error of a wall clock, in ms. */
      skewMs: delaySchema.default(0),
      /** Maximum frequency error of an oscillator, in parts per million. */
      driftPpm: z.number().nonnegative().max(driftPpmMax).default(0),
      /** How far the cluster time is ahead of the administrator's clock, in ms. It is negative if it is behind. */
      clusterAheadMs: z.number().min(-durationMaxMs).max(durationMaxMs).optional(),
    })
    .prefault({}),
  faults: z.array(faultSchema).max(faultsMax).default([]),
});

/** A complete scenario, with all defaults filled in. */
export type Scenario = z.infer<typeof scenarioSchema>;
/** A scenario in which fields that have defaults are optional. */
export type ScenarioInput = z.input<typeof scenarioSchema>;

/** A scenario is invalid. `details.field` identifies the field. */
export class ScenarioError extends IsochronError {
  constructor(field: string, message: string) {
    super('SCENARIO_INVALID', 400, field === '' ? message : `${field}: ${message}`, { details: { field } });
  }
}

/** Returns the node names of a scenario: `validator-1`, `validator-2` and so on, followed by the devices. */
export const nodesOf = ({ validators, devices }: Pick<Scenario, 'validators' | 'devices'>): readonly string[] => [
  ...Array.from({ length: validators }, (_, i) => `validator-${i + 1}`),
  ...Array.from({ length: devices }, (_, i) => `device-${i + 1}`),
];

/** Returns the nodes that a fault refers to. */
export const named = (fault: Fault): readonly string[] => {
  switch (fault.type) {
    case 'partition':
      return fault.groups.flat();
    case 'powerCut':
      return fault.nodes;
    case 'brokenLink':
      return fault.between;
    case 'oneWay':
      return [...fault.from, ...fault.to];
    case 'slowLink':
      return [fault.from, fault.to];
    case 'network':
    case 'serverDown':
    case 'rebuild':
    case 'interrupt':
      return [];
    default:
      return [fault.node];
  }
};

/** Returns the time at which a fault ends, in ms after the start of the run. */
export const endOf = (fault: Fault): number => fault.atMs + ('forMs' in fault ? fault.forMs : 0);

/**
 * Validates a scenario and fills in defaults.
 * @throws ScenarioError for the first invalid field
 */
export const parseScenario = (input: unknown): Scenario => {
  const parsed = scenarioSchema.safeParse(input);
  if (!parsed.success) {
    const issue = parsed.error.issues[0];
    const unknownKeys = issue?.code === 'unrecognized_keys' ? issue.keys.slice(0, 1) : [];
    const field = [...(issue?.path ?? []), ...unknownKeys].join('.');
    throw new ScenarioError(field, unknownKeys.length > 0 ? 'expected no such field' : (issue?.message ?? 'invalid'));
  }
  const { threshold = 1, validators } = parsed.data;
  if (threshold > validators)
    throw new ScenarioError('threshold', `expected at most ${validators}, the number of validators`);
  const nodeNames = new Set(nodesOf(parsed.data));
  for (const [i, fault] of parsed.data.faults.entries()) {
    const unknownNode = named(fault).find((name) => !nodeNames.has(name));
    if (unknownNode !== undefined)
      throw new ScenarioError(
        `faults.${i}`,
        `there is no '${unknownNode}'; expected one of ${[...nodeNames].join(', ')}`,
      );
  }
  return parsed.data;
};
