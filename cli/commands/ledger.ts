/** `isochron ledger status|show|start|stop|recover` inspects the ledger and controls how validators sync it. */

import { askVerb } from '../../bus/askVerb.ts';
import { callerName, connectOperator, type OperatorConnection, validatorNames } from '../../cluster/connect.ts';
import { UnknownIdError, UsageError } from '../../cluster/errors.ts';
import { commandFor } from '../../cluster/findCluster.ts';
import { findReadyValidator } from '../../cluster/status/gather.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { BlockSummary, LedgerStatus } from '../../protocol/ledger/verbs.ts';
import type { Arguments, Handler } from '../arguments.ts';
import { interactiveTimeout } from '../context.ts';
import { type ExitCode, exitCodeOf, exitCodes } from '../exitCodes.ts';
import type { Colour, Paint } from '../output.ts';
import { type TableColumn, tableLines } from '../render/table.ts';
import { plain, progressBar } from '../render/text.ts';
import { showRepeatedly } from '../terminal.ts';
import { formatDuration, timeText } from '../times.ts';

const watchIntervalMs = 1_000;
const barWidth = 12;

/**
 * Returns the validator named in the arguments, or all validators.
 * @throws UnknownIdError; UsageError for a node that is not a validator
 */
const selectedValidators = (connection: OperatorConnection, args: Arguments<'ledger'>): readonly string[] => {
  const validators = validatorNames(connection);
  const requestedName = args.operand;
  if (requestedName === undefined) return validators;
  if (!connection.nodes.some(({ name }) => name === requestedName)) throw new UnknownIdError(requestedName, validators);
  if (!validators.includes(requestedName))
    throw new UsageError(`expected a validator (${validators.join(', ')}), got '${requestedName}'`);
  return [requestedName];
};

// ── Status ──────────────────────────────────────────────────────────────────

interface ValidatorRow {
  readonly node: string;
  readonly status: LedgerStatus | undefined;
  /** The reason why the validator did not respond. */
  readonly error: IsochronError | undefined;
  /** The number of blocks that this validator is missing compared with the others. */
  readonly behind: number;
}

const fetchStatusRows = async (
  { bus }: OperatorConnection,
  validators: readonly string[],
): Promise<readonly ValidatorRow[]> => {
  const replies = await Promise.all(
    validators.map(async (node) => {
      try {
        return { node, status: await askVerb(bus, node, 'ledger.status', {}, interactiveTimeout), error: undefined };
      } catch (error) {
        if (!(error instanceof IsochronError) || error.code === 'BUS_UNAVAILABLE') throw error;
        return { node, status: undefined, error };
      }
    }),
  );
  const highestHeight = Math.max(0, ...replies.map(({ status }) => status?.targetHeight ?? 0));
  return replies.map((reply) => ({ ...reply, behind: highestHeight - (reply.status?.height ?? highestHeight) }));
};

const stateLabels: Readonly<Record<LedgerStatus['state'], string>> = {
  looking: 'checking peers',
  syncing: 'catching up',
  inStep: 'in sync',
  waiting: 'waiting',
  stopped: 'stopped',
  halted: 'halted',
};

const needsRecovery = (status: LedgerStatus | undefined): boolean =>
  status?.votes === true && status.nextSet?.needsRecovery === true;

const stateText = ({ status, error, behind: blocksBehind }: ValidatorRow): string => {
  if (status === undefined) return error?.code === 'UNKNOWN_VERB' ? 'no ledger yet' : `not responding (${error?.code})`;
  if (status.reason !== null && status.state !== 'inStep') return `${stateLabels[status.state]} (${status.reason})`;
  return status.state === 'inStep' && blocksBehind > 0 ? 'behind' : stateLabels[status.state];
};

const stateColour = ({ status, behind: blocksBehind }: ValidatorRow): Colour => {
  if (status === undefined) return 'red';
  return status.state === 'inStep' && blocksBehind === 0 ? 'green' : 'yellow';
};

const votesText = ({ status }: ValidatorRow): string => {
  if (status === undefined) return '-';
  return status.votes ? 'yes' : 'no';
};

/** Formats sync progress, such as `██████░░░░░░ 50 % 812/s 3.2s left faster`. */
const progressText = ({ status }: ValidatorRow): string => {
  if (status?.state !== 'syncing') return '-';
  const { syncPercentage, downloadRate, estimatedCompletionMs, trend } = status.progress;
  const remainingText = estimatedCompletionMs === null ? '' : ` ${formatDuration(estimatedCompletionMs)} left`;
  const bar = progressBar(syncPercentage / 100, barWidth);
  return `${bar} ${Math.floor(syncPercentage)} % ${Math.round(downloadRate)}/s${remainingText} ${trend}`;
};

const columns: readonly TableColumn<ValidatorRow>[] = [
  { title: 'NODE', text: ({ node }) => node, minWidth: 12 },
  { title: 'STATE', text: stateText, colour: stateColour },
  { title: 'HEIGHT', text: ({ status }) => String(status?.height ?? '-'), align: 'right' },
  {
    title: 'BEHIND',
    text: ({ status, behind: blocksBehind }) => (status === undefined ? '-' : String(blocksBehind)),
    align: 'right',
  },
  { title: 'VOTES', text: votesText },
  { title: 'BLOCK', text: ({ status }) => status?.hash?.slice(0, 12) ?? '-', dropPriority: 1 },
  { title: 'PROGRESS', text: progressText },
];

const status: Handler<'ledger'> = async (context, args) => {
  const { output } = context;
  const connection = await connectOperator(context);
  const validators = selectedValidators(connection, args);
  const recoveryHint = `Too few of the ledger's validator keys remain for a quorum. Run: ${commandFor(context, connection.dir, ['ledger', 'recover'])}`;
  const toLines = (rows: readonly ValidatorRow[]) => [
    ...tableLines(columns, rows, output),
    ...(rows.some((row) => needsRecovery(row.status)) ? [recoveryHint] : []),
  ];
  const toJson = (rows: readonly ValidatorRow[]) => ({
    cluster: connection.cluster,
    nodes: rows.map(({ node, behind: blocksBehind, error, status: ledgerStatus }) =>
      ledgerStatus === undefined ? { node, error: error?.code } : { node, behind: blocksBehind, ...ledgerStatus },
    ),
  });
  const poll = () => fetchStatusRows(connection, validators);
  if (args.watch) {
    await showRepeatedly(context, watchIntervalMs, { gather: poll, toLines, toJson });
    return undefined;
  }
  const rows = await poll();
  output.result(toJson(rows), () => toLines(rows).join('\n'));
  const noneResponded = rows.every((row) => row.status === undefined);
  return noneResponded ? exitCodeOf(rows[0]?.error) : exitCodes.ok;
};

// ── Blocks ──────────────────────────────────────────────────────────────────

const parseHeight = (text: string | undefined): number | undefined => {
  if (text === undefined) return undefined;
  const height = Number(text);
  if (!/^\d+$/.test(text) || height < 1 || !Number.isSafeInteger(height))
    throw new UsageError(`expected a block height of 1 or more, got '${text}'`);
  return height;
};

const blockLines = (block: BlockSummary, paint: Paint): readonly string[] => {
  const { entries, timeMs, ...fields } = block;
  const rows = [
    ...Object.entries({ ...fields, proposer: fields.proposer ?? '(a former member)', time: timeText(timeMs) }),
    ...entries.map(({ key, value }) => [key, value]),
  ];
  const width = Math.max(...rows.map(([name]) => String(name).length)) + 2;
  return rows.map(
    ([name, value]) => `${paint('dim', String(name).padEnd(width))}${plain(String(value ?? '(entry deleted)'))}`,
  );
};

const showBlock: Handler<'ledger'> = async (context, args) => {
  const height = parseHeight(args.operand?.trim());
  const connection = await connectOperator(context);
  const validator = await findReadyValidator(connection);
  const block = await askVerb(connection.bus, validator, 'ledger.show', height === undefined ? {} : { height });
  context.output.result(block, (paint) => blockLines(block, paint).join('\n'));
  return exitCodes.ok;
};

// ── Control ─────────────────────────────────────────────────────────────────

/** Starts or stops sync on validators. The exit code is that of the first request that failed. */
const createSyncControlHandler =
  (method: 'ledger.start' | 'ledger.stop'): Handler<'ledger'> =>
  async (context, args) => {
    const connection = await connectOperator(context);
    const caller = callerName();
    const { to: targetHeight, strategy } = args;
    const syncOptions = {
      ...(targetHeight === undefined ? {} : { to: targetHeight }),
      ...(strategy === undefined ? {} : { strategy }),
      ...(args.acceptLoss && { acceptLoss: true }),
    };
    let exitCode: ExitCode = exitCodes.ok;
    for (const node of selectedValidators(connection, args)) {
      try {
        const request = method === 'ledger.start' ? { ...syncOptions, by: caller } : { by: caller };
        await askVerb(connection.bus, node, method, request, interactiveTimeout);
        context.output.result({ node, done: true }, () =>
          method === 'ledger.start'
            ? `${node} is checking for missing blocks`
            : `${node} has stopped fetching blocks and voting`,
        );
      } catch (error) {
        if (!(error instanceof IsochronError)) throw error;
        context.output.warn(`${node}: ${error.message}`);
        exitCode = exitCode === exitCodes.ok ? exitCodeOf(error) : exitCode;
      }
    }
    return exitCode;
  };

const actions: Readonly<Record<Arguments<'ledger'>['action'], Handler<'ledger'>>> = {
  status,
  show: showBlock,
  recover: async (context, args) => (await import('./ledgerRecover.ts')).recoverLedger(context, args),
  start: createSyncControlHandler('ledger.start'),
  stop: createSyncControlHandler('ledger.stop'),
};

export const run: Handler<'ledger'> = async (context, args) => actions[args.action](context, args);
