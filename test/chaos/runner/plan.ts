/**
 * Generates the list of faults for a chaos run from one seed, before anything starts. The same seed and options give
 * the same plan and hash. Every fault ends by itself within the duration of the plan.
 */
import { toHex, utf8 } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import { type Preset, presets } from '../../../protocol/parameters.ts';
import { hungAfterMsDefault } from '../../../runtime/watchdog/activityBoard.ts';
import { createSeededRandom, type SeededRandom } from '../../../runtime/world/random.ts';
import { nodesOf } from '../../../simulation/scenario.ts';

interface HasStartTime {
  /** The start time, relative to the start of the run. */
  readonly atMs: number;
}
interface HasDuration extends HasStartTime {
  /** The duration of the fault. */
  readonly forMs: number;
}
interface HasNode {
  readonly node: string;
}

export type ChaosFault =
  /** Sends SIGKILL to a node's process. */
  | ({ readonly type: 'killNode' } & HasStartTime & HasNode)
  /**
   * Sends SIGSTOP and later SIGCONT. If the freeze exceeds `hungAfterMs`, `up` replaces the process in the meantime.
   */
  | ({ readonly type: 'freezeNode' } & HasDuration & HasNode)
  /** Sends SIGKILL to the nats-server. */
  | ({ readonly type: 'killServer' } & HasStartTime)
  | ({ readonly type: 'freezeServer' } & HasDuration)
  /** Sends `supervisor.kill` for an actor, as an operator would. */
  | ({ readonly type: 'killActor'; readonly actor: string } & HasStartTime & HasNode)
  /** Closes a node's connection, and every new one that it opens. */
  | ({ readonly type: 'cut' } & HasDuration & HasNode)
  | ({ readonly type: 'slow'; readonly delayMs: number } & HasDuration & HasNode)
  /** Buffers a node's traffic with the connection open and delivers it at the end, as TCP does after an outage. */
  | ({ readonly type: 'blackhole' } & HasDuration & HasNode);
export type ChaosFaultType = ChaosFault['type'];

export interface ChaosPlan {
  readonly seed: number;
  readonly preset: Preset;
  readonly validators: number;
  readonly devices: number;
  /** All faults begin and end within this time. */
  readonly durationMs: number;
  /** The faults, ordered by start time. */
  readonly faults: readonly ChaosFault[];
}

export type PlanOptions = Omit<ChaosPlan, 'faults'>;

/** The kinds of fault to choose from. Short runs omit the long ones. */
type FaultKind = ChaosFaultType | 'freezeNodeLong' | 'freezeServerLong';
const shortKinds: readonly FaultKind[] = [
  'killNode',
  'freezeNode',
  'killServer',
  'killActor',
  'cut',
  'slow',
  'blackhole',
];
const allKinds: readonly FaultKind[] = [...shortKinds, 'freezeServer', 'freezeNodeLong', 'freezeServerLong'];
/** Runs of at least this duration use all kinds of fault. */
const allKindsFromMs = 60_000;

type Range = readonly [min: number, max: number];
/**
 * Durations in ms for the `lab` preset. With `field`, network faults are scaled up in proportion to `beaconTimeoutMs`.
 */
const freezeRangeMs: Range = [300, 8_000];
const longFreezeRangeMs: Range = [hungAfterMsDefault + 1_000, hungAfterMsDefault + 6_000];
const cutRangeMs: Range = [200, 8_000];
const blackholeRangeMs: Range = [500, 12_000];
const slowLinkRangeMs: Range = [1_000, 10_000];
const delayRangeMs: Range = [20, 400];
const gapRangeMs: Range = [1_000, 6_000];
/** The longest fault in a short run, as a fraction of the run's duration. */
const faultDurationFractionMax = 0.15;
/** The time allowed for a killed process to restart before its next fault. */
const recoveryMs = 2_500;
const commonActors = ['epoch', 'resync', 'keyRotation', 'membership'];
const validatorActors = [...commonActors, 'election', 'beacon', 'mat', 'gossip'];
const killableActors = (node: string): readonly string[] =>
  node.startsWith('validator') ? validatorActors : commonActors;

/** Returns a random integer from 0 up to, but not including, `bound`. */
const integerBelow = (random: SeededRandom, bound: number): number => Math.floor(random.fraction() * bound);

/** Yields all kinds in random order, then all again in another order. */
function* shuffledRounds(random: SeededRandom, kinds: readonly FaultKind[]): Generator<FaultKind, never> {
  for (;;) {
    const deck = [...kinds];
    while (deck.length > 0) yield deck.splice(integerBelow(random, deck.length), 1)[0] ?? 'killNode';
  }
}

class Planner {
  readonly #options: PlanOptions;
  readonly #random: SeededRandom;
  readonly #nodes: readonly string[];
  readonly #isShort: boolean;
  readonly #scale: number;
  /** The time at which each target will have recovered from its last fault. */
  readonly #recoveredAtMs = new Map<string, number>();

  constructor(options: PlanOptions) {
    this.#options = options;
    this.#random = createSeededRandom(options.seed).fork('chaos');
    this.#nodes = nodesOf(options);
    this.#isShort = options.durationMs < allKindsFromMs;
    this.#scale = presets[options.preset].beaconTimeoutMs / presets.lab.beaconTimeoutMs;
  }

  draw(): readonly ChaosFault[] {
    const { durationMs } = this.#options;
    const kinds = this.#isShort ? shortKinds : allKinds;
    const kindSequence = shuffledRounds(this.#random, kinds);
    const faults: ChaosFault[] = [];
    for (let atMs = this.#nextGapMs(kinds.length); atMs < durationMs; atMs += this.#nextGapMs(kinds.length)) {
      const fault = this.#createFault(kindSequence.next().value, atMs);
      if (fault !== undefined && faultEndMs(fault) <= durationMs) faults.push(fault);
    }
    return faults;
  }

  /** Returns the time until the next fault. In a short run, it is chosen so that each kind occurs about once. */
  #nextGapMs(kinds: number): number {
    const evenGapMs = this.#options.durationMs / (kinds + 1);
    return this.#isShort
      ? this.#randomInRange([0.7 * evenGapMs, evenGapMs])
      : this.#randomInRange(scaled(gapRangeMs, this.#scale));
  }

  #randomInRange([min, max]: Range): number {
    return Math.round(min + (max - min) * this.#random.fraction());
  }

  #randomDuration(range: Range): number {
    const [min, max] = range;
    const longestMs = this.#isShort ? faultDurationFractionMax * this.#options.durationMs : max;
    return this.#randomInRange([Math.min(min, longestMs), Math.min(max, longestMs)]);
  }

  #createFault(kind: FaultKind, atMs: number): ChaosFault | undefined {
    switch (kind) {
      case 'killServer':
        return this.#reserve('server', atMs, recoveryMs, () => ({ type: kind, atMs }));
      case 'freezeServer':
        return this.#serverFault(atMs, this.#randomDuration(freezeRangeMs));
      case 'freezeServerLong':
        return this.#serverFault(atMs, this.#randomDuration(longFreezeRangeMs));
      case 'cut':
        return this.#networkFault(atMs, this.#randomDuration(scaled(cutRangeMs, this.#scale)), { type: kind });
      case 'blackhole':
        return this.#networkFault(atMs, this.#randomDuration(scaled(blackholeRangeMs, this.#scale)), { type: kind });
      case 'slow':
        return this.#networkFault(atMs, this.#randomDuration(scaled(slowLinkRangeMs, this.#scale)), {
          type: kind,
          delayMs: this.#randomInRange(delayRangeMs),
        });
      default:
        return this.#processFault(kind, atMs);
    }
  }

  #processFault(
    kind: 'killNode' | 'killActor' | 'freezeNode' | 'freezeNodeLong',
    atMs: number,
  ): ChaosFault | undefined {
    const forMs = this.#randomDuration(kind === 'freezeNodeLong' ? longFreezeRangeMs : freezeRangeMs);
    const isFreeze = kind === 'freezeNode' || kind === 'freezeNodeLong';
    return this.#faultOnRandomNode('process', atMs, isFreeze ? forMs + recoveryMs : recoveryMs, (node) => {
      if (isFreeze) return { type: 'freezeNode', atMs, node, forMs };
      if (kind === 'killNode') return { type: kind, atMs, node };
      const actors = killableActors(node);
      return { type: kind, atMs, node, actor: actors[integerBelow(this.#random, actors.length)] ?? 'epoch' };
    });
  }

  #serverFault(atMs: number, forMs: number): ChaosFault | undefined {
    return this.#reserve('server', atMs, forMs + recoveryMs, () => ({ type: 'freezeServer', atMs, forMs }));
  }

  #networkFault(
    atMs: number,
    forMs: number,
    fields: { readonly type: 'cut' | 'blackhole' } | { readonly type: 'slow'; readonly delayMs: number },
  ): ChaosFault | undefined {
    return this.#faultOnRandomNode('network', atMs, forMs, (node) => ({ ...fields, atMs, node, forMs }));
  }

  /**
   * Creates a fault for a random node whose process or network has recovered. Returns undefined if there is no such
   * node.
   */
  #faultOnRandomNode(
    part: string,
    atMs: number,
    busyMs: number,
    createFault: (node: string) => ChaosFault,
  ): ChaosFault | undefined {
    const recoveredNodes = this.#nodes.filter((node) => (this.#recoveredAtMs.get(`${part} of ${node}`) ?? 0) <= atMs);
    const node = recoveredNodes[integerBelow(this.#random, Math.max(1, recoveredNodes.length))];
    return node === undefined ? undefined : this.#reserve(`${part} of ${node}`, atMs, busyMs, () => createFault(node));
  }

  #reserve(target: string, atMs: number, busyMs: number, createFault: () => ChaosFault): ChaosFault | undefined {
    if ((this.#recoveredAtMs.get(target) ?? 0) > atMs) return undefined;
    this.#recoveredAtMs.set(target, atMs + busyMs);
    return createFault();
  }
}

const scaled = ([min, max]: Range, scale: number): Range => [min * scale, max * scale];

export const faultEndMs = (fault: ChaosFault): number => fault.atMs + ('forMs' in fault ? fault.forMs : 0);

export const generatePlan = (options: PlanOptions): ChaosPlan => ({ ...options, faults: new Planner(options).draw() });

/** Hashes a plan. Runs with the same hash had the same faults at the same times. */
export const hashPlan = (plan: ChaosPlan): string => toHex(sha256(utf8(JSON.stringify(plan))));

const formatSeconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;

export const describeFault = (fault: ChaosFault): string => {
  switch (fault.type) {
    case 'killNode':
      return `kill ${fault.node}`;
    case 'freezeNode':
      return `freeze ${fault.node} for ${formatSeconds(fault.forMs)}`;
    case 'killServer':
      return 'kill the nats-server';
    case 'freezeServer':
      return `freeze the nats-server for ${formatSeconds(fault.forMs)}`;
    case 'killActor':
      return `kill the actor ${fault.node}/${fault.actor}`;
    case 'cut':
      return `cut ${fault.node} off for ${formatSeconds(fault.forMs)}`;
    case 'slow':
      return `delay ${fault.node} by ${fault.delayMs} ms for ${formatSeconds(fault.forMs)}`;
    case 'blackhole':
      return `blackhole ${fault.node} for ${formatSeconds(fault.forMs)}`;
  }
};
