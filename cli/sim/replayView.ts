/** Pure functions that render the `replay` screen: the nodes at one moment and the trace entries around it. */
import type { Fault } from '../../simulation/scenario.ts';
import type { TraceHeader, TraceRecord } from '../../simulation/traceFile.ts';
import type { Colour, Paint } from '../output.ts';
import { type TableColumn, tableLines } from '../render/table.ts';
import { orDash, padEnd, plain } from '../render/text.ts';
import { formatDuration, formatSimulationTime } from '../times.ts';
import type { NodeState, NodeStates } from './loadedTrace.ts';
import { scenarioLine } from './results.ts';

export interface ReplayViewState {
  readonly header: TraceHeader;
  /** The zero-based index of the current record. */
  readonly index: number;
  readonly recordCount: number;
  readonly states: NodeStates;
  /** The records on screen, starting at `firstVisibleIndex` and including the current one. */
  readonly visibleRecords: readonly TraceRecord[];
  readonly firstVisibleIndex: number;
  readonly isPlaying: boolean;
  /** What the user is typing, or the reason why a search failed. */
  readonly prompt: string | undefined;
  /** The reason why the file has fewer records than it should. */
  readonly truncationError: string | undefined;
}

interface ViewSize {
  readonly width: number;
  readonly height: number;
}

/** The minimum number of visible entries, regardless of the number of nodes. */
const entriesMin = 4;
/** The number of lines used for headers, faults, spacing and key hints. */
const reservedLines = 7;

/** Returns how many entries fit below the nodes. */
export const entriesThatFit = (nodeCount: number, { height }: ViewSize): number =>
  Math.max(entriesMin, height - reservedLines - nodeCount);

const formatNodeStatus = (states: NodeStates, { name, isUp, startCount }: NodeState): string => {
  const faultLabels = states.activeFaultLabels(name);
  if (!isUp) return startCount === 0 ? 'not started' : ['down', ...faultLabels].join(', ');
  return faultLabels.length === 0 ? 'up' : faultLabels.join(', ');
};

const nodeColumns = (states: NodeStates, currentNode: string | undefined): readonly TableColumn<NodeState>[] => {
  const colour = ({ name, isUp, leader }: NodeState): Colour | undefined => {
    if (!isUp) return 'red';
    return leader === name ? 'green' : undefined;
  };
  return [
    { title: '', text: ({ name }) => (name === currentNode ? '▶' : ' ') },
    { title: 'NODE', text: ({ name }) => plain(name), colour, minWidth: 12 },
    {
      title: 'STATUS',
      text: (node) => formatNodeStatus(states, node),
      colour: (node) => {
        if (!node.isUp) return 'red';
        return states.activeFaultLabels(node.name).length > 0 ? 'yellow' : undefined;
      },
      minWidth: 8,
    },
    { title: 'LEADER', text: ({ name, leader }) => (leader === name ? '(self)' : orDash(leader)), colour, minWidth: 8 },
    { title: 'TERM', text: ({ term }) => orDash(term), align: 'right' },
    { title: 'EPOCH', text: ({ epoch }) => orDash(epoch), align: 'right' },
    {
      title: 'TIME',
      text: ({ isUp, epoch, isSynchronized }) => {
        if (!isUp || epoch === null) return '-';
        return isSynchronized ? 'synchronised' : 'holdover';
      },
      colour: ({ isUp, isSynchronized }) => {
        if (!isUp) return undefined;
        return isSynchronized ? 'cyan' : 'yellow';
      },
    },
    { title: 'STARTS', text: ({ startCount }) => String(startCount), align: 'right', dropPriority: 1 },
  ];
};

const entryLines = ({ visibleRecords, firstVisibleIndex, index }: ReplayViewState, paint: Paint): readonly string[] =>
  visibleRecords.map((record, i) => {
    const line = recordLine(record);
    const isCurrent = firstVisibleIndex + i === index;
    const colour = recordColour(record) ?? (firstVisibleIndex + i > index ? 'dim' : undefined);
    const colouredLine = colour === undefined ? line : paint(colour, line);
    return isCurrent ? `${paint('bold', '▶')} ${paint('bold', line)}` : `  ${colouredLine}`;
  });

const keyHintsLine = ({ isPlaying, prompt }: ReplayViewState, paint: Paint): string =>
  prompt ??
  paint('dim', `q quit   n next   p back   f fault   v violation   g time   space ${isPlaying ? 'pause' : 'play'}`);

export const replayLines = (viewState: ReplayViewState, size: ViewSize, paint: Paint): readonly string[] => {
  const { header, index, recordCount, states, visibleRecords, firstVisibleIndex, truncationError } = viewState;
  const { width, height } = size;
  const currentRecord = visibleRecords[index - firstVisibleIndex];
  const atMs = currentRecord?.atMs ?? 0;
  const rows = states.nodes.slice(0, Math.max(1, height - reservedLines - entriesMin));
  const hiddenNodeCount = states.nodes.length - rows.length;
  const faults = states.activeFaults.map(faultText);
  const position = `${formatSimulationTime(atMs)}  ${Math.min(index + 1, recordCount)} of ${recordCount}`;
  const violationsNote = header.violations === 0 ? '' : paint('red', `  violations: ${header.violations}`);
  return [
    `${paint('bold', position)}  ${plain(scenarioLine(header.scenario))}, seed ${header.scenario.seed}${violationsNote}`,
    truncationError === undefined ? '' : paint('red', plain(truncationError)),
    ...tableLines(nodeColumns(states, currentRecord?.node), rows, { paint, width }),
    ...(hiddenNodeCount > 0 ? [paint('dim', `  … ${hiddenNodeCount} more`)] : []),
    faults.length === 0 ? '' : paint('yellow', `faults: ${faults.join('; ')}`),
    '',
    ...entryLines(viewState, paint),
    '',
    keyHintsLine(viewState, paint),
  ];
};

// ── An entry as a line ──────────────────────────────────────────────────────

export const recordColour = (record: TraceRecord): Colour | undefined => {
  switch (record.type) {
    case 'violation':
      return 'red';
    case 'fault':
      return 'yellow';
    case 'head':
      return record.value === null ? undefined : 'green';
    default:
      return undefined;
  }
};

const nodeWidth = 12;

/** Formats a record as `0:02:31.250  validator-1   follows validator-2 in term 513`. */
export const recordLine = (record: TraceRecord): string => {
  const node = record.node === '*' ? '' : plain(record.node);
  return `${formatSimulationTime(record.atMs)}  ${padEnd(node, nodeWidth)}  ${plain(describeRecord(record))}`;
};

const describeRecord = (record: TraceRecord): string => {
  switch (record.type) {
    case 'started':
      return 'starts';
    case 'silent':
      return 'is not responding';
    case 'head':
      if (record.value === null) return 'has no leader';
      if (record.value.self) return `leads in term ${record.value.term}`;
      return `follows ${record.value.name} in term ${record.value.term}`;
    case 'clock':
      return clockText(record.value);
    case 'fault':
      return `${record.phase === 'begins' ? 'fault' : 'fault ended'}: ${faultText(record.value)}`;
    case 'violation':
      return `VIOLATION: ${record.promise}: ${record.what}`;
  }
};

type ClockValue = Extract<TraceRecord, { readonly type: 'clock' }>['value'];

const clockText = ({ epoch, synchronized, head: leader, term }: ClockValue): string => {
  const leaderText = leader === null ? 'no leader yet' : `leader ${leader}, term ${term}`;
  return `epoch ${epoch}, ${synchronized ? 'synchronised' : 'holdover'} (${leaderText})`;
};

/** Formats a fault as `crash validator-1, disk keep, for 8.0s`. */
const faultText = (fault: Fault): string => {
  const { type, atMs, ...fields } = fault;
  const parts = Object.entries(fields).map(([name, value]) => formatFaultField(name, value));
  return [type, parts.join(', ')].join(' ').trim();
};

const formatFaultField = (name: string, value: unknown): string => {
  if (name === 'node') return String(value);
  if (name === 'groups') return (value as readonly (readonly string[])[]).map((group) => group.join(' ')).join(' | ');
  const text = Array.isArray(value) ? value.join(' ') : String(value);
  if (!name.endsWith('Ms') || typeof value !== 'number') return `${name} ${text}`;
  return `${name.slice(0, -2)} ${formatDuration(value)}`;
};
