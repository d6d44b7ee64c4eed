/** `isochron hardware [node]` shows the status of a cluster's radios. With `--listen`, it measures new frames only. */
import { askVerb } from '../../bus/askVerb.ts';
import { connectOperator, type OperatorConnection } from '../../cluster/connect.ts';
import { UnknownIdError, UsageError } from '../../cluster/errors.ts';
import { gatherTimeoutMsDefault, settleRequest } from '../../cluster/status/gather.ts';
import { captureMsMax } from '../../protocol/radio/limits.ts';
import type { HardwareCapture, HardwareStatus } from '../../protocol/radio/verbs.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { type TableColumn, tableLines } from '../render/table.ts';
import { plain } from '../render/text.ts';

type RadioStats = Partial<HardwareStatus> & CaptureStats;
type CaptureStats = Omit<HardwareCapture, 'durationMs'>;
type RadioRow =
  | { readonly node: string; readonly reception: RadioStats }
  | { readonly node: string; readonly error: { readonly code: string; readonly message: string } };

const formatDecimal = (value: number | null): string => (value === null ? '-' : value.toFixed(1));

const statsCell = (text: (reception: RadioStats) => string) => (row: RadioRow) =>
  'reception' in row ? text(row.reception) : '-';

/** The reason outlasts `trouble`, which is null again while the sampler retries. */
const faultOf = ({ reason, sinkProblem, sourceProblem, trouble }: RadioStats): string | undefined =>
  sourceProblem ?? sinkProblem ?? reason ?? trouble ?? undefined;

/**
 * Describes a node's radio problem. `UNKNOWN_VERB` means that the node has no radio, so no actor handles the request.
 */
const problemText = (row: RadioRow): string => {
  if ('reception' in row) return faultOf(row.reception) ?? row.reception.warning ?? '-';
  return row.error.code === 'UNKNOWN_VERB' ? 'no radio (hardware.source)' : row.error.message;
};

const sourceText = (source = '-'): string => (source.startsWith('sim:') ? `${source} (simulated)` : source);

const samplerColumns: readonly TableColumn<RadioRow>[] = [
  { title: 'SOURCE', text: statsCell(({ source }) => plain(sourceText(source))), minWidth: 6 },
  { title: 'STATE', text: statsCell(({ state }) => plain(state?.split('.').at(-1) ?? '-')), dropPriority: 1 },
];

/** Returns the table columns. `--listen` omits the source and state, because its reply does not contain them. */
const columns = (isListening: boolean): readonly TableColumn<RadioRow>[] => [
  { title: 'NODE', text: ({ node }) => node },
  ...(isListening ? [] : samplerColumns),
  { title: 'FRAMES', text: statsCell(({ frames }) => String(frames)), align: 'right' },
  { title: 'FRAMES/S', text: statsCell(({ rateHz }) => rateHz.toFixed(1)), align: 'right', dropPriority: 3 },
  { title: 'DROPPED', text: statsCell(({ dropped }) => String(dropped)), align: 'right', dropPriority: 4 },
  { title: 'SNR DB', text: statsCell(({ snrDb }) => formatDecimal(snrDb)), align: 'right', dropPriority: 2 },
  {
    title: 'ENTROPY BITS',
    text: statsCell(({ entropyBits }) => formatDecimal(entropyBits)),
    align: 'right',
    dropPriority: 5,
  },
  { title: 'PROBLEM', text: (row) => plain(problemText(row)), minWidth: 26 },
];

const queryRadio = async (
  { bus }: OperatorConnection,
  node: string,
  listenMs: number | undefined,
): Promise<RadioRow> => {
  const timeoutMs = gatherTimeoutMsDefault + (listenMs ?? 0);
  const { value: reception, trouble: error } = await settleRequest<RadioStats>(
    listenMs === undefined
      ? askVerb(bus, node, 'hardware.status', {}, { timeoutMs })
      : askVerb(bus, node, 'hardware.capture', { durationMs: listenMs }, { timeoutMs }),
  );
  return error === undefined ? { node, reception } : { node, error };
};

export const run = async (context: Context, args: Arguments<'hardware'>): Promise<ExitCode | undefined> => {
  const listenMs = args.listen;
  if (listenMs !== undefined && !(listenMs >= 10 && listenMs <= captureMsMax))
    throw new UsageError(`--listen: expected 10ms to ${captureMsMax / 1_000}s`);
  const connection = await connectOperator(context);
  const names = connection.nodes.filter(({ role }) => role !== 'client').map(({ name }) => name);
  const { id } = args;
  if (id !== undefined && !names.includes(id)) throw new UnknownIdError(id, names);
  const rows = await Promise.all(
    (id === undefined ? names : [id]).map((name) => queryRadio(connection, name, listenMs)),
  );
  const nodes = rows.map((row) => ('reception' in row ? { node: row.node, ...row.reception } : row));
  context.output.result({ cluster: connection.cluster, nodes }, () =>
    tableLines(columns(listenMs !== undefined), rows, context.output).join('\n'),
  );
  const hasWorkingRadio = rows.some((row) => 'reception' in row && faultOf(row.reception) === undefined);
  return hasWorkingRadio ? exitCodes.ok : exitCodes.inactive;
};
