/** A trace loaded into memory for interactive replay. A simulated week takes a few megabytes. */
import { type ByzantineBehaviour, type Fault, named, nodesOf, type Scenario } from '../../simulation/scenario.ts';
import { type TraceHeader, TraceReader, type TraceRecord, TraceTruncatedError } from '../../simulation/traceFile.ts';

/** Kinds of records that can be searched for. */
export type SearchableRecordKind = 'fault' | 'violation';

const isOfKind = (record: TraceRecord, kind: SearchableRecordKind): boolean =>
  record.type === kind && (record.type !== 'fault' || record.phase === 'begins');

export interface LoadedTrace {
  readonly header: TraceHeader;
  readonly records: readonly TraceRecord[];
  /** Set if the file is truncated. */
  readonly truncationError: TraceTruncatedError | undefined;
}

/**
 * Reads a whole trace. A truncated file yields the records before the cut.
 * @throws TraceDamagedError, or the system error
 */
export const openTrace = async (file: string): Promise<LoadedTrace> => {
  const reader = await TraceReader.open(file);
  const records: TraceRecord[] = [];
  try {
    for await (const { record } of reader.records()) records.push(record);
    return { header: reader.header, records, truncationError: undefined };
  } catch (error) {
    if (!(error instanceof TraceTruncatedError)) throw error;
    return { header: reader.header, records, truncationError: error };
  }
};

/** Returns the index of the nearest record of a kind after (`step` 1) or before (-1) `from`, or -1 if there is none. */
export const findRecord = ({ records }: LoadedTrace, kind: SearchableRecordKind, from: number, step: 1 | -1): number =>
  step === 1
    ? records.findIndex((record, index) => index > from && isOfKind(record, kind))
    : records.findLastIndex((record, index) => index < from && isOfKind(record, kind));

/** Returns the state of the nodes right after a record. */
export const statesAt = ({ header, records }: LoadedTrace, index: number): NodeStates => {
  const states = new NodeStates(header.scenario);
  for (const record of records.slice(0, index + 1)) states.add(record);
  return states;
};

// ── Reconstructing node state from the records ──────────────────────────────

export interface NodeState {
  readonly name: string;
  readonly isUp: boolean;
  /** The number of times that the node has started. */
  readonly startCount: number;
  readonly leader: string | null;
  readonly term: number | null;
  readonly epoch: number | null;
  readonly isSynchronized: boolean;
}

const initialNodeState = (name: string): NodeState => ({
  name,
  isUp: false,
  startCount: 0,
  leader: null,
  term: null,
  epoch: null,
  isSynchronized: false,
});

/** The state of all nodes, updated one record at a time. */
export class NodeStates {
  readonly #nodes: Map<string, NodeState>;
  readonly #activeFaults: Fault[] = [];

  constructor(scenario: Scenario) {
    this.#nodes = new Map(nodesOf(scenario).map((name) => [name, initialNodeState(name)]));
  }

  get nodes(): readonly NodeState[] {
    return [...this.#nodes.values()];
  }

  /** The faults that have started and not yet ended. */
  get activeFaults(): readonly Fault[] {
    return this.#activeFaults;
  }

  add(record: TraceRecord): void {
    const { node } = record;
    switch (record.type) {
      case 'started':
        this.#updateNode(node, {
          ...initialNodeState(node),
          isUp: true,
          startCount: (this.#nodes.get(node)?.startCount ?? 0) + 1,
        });
        break;
      case 'head':
        this.#updateNode(node, {
          leader: record.value?.name ?? null,
          ...(record.value && { term: record.value.term }),
        });
        break;
      case 'clock': {
        const { epoch, synchronized, term, head: leader } = record.value;
        const leaderFields = leader === null ? {} : { leader, term };
        this.#updateNode(node, { epoch, isSynchronized: synchronized, ...leaderFields });
        break;
      }
      case 'fault':
        this.#applyFault(record.value, record.phase);
        break;
    }
  }

  /** Returns a short label for each active fault of a node, such as `suspended` or `cut off`. */
  activeFaultLabels(name: string): readonly string[] {
    return this.#activeFaults.filter((fault) => fault.type !== 'crash' && named(fault).includes(name)).map(faultLabel);
  }

  #applyFault(fault: Fault, phase: 'begins' | 'ends'): void {
    const hasDuration = 'forMs' in fault;
    if (phase === 'begins' && hasDuration) this.#activeFaults.push(fault);
    // Mark the node as down immediately. A crash that loses or tears a disk write really happens at the node's next
    // write, but the trace does not record that time.
    if (phase === 'begins' && (fault.type === 'crash' || fault.type === 'keyLoss' || fault.type === 'theft'))
      this.#updateNode(fault.node, { isUp: false, leader: null, isSynchronized: false });
    if (phase === 'begins') return;
    const text = JSON.stringify(fault);
    const index = this.#activeFaults.findIndex((activeFault) => JSON.stringify(activeFault) === text);
    if (index >= 0) this.#activeFaults.splice(index, 1);
  }

  #updateNode(name: string, change: Partial<NodeState>): void {
    this.#nodes.set(name, { ...(this.#nodes.get(name) ?? initialNodeState(name)), ...change });
  }
}

const faultLabels: Readonly<Record<Exclude<Fault['type'], 'traitor'>, string>> = {
  crash: 'down',
  keyLoss: 'keys lost',
  theft: 'stolen',
  powerCut: 'no power',
  rebuild: 'validators lost',
  diskLoss: 'disk lost',
  keyRestore: 'keys restored',
  throttle: 'link throttled',
  brokenLink: 'broken link',
  killActor: 'actor killed',
  partition: 'cut off',
  oneWay: 'one-way link',
  network: 'bad network',
  slowLink: 'slow link',
  stall: 'stalled',
  suspend: 'suspended',
  stepClock: 'clock jumped',
  disconnect: 'no server',
  serverDown: 'no server',
  fullDisk: 'disk full',
  interrupt: 'interrupted',
};

const byzantineLabels: Readonly<Record<ByzantineBehaviour, string>> = {
  silence: 'silent',
  forge: 'forges',
  replay: 'replays',
  equivocate: 'equivocates',
  lie: 'lies',
};

/** Returns a short label for a fault. A `traitor` is a Byzantine node, and `deed` is its behaviour. */
const faultLabel = (fault: Fault): string =>
  fault.type === 'traitor' ? byzantineLabels[fault.deed] : faultLabels[fault.type];
