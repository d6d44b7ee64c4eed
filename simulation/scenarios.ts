/** The built-in scenarios of `isochron sim --list`. Their faults adapt to the cluster size and the duration. */
import {
  deeds,
  type Fault,
  nodesOf,
  parseScenario,
  type Scenario,
  ScenarioError,
  type ScenarioInput,
} from './scenario.ts';

/** The cluster size and the duration of a run. */
export interface ScenarioSize {
  /** Number of validators. */
  readonly validators: number;
  /** Number of devices. */
  readonly devices: number;
  /** The duration of the scenario in virtual time. */
  readonly durationMs: number;
}

export interface NamedScenario {
  /** The name to pass to `sim --scenario`. */
  readonly name: string;
  /** A one-sentence description of what the scenario demonstrates. */
  readonly shows: string;
  /** The default cluster size and duration. */
  readonly usual: ScenarioSize;
  /**
   * Builds the network, clocks and faults. Faults occur in the first two thirds of the run, leaving time for recovery.
   */
  readonly happens: (size: ScenarioSize) => Pick<ScenarioInput, 'network' | 'clocks' | 'faults'>;
}

const secondMs = 1_000;
const minuteMs = 60_000;

const defaultSize: ScenarioSize = { validators: 2, devices: 1, durationMs: 10 * minuteMs };

const faultPhaseFraction = 2 / 3;

/** Returns the start times of a repeated fault that lasts `forMs`. The first one starts after a minute. */
const faultStartTimes = ({ durationMs }: ScenarioSize, intervalMs: number, forMs: number): readonly number[] => {
  const latestStartMs = durationMs * faultPhaseFraction - forMs;
  const count = Math.max(1, Math.floor((latestStartMs - minuteMs) / intervalMs) + 1);
  return Array.from({ length: count }, (_, i) => minuteMs + i * intervalMs);
};

/** Selects nodes in rotation, starting with the initial leader, which is the validator with the highest rank. */
const nodeForRound = (size: ScenarioSize, round: number): string => {
  const validators = nodesOf({ ...size, devices: 0 }).toReversed();
  const nodes = [...validators, ...nodesOf(size).slice(validators.length)];
  return nodes[round % nodes.length] ?? 'validator-1';
};

/** Returns the last device, or the last validator if there are no devices. */
const lastNode = (size: ScenarioSize): string => nodesOf(size).at(-1) ?? 'validator-1';

const partitionMs = minuteMs;

type FaultInputs = NonNullable<ScenarioInput['faults']>;

const isolateNodeFault = (size: ScenarioSize, round: number, atMs: number): FaultInputs[number] => {
  const isolatedNode = nodeForRound(size, round);
  const otherNodes = nodesOf(size).filter((node) => node !== isolatedNode);
  // A single node cannot be partitioned from others, so it is disconnected from the server instead.
  if (otherNodes.length === 0) return { type: 'disconnect', atMs, node: isolatedNode, forMs: partitionMs };
  return { type: 'partition', atMs, groups: [[isolatedNode], otherNodes], forMs: partitionMs };
};

const disconnectionMs = 4 * minuteMs;

/** The downtime is long enough for an election in the `field` preset: a 15 s beacon timeout plus 5 s to elect. */
const downtimeMs = 30 * secondMs;

/** Builds a fault that affects each node in turn. */
const rollingFaults =
  (type: 'suspend' | 'stall' | 'fullDisk', intervalMs: number, forMs: number): NamedScenario['happens'] =>
  (size) => ({
    faults: faultStartTimes(size, intervalMs, forMs).map((atMs, i) => ({
      type,
      atMs,
      node: nodeForRound(size, i),
      forMs,
    })),
  });

const attackDurationMs = 45 * secondMs;

const byzantineFaults = (size: ScenarioSize, node: string): Pick<ScenarioInput, 'faults'> => ({
  faults: faultStartTimes(size, minuteMs, attackDurationMs).map((atMs, i) => ({
    type: 'traitor',
    atMs,
    node,
    deed: deeds[i % deeds.length] ?? 'silence',
    forMs: attackDurationMs,
  })),
});

/** The built-in scenarios, each with its name and a description of what it shows. */
export const namedScenarios: readonly NamedScenario[] = [
  {
    name: 'calm',
    shows: 'No faults occur: there is one election, and all nodes agree on the epoch.',
    usual: defaultSize,
    happens: () => ({}),
  },
  {
    name: 'lossy',
    shows: 'The network loses 10 % of messages, and delays, reorders or duplicates others.',
    usual: defaultSize,
    happens: () => ({ network: { loss: 0.1, delayMs: 20, jitterMs: 300, duplication: 0.05 } }),
  },
  {
    name: 'split',
    shows: 'Each node in turn is partitioned for a minute: both sides keep time, and agree on one leader afterwards.',
    usual: defaultSize,
    happens: (size) => ({
      faults: faultStartTimes(size, 2 * minuteMs, partitionMs).map((atMs, i) => isolateNodeFault(size, i, atMs)),
    }),
  },
  {
    name: 'alone',
    shows: 'The last device is disconnected until its holdover expires: it discards its keys and later resynchronises.',
    usual: defaultSize,
    happens: (size) => ({
      clocks: { driftPpm: 100 },
      faults: faultStartTimes(size, disconnectionMs + minuteMs, disconnectionMs).map((atMs) => ({
        type: 'disconnect',
        atMs,
        node: lastNode(size),
        forMs: disconnectionMs,
      })),
    }),
  },
  {
    name: 'flapping',
    shows: 'The leader crashes for 30 s of every minute: another validator takes over, and no term is reused.',
    usual: defaultSize,
    happens: (size) => ({
      faults: faultStartTimes(size, minuteMs, downtimeMs).map((atMs) => ({
        type: 'crash',
        atMs,
        // This crashes the leader, because the last validator has the highest rank.
        node: `validator-${size.validators}`,
        forMs: downtimeMs,
      })),
    }),
  },
  {
    name: 'wrong-clocks',
    shows: 'Clocks start up to 5 s off and drift by 100 ppm: the cluster still agrees on the time.',
    usual: defaultSize,
    happens: () => ({ network: { delayMs: 20, jitterMs: 50 }, clocks: { skewMs: 5_000, driftPpm: 100 } }),
  },
  {
    name: 'sleepy',
    shows: 'Each node in turn is suspended for 45 s, like a laptop: it wakes up, requests the time and continues.',
    usual: defaultSize,
    happens: rollingFaults('suspend', 2 * minuteMs, 45 * secondMs),
  },
  {
    name: 'stalls',
    shows: 'Every 10 s a different node stalls for 2 s: the others do not treat it as failed.',
    usual: defaultSize,
    happens: rollingFaults('stall', 10 * secondMs, 2 * secondMs),
  },
  {
    name: 'full-disk',
    shows: 'Each node in turn has a full disk for a minute: all nodes keep running, and epochs never decrease.',
    usual: defaultSize,
    happens: rollingFaults('fullDisk', 2 * minuteMs, minuteMs),
  },
  {
    name: 'traitor-device',
    shows:
      'A device goes silent, then sends forged, replayed, conflicting and false messages: other nodes are unaffected.',
    usual: { ...defaultSize, validators: 3 },
    happens: (size) => byzantineFaults(size, lastNode(size)),
  },
  {
    name: 'traitor-head',
    shows:
      'The leader goes silent, then sends forged, replayed, conflicting and false messages: all nodes eventually follow one leader.',
    usual: { ...defaultSize, validators: 3 },
    // This makes the leader Byzantine, because the last validator has the highest rank.
    happens: (size) => byzantineFaults(size, `validator-${size.validators}`),
  },
  {
    name: 'storm',
    shows: 'Packet loss, crashes, stalls, partitions and server outages overlap repeatedly.',
    usual: { ...defaultSize, validators: 3, devices: 2 },
    happens: (size) => ({
      network: { loss: 0.05, delayMs: 10, jitterMs: 200, duplication: 0.02 },
      clocks: { skewMs: 500, driftPpm: 40 },
      faults: faultStartTimes(size, 2 * minuteMs, partitionMs).flatMap(
        (atMs, i): FaultInputs => [
          isolateNodeFault(size, i, atMs),
          { type: 'crash', atMs: atMs + 10 * secondMs, node: nodeForRound(size, i + 1), forMs: 15 * secondMs },
          { type: 'stall', atMs: atMs + 20 * secondMs, node: nodeForRound(size, i + 2), forMs: 3 * secondMs },
          { type: 'network', atMs: atMs + 30 * secondMs, loss: 0.4, jitterMs: 1_000, forMs: 20 * secondMs },
          { type: 'serverDown', atMs: atMs + 40 * secondMs, forMs: 5 * secondMs },
        ],
      ),
    }),
  },
];

export interface ScenarioOptions extends Partial<ScenarioSize> {
  /** The random seed. Default: 1. */
  readonly seed?: number;
  /** The timing preset. Default: `field`. */
  readonly preset?: Scenario['preset'];
}

/**
 * Builds a built-in scenario.
 * @throws ScenarioError if the name is unknown or an option is invalid
 */
export const scenarioNamed = (name: string, options: ScenarioOptions = {}): Scenario => {
  const scenario = namedScenarios.find((candidate) => candidate.name === name);
  if (scenario === undefined) {
    const names = namedScenarios.map((candidate) => candidate.name).join(', ');
    throw new ScenarioError('name', `there is no scenario '${name}'; expected one of ${names}`);
  }
  const { seed = 1, preset = 'field', ...sizeOverrides } = options;
  const size = { ...scenario.usual, ...sizeOverrides };
  return parseScenario({ ...size, name, seed, preset, ...scenario.happens(validateSize(size)) });
};

/**
 * Validates the size and duration before faults are computed from them.
 * @throws ScenarioError if they are invalid
 */
const validateSize = (size: ScenarioSize): ScenarioSize => {
  parseScenario(size);
  return size;
};

// ── Soak scenario: constant loss and jitter, with periodic partitions and crashes ──

export interface SoakOptions extends Pick<ScenarioInput, 'seed' | 'preset' | 'validators' | 'devices'> {
  /** The duration of the scenario, in hours of virtual time. */
  readonly hours: number;
  /** The interval between network partitions. */
  readonly partitionEveryMs: number;
  /** How long each partition lasts. */
  readonly partitionForMs: number;
}

const hourMs = 3_600_000;
/** A node also crashes during every third partition, and restarts after the partition has healed. */
const partitionsPerCrash = 3;

/**
 * Builds a soak scenario that partitions each node in turn. Its clocks are as inaccurate as those of cheap offline
 * boards.
 */
export const soak = ({ hours, partitionEveryMs, partitionForMs, ...cluster }: SoakOptions): Scenario => {
  const scenario = parseScenario({
    ...cluster,
    name: 'soak',
    durationMs: hours * hourMs,
    network: { loss: 0.05, delayMs: 1, jitterMs: 200, duplication: 0.01 },
    clocks: { skewMs: 2_000, driftPpm: 40 },
  });
  const nodes = nodesOf(scenario);
  const nodeAt = (i: number): string => nodes[i % nodes.length] ?? '';
  const faults = Array.from({ length: Math.floor((hours * hourMs) / partitionEveryMs) }, (_, round): Fault[] => {
    const atMs = (round + 1) * partitionEveryMs - partitionForMs;
    const isolatedNode = nodeAt(round);
    const groups = [[isolatedNode], nodes.filter((node) => node !== isolatedNode)];
    const partition: Fault = { type: 'partition', atMs, groups, forMs: partitionForMs };
    if (round % partitionsPerCrash !== partitionsPerCrash - 1) return [partition];
    const node = nodeAt(Math.floor(round / partitionsPerCrash) + 1);
    const forMs = 1.5 * partitionForMs;
    return [partition, { type: 'crash', atMs: atMs + partitionForMs / 2, node, forMs, disk: 'keep' }];
  });
  return { ...scenario, faults: faults.flat() };
};
