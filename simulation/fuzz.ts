/**
 * The fuzzer. It generates a random scenario (cluster, network, clocks and faults) from a seed, and shrinks failing
 * scenarios.
 */
import { defaultThreshold } from '../protocol/tokens/groupKey.ts';
import { createSeededRandom, type SeededRandom } from '../runtime/world/random.ts';
import {
  type ByzantineBehaviour,
  deeds,
  endOf,
  type Fault,
  type FaultType,
  interruptions,
  named,
  nodesOf,
  parseScenario,
  type Scenario,
  unitsOfNodes,
  usualMs,
} from './scenario.ts';
import { protocolSteps, roundSteps } from './steps.ts';
import { losesKeys } from './thief.ts';

export interface FuzzOptions {
  /** Duration of the run in ms. Faults end within the first 60 % of it. Default: six minutes. */
  readonly durationMs?: number;
  /** The timing preset. Default: `field`. */
  readonly preset?: Scenario['preset'];
  /** The fault types to choose from. Default: all. */
  readonly faults?: readonly FaultType[];
  /** Number of faults. Default: 1 to 12. */
  readonly count?: number;
  /** Number of validators. Default: 2 to 5. */
  readonly validators?: number;
  /** Number of devices. Default: 0 to 2. */
  readonly devices?: number;
}

/** Fraction of the run in which faults occur. The rest is left for recovery. */
const faultPhaseFraction = 0.6;
const faultsMax = 12;
const keyRestoreProbability = 0.3;
const throttleProbability = 0.4;
const fieldStoryProbability = 0.5;
const secondRebuildProbability = 0.5;
const clusterOffsetsMs = [-5 * 3_600_000, 0, 2 * 3_600_000] as const;
const linkRatesKbit = [2.4, 9.6, 9.6, 64] as const;
/**
 * Probability that a scenario uses threshold signatures. It is low because they are slow, and because the token safety
 * invariants can be checked only with a threshold of 1.
 */
const thresholdSigningProbability = 0.15;

/**
 * Fault durations range from well below to well above the protocol timeouts, because each range reveals different bugs.
 */
const faultDurationsMs = [200, 1_000, 2_000, 4_000, 7_000, 15_000, 30_000, 60_000, 90_000] as const;
const clockStepsMs = [-3_600_000, -30_000, -2_000, 2_000, 30_000, 3_600_000] as const;

class RandomPicker {
  readonly #random: SeededRandom;

  constructor(seed: number) {
    this.#random = createSeededRandom(seed);
  }

  /** Returns a number in [0, `limit`). */
  upTo(limit: number): number {
    return this.#random.fraction() * limit;
  }

  integer(from: number, to: number): number {
    return from + Math.floor(this.upTo(to - from + 1));
  }

  pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.upTo(items.length))] as T;
  }

  chance(probability: number): boolean {
    return this.upTo(1) < probability;
  }

  /** Returns a non-empty subset, which omits at least one item if there are several. */
  pickSubset<T>(items: readonly T[]): readonly T[] {
    const requiredItem = this.pick(items);
    const subset = items.filter((item) => item === requiredItem || this.chance(0.4));
    return subset.length === items.length && items.length > 1 ? items.filter((item) => item !== requiredItem) : subset;
  }

  faultDurationMs(): number {
    return this.pick(faultDurationsMs);
  }
}

/** Generates a random scenario. The same seed and options give the same scenario on every machine. */
export const drawScenario = (seed: number, options: FuzzOptions = {}): Scenario => {
  const random = new RandomPicker(seed);
  const { durationMs = usualMs, preset = 'field', faults: faultTypes = weightedFaultTypes, count } = options;
  // These values are always drawn, so that setting an option does not change the rest of the scenario.
  const randomValidatorCount = random.pick([2, 2, 3, 4, 5]);
  const randomDeviceCount = random.integer(0, 2);
  const { validators = randomValidatorCount, devices = randomDeviceCount } = options;
  const hasLossyNetwork = random.chance(0.7);
  const scenario = parseScenario({
    name: `fuzz-${seed}`,
    seed,
    preset,
    validators,
    devices,
    durationMs,
    threshold: random.chance(thresholdSigningProbability) ? defaultThreshold(validators) : 1,
    liveness: true,
    network: hasLossyNetwork
      ? { loss: random.upTo(0.1), delayMs: random.upTo(20), jitterMs: random.upTo(300), duplication: random.upTo(0.05) }
      : {},
    clocks: { skewMs: random.pick([0, 500, 5_000, 60_000]), driftPpm: random.pick([0, 40, 100]) },
  });
  const nodes = nodesOf(scenario);
  const faultPhaseEndMs = durationMs * faultPhaseFraction;
  const drawFault = (type?: FaultType): Fault => {
    const atMs = Math.round(random.upTo(faultPhaseEndMs));
    const fault = randomFault(random, type ?? random.pick(faultTypes), nodes, atMs);
    return 'forMs' in fault ? { ...fault, forMs: Math.max(1, Math.min(fault.forMs, faultPhaseEndMs - atMs)) } : fault;
  };
  const faults = Array.from({ length: count ?? random.integer(1, faultsMax) }, () => drawFault());
  // These faults are drawn last, so that the other faults of a seed are the same as in released versions.
  const isDefaultMix = options.faults === undefined && count === undefined && faults.length < faultsMax;
  if (isDefaultMix && random.chance(keyRestoreProbability)) faults.push(drawFault('keyRestore'));
  if (isDefaultMix && faults.length < faultsMax && random.chance(throttleProbability))
    faults.push(drawFault('throttle'));
  const drawn = withoutUnrecoverableFaults({ ...scenario, faults: faults.sort((a, b) => a.atMs - b.atMs) });
  const hasFieldStory = isDefaultMix && faults.length <= faultsMax - 2 && devices > 0;
  return hasFieldStory && random.chance(fieldStoryProbability) ? withFieldStory(random, drawn, faultPhaseEndMs) : drawn;
};

/**
 * Adds the events that can strand a device. One device is off until the faults end, and boots with any clock. In the
 * meantime, it may miss the only membership that lets it verify the leader's beacons. The administrator's clock may be
 * hours from the cluster time.
 */
const withFieldStory = (random: RandomPicker, scenario: Scenario, endMs: number): Scenario => {
  // Early outages are more likely, because a membership is future-dated only if the device's time is over a minute old.
  const atMs = Math.floor(random.upTo(random.upTo(endMs)));
  const nodes = [`device-${random.integer(1, scenario.devices)}`];
  const clocks = random.pick(['keep', 'lose', 'buildDate', 'future'] as const);
  const outage: Fault = { type: 'powerCut', atMs, forMs: endMs - atMs, nodes, clocks };
  const faults = [
    ...scenario.faults,
    ...drawNewLeader(random, scenario, endMs),
    ...(random.chance(0.8) ? [outage] : []),
  ];
  return {
    ...scenario,
    clocks: { ...scenario.clocks, clusterAheadMs: random.pick(clusterOffsetsMs) },
    faults: [...faults, ...drawSecondRebuild(random, faults, endMs)].sort((a, b) => a.atMs - b.atMs),
  };
};

/** Repeats a rebuild, because a device may miss the first one, or follow it and then have to step back again. */
const drawSecondRebuild = (random: RandomPicker, faults: readonly Fault[], endMs: number): readonly Fault[] => {
  const first = faults.find(({ type }) => type === 'rebuild');
  if (first === undefined || faults.length >= faultsMax || endOf(first) + 1 >= endMs) return [];
  if (!random.chance(secondRebuildProbability)) return [];
  const atMs = random.integer(endOf(first) + 1, Math.ceil(endMs) - 1);
  return [{ type: 'rebuild', atMs, forMs: Math.min(random.faultDurationMs(), endMs - atMs) }];
};

/**
 * Gives the cluster a leader with new keys, unless the other faults rule that out. A rebuild must follow all of them. A
 * replaced validator gets the highest rank, and is subject to the limits of `withoutUnrecoverableFaults`.
 */
const drawNewLeader = (random: RandomPicker, { faults, validators }: Scenario, endMs: number): readonly Fault[] => {
  const rebuildAtMs = Math.max(0, ...faults.map(endOf)) + 1;
  const forMs = random.faultDurationMs();
  if (rebuildAtMs < endMs && random.chance(0.8))
    return [{ type: 'rebuild', atMs: rebuildAtMs, forMs: Math.min(forMs, endMs - rebuildAtMs) }];
  if (faults.some(({ type }) => type === 'diskLoss' || type === 'keyRestore')) return [];
  const atMs = Math.floor(endMs - 1 - random.upTo(endMs / 3));
  const node = `validator-${random.integer(1, validators)}`;
  return [{ type: 'keyLoss', atMs, forMs: Math.min(forMs, endMs - atMs), node, disk: 'keep' }];
};

/** A clock whose error exceeds this may show the wrong epoch. */
const clockErrorMaxMs = 10_000;

/**
 * Removes fault combinations from which a cluster cannot recover. No disk is lost if clocks are wrong, because the node
 * could not determine the epoch. At most one disk is destroyed, and never that of a sole validator, so that a ledger
 * replica survives. A node returns with its old keys and an empty disk only if no keys are lost, because ledger
 * recovery relies on the stored votes of the validators that kept their keys. The same goes for restored device keys:
 * without the rest of the database, they would bring back keys that a revocation has erased.
 */
const withoutUnrecoverableFaults = (scenario: Scenario): Scenario => {
  const { clocks, faults } = scenario;
  const hasWrongClocks =
    clocks.skewMs > clockErrorMaxMs ||
    faults.some((fault) => fault.type === 'stepClock' || (fault.type === 'powerCut' && fault.clocks !== 'keep'));
  const firstKeyLoss = faults.find(losesKeys);
  const firstDiskLoss = faults.find(({ type }) => type === 'diskLoss');
  const limitDiskLoss = (fault: Fault): Fault => {
    if (fault.type === 'diskLoss') {
      const isRecoverable = fault === firstDiskLoss && firstKeyLoss === undefined && scenario.validators > 1;
      return isRecoverable && !hasWrongClocks ? fault : { ...fault, type: 'crash', disk: 'keep' };
    }
    if (fault.type !== 'crash' && !losesKeys(fault)) return fault;
    const mayDestroyLastReplica = losesKeys(fault) && (fault !== firstKeyLoss || scenario.validators === 1);
    return hasWrongClocks || mayDestroyLastReplica ? { ...fault, disk: 'keep' } : fault;
  };
  const isAllowed = ({ type }: Fault): boolean => type !== 'keyRestore' || firstKeyLoss === undefined;
  return { ...scenario, faults: faults.filter(isAllowed).map(limitDiskLoss) };
};

/**
 * The fault types to draw from. Types that find more bugs are listed several times, so that they are drawn more often.
 */
const weightedFaultTypes: readonly FaultType[] = [
  ...(['crash', 'crash', 'crash', 'partition', 'partition', 'oneWay', 'oneWay', 'killActor', 'killActor'] as const),
  ...(['network', 'slowLink', 'stall', 'suspend', 'stepClock', 'disconnect', 'serverDown', 'fullDisk'] as const),
  'traitor',
  ...(['keyLoss', 'theft', 'theft'] as const),
  ...(['powerCut', 'powerCut', 'powerCut', 'brokenLink', 'brokenLink', 'diskLoss', 'fullDisk'] as const),
  ...Array.from({ length: 12 }, () => 'interrupt' as const),
];

const randomFault = (random: RandomPicker, type: FaultType, nodes: readonly string[], atMs: number): Fault => {
  const node = random.pick(nodes);
  const forMs = random.faultDurationMs();
  switch (type) {
    case 'crash':
      return { type, atMs, node, forMs, disk: random.pick(['keep', 'keep', 'lose', 'tear']) };
    case 'keyLoss':
    case 'theft':
      return { type, atMs, node, forMs, disk: random.pick(['keep', 'lose', 'lose']) };
    case 'keyRestore': {
      const validator = random.pick(nodes.filter((name) => name.startsWith('validator')));
      return { type, atMs, node: validator, forMs, files: random.pick(['database', 'secrets', 'both']) };
    }
    case 'powerCut': {
      const affectedNodes = random.pick([[node], nodes, nodes.filter((name) => name.startsWith('validator'))]);
      return { type, atMs, forMs, nodes: [...affectedNodes], clocks: random.pick(['keep', 'lose']) };
    }
    case 'brokenLink': {
      const otherNodes = nodes.filter((name) => name !== node);
      return { type, atMs, forMs, between: [node, otherNodes.length === 0 ? node : random.pick(otherNodes)] };
    }
    case 'killActor':
      return { type, atMs, node, actor: random.pick(unitsOfNodes) };
    case 'partition':
    case 'oneWay':
      return randomPartitionFault(random, type, nodes, atMs);
    case 'network':
      return { type, atMs, forMs, loss: random.upTo(0.6), delayMs: random.upTo(1_500), jitterMs: random.upTo(3_000) };
    case 'slowLink':
      return { type, atMs, forMs, from: node, to: random.pick(nodes), delayMs: random.upTo(6_000) };
    case 'throttle':
      return { type, atMs, node, forMs, kbit: random.pick(linkRatesKbit) };
    case 'stepClock':
      return { type, atMs, node, byMs: random.pick(clockStepsMs) };
    case 'serverDown':
    case 'rebuild':
      return { type, atMs, forMs };
    case 'traitor':
      return { type, atMs, node, forMs, deed: random.pick<ByzantineBehaviour>(deeds) };
    case 'interrupt':
      return randomInterruptFault(random, atMs, forMs);
    default:
      return { type, atMs, node, forMs };
  }
};

/**
 * Duration of an `interrupt` fault. It covers the wait for a step that occurs once per epoch, and the outage that
 * follows.
 */
const interruptDurationMs = 90_000;

const randomInterruptFault = (random: RandomPicker, atMs: number, outageMs: number): Fault => ({
  type: 'interrupt',
  atMs,
  forMs: interruptDurationMs,
  step: random.pick(random.chance(0.3) ? roundSteps : protocolSteps),
  skip: random.pick([0, 0, 0, 1, 2, 4]),
  effect: random.pick(interruptions),
  outageMs,
});

const randomPartitionFault = (
  random: RandomPicker,
  type: 'partition' | 'oneWay',
  nodes: readonly string[],
  atMs: number,
): Fault => {
  const from = random.pickSubset(nodes);
  const otherNodes = nodes.filter((node) => !from.includes(node));
  const to = otherNodes.length === 0 ? from : otherNodes;
  const forMs = random.faultDurationMs();
  if (type === 'oneWay') return { type, atMs, forMs, from: [...from], to: [...to] };
  return { type, atMs, forMs, groups: [[...from], [...to]] };
};

// ── Shrinking ────────────────────────────────────────────────────────────────

/** Checks whether a scenario still fails in the same way. */
export type FailurePredicate = (scenario: Scenario) => Promise<boolean>;

/**
 * Maximum number of runs while shrinking. This is enough for a dozen faults, and caps the time spent on scenarios with
 * thousands.
 */
const shrinkRunsMax = 400;
/** Faults of this duration or less are not shortened further. */
const minFaultDurationMs = 500;

/**
 * Shrinks a failing scenario until no simpler version fails.
 * @param onSmaller called with each simpler scenario that fails
 */
export const shrink = async (
  scenario: Scenario,
  stillFails: FailurePredicate,
  onSmaller: (scenario: Scenario) => void = () => {},
): Promise<Scenario> => {
  let smallestScenario = scenario;
  let runCount = 0;
  for (let hasShrunk = true; hasShrunk; ) {
    hasShrunk = false;
    for (const candidate of shrinkCandidates(smallestScenario)) {
      if (++runCount > shrinkRunsMax) return smallestScenario;
      if (!(await stillFails(candidate))) continue;
      smallestScenario = candidate;
      onSmaller(smallestScenario);
      hasShrunk = true;
      break;
    }
  }
  return smallestScenario;
};

/** Yields simpler versions of a scenario, the most promising first. */
const shrinkCandidates = function* (scenario: Scenario): Generator<Scenario> {
  yield* withFewerFaults(scenario);
  yield* withFewerNodes(scenario);
  yield* withBetterConditions(scenario);
  yield* withShorterFaults(scenario);
};

/** Removes halves, then quarters, and finally single faults (delta debugging, Zeller & Hildebrandt 2002). */
const withFewerFaults = function* (scenario: Scenario): Generator<Scenario> {
  const { faults } = scenario;
  for (let size = Math.ceil(faults.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    for (let start = 0; start < faults.length; start += size)
      yield { ...scenario, faults: [...faults.slice(0, start), ...faults.slice(start + size)] };
  }
};

const withFewerNodes = function* (scenario: Scenario): Generator<Scenario> {
  const { devices, validators, faults } = scenario;
  const smallerSizes = [
    { validators: validators - 1, devices },
    { validators, devices: devices - 1 },
  ];
  for (const size of smallerSizes) {
    if (size.validators < (scenario.threshold ?? 1) || size.devices < 0) continue;
    const remainingNodes = new Set(nodesOf(size));
    if (faults.every((fault) => named(fault).every((node) => remainingNodes.has(node)))) yield { ...scenario, ...size };
  }
};

const withBetterConditions = function* (scenario: Scenario): Generator<Scenario> {
  const { network, clocks, threshold = 1 } = scenario;
  if (threshold > 1) yield { ...scenario, threshold: 1 };
  for (const key of ['loss', 'delayMs', 'jitterMs', 'duplication'] as const)
    if (network[key] > 0) yield { ...scenario, network: { ...network, [key]: 0 } };
  for (const key of ['skewMs', 'driftPpm', 'clusterAheadMs'] as const)
    if (clocks[key]) yield { ...scenario, clocks: { ...clocks, [key]: 0 } };
};

const withShorterFaults = function* (scenario: Scenario): Generator<Scenario> {
  for (const [i, fault] of scenario.faults.entries()) {
    if (!('forMs' in fault) || fault.forMs <= minFaultDurationMs) continue;
    yield { ...scenario, faults: scenario.faults.with(i, { ...fault, forMs: Math.ceil(fault.forMs / 2) } as Fault) };
  }
};
