/** `isochron logs [-f] [id…]` shows a cluster's logs merged by time, whether or not the cluster is running. */

import { existsSync, readdirSync, rmSync } from 'node:fs';
import { parseActorAddress } from '../../../cluster/actorRouting.ts';
import { journalCommand } from '../../../cluster/commandText.ts';
import { connectOperator } from '../../../cluster/connect.ts';
import { ClusterStoppedError, UnknownIdError } from '../../../cluster/errors.ts';
import { clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import { findCluster } from '../../../cluster/findCluster.ts';
import { LogReader, listNodesWithLogs } from '../../../cluster/logs/logReader.ts';
import { RemoteLogs } from '../../../cluster/logs/remoteLogs.ts';
import type { LogLine } from '../../../cluster/status/view.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { withoutSecrets } from '../../../runtime/observability/log/redact.ts';
import { sleepUnlessAborted } from '../../../timing/waiting.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { logLinesDefault } from '../../manifest/defaults.ts';
import type { Colour, Paint } from '../../output.ts';
import { plain } from '../../render/text.ts';
import { localDate, parseSince, timeText } from '../../times.ts';
import { assertKnownActors } from './logActorIds.ts';

const followIntervalMs = 200;
/** Remote nodes are polled over NATS, and less often than local files. */
const remotePollIntervalMs = 1_000;
const linesPerBatch = 1_000;

export const run = async (context: Context, args: Arguments<'logs'>): Promise<ExitCode | undefined> => {
  const { output, clock, signal } = context;
  const { dir } = findCluster(context);
  const { logs, nodes } = clusterPaths(dir);
  const ids = args.ids.map((id) => parseActorAddress(id).id);
  const knownNodes = [...new Set([...listNodesWithLogs(logs), ...tryListDirectory(nodes)])].sort();
  for (const id of ids) assertKnownId(id, knownNodes);
  const sinceText = args.since;
  const sinceMs = sinceText === undefined ? undefined : parseSince(sinceText, clock.now());
  const remoteLogs = existsSync(logs) ? undefined : await openRemoteLogs(context, dir, ids);
  if (remoteLogs === undefined && !existsSync(logs)) return exitCodes.ok;
  const folder = remoteLogs?.folder ?? logs;
  await assertKnownActors(context, folder, ids);
  const reader = new LogReader(folder, {
    ids,
    level: args.level,
    sinceMs: sinceMs ?? Number.NEGATIVE_INFINITY,
  });
  output.beginStream();
  const dateHeading = output.json ? () => [] : createDateHeadings(clock.now(), output.paint);
  const printLines = async (lines: readonly LogLine[]): Promise<number> => {
    const texts = lines.flatMap(({ text, timeMs }) => [...dateHeading(timeMs), formatLogLine(context, text)]);
    if (texts.length > 0) await output.writeAndFlush(`${texts.join('\n')}\n`);
    return lines.length;
  };
  const linesMax = args.lines ?? (sinceMs === undefined ? logLinesDefault : undefined);
  const shownCount =
    linesMax === undefined
      ? await printInBatches(context, reader, printLines)
      : await printLines(reader.read(linesMax));
  if (signal.aborted) return exitCodes.interrupted;
  if (!args.follow) {
    if (shownCount === 0) output.message(`no matching lines${remoteLogs === undefined ? ` in ${logs}` : ''}`);
    return exitCodes.ok;
  }
  while (!signal.aborted) {
    await sleepUnlessAborted(clock, remoteLogs === undefined ? followIntervalMs : remotePollIntervalMs, signal);
    await remoteLogs?.fetch();
    await printLines(reader.next());
    // Stop following once the directory is gone. A temporary cluster's directory is deleted when `up` exits.
    if (existsSync(dir)) continue;
    output.message(`${dir} was removed: the cluster has stopped`);
    return exitCodes.ok;
  }
  return exitCodes.interrupted;
};

/**
 * Fetches logs from remote nodes, because only `up` writes logs into the cluster directory. If a node returns no logs,
 * it prints the command that shows them on that node's machine.
 */
const openRemoteLogs = async (
  context: Context,
  dir: string,
  ids: readonly string[],
): Promise<RemoteLogs | undefined> => {
  const { onExit, output } = context;
  const requestedNodes = [
    ...new Set(ids.map(parseActorAddress).map(({ id, isBare, to: nodeName }) => (isBare ? id : nodeName))),
  ];
  const suggestJournalctl = (names: readonly string[], reason: string): void => {
    if (names.length > 0)
      output.message([`${reason}:`, ...names.map((name) => `  ${journalCommand(name)}`)].join('\n'));
  };
  try {
    const { bus, nodes } = await connectOperator(context);
    const members = nodes.flatMap(({ name, role }) => (role === 'client' ? [] : [name]));
    const remoteLogs = new RemoteLogs(bus, requestedNodes.length === 0 ? members : requestedNodes);
    onExit(() => rmSync(remoteLogs.folder, { recursive: true, force: true }));
    suggestJournalctl(await remoteLogs.fetch(), 'these nodes returned no logs; run this command on their machines');
    return remoteLogs;
  } catch (error) {
    if (!(error instanceof IsochronError) || error.status !== 503) throw error;
    if (error instanceof ClusterStoppedError) output.message(`no logs in ${dir}: the cluster has not run yet`);
    else
      suggestJournalctl(
        requestedNodes.length === 0 ? tryListDirectory(clusterPaths(dir).nodes) : requestedNodes,
        `${error.message}; run this command on the nodes' machines`,
      );
    return undefined;
  }
};

/** Returns a function that yields a date heading whenever a log line is from a different day than the previous one. */
const createDateHeadings = (nowMs: number, paint: Paint) => {
  let previousDate = localDate(nowMs);
  return (timeMs: number): readonly string[] => {
    const date = Number.isFinite(timeMs) ? localDate(timeMs) : previousDate;
    if (date === previousDate) return [];
    previousDate = date;
    return [paint('bold', date)];
  };
};

/** Prints the logs in batches, so that the first lines appear immediately. */
const printInBatches = async (
  { clock, signal }: Context,
  reader: LogReader,
  printLines: (lines: readonly LogLine[]) => Promise<number>,
): Promise<number> => {
  let printedCount = 0;
  let batch: LogLine[] = [];
  for (const line of reader.all()) {
    batch.push(line);
    if (batch.length < linesPerBatch) continue;
    printedCount += await printLines(batch);
    batch = [];
    // Yielding lets Node.js handle signals.
    await sleepUnlessAborted(clock, 0, signal);
    if (signal.aborted) return printedCount;
  }
  return printedCount + (await printLines(batch));
};

/**
 * Checks that the id belongs to a node that has a log or a directory, which includes former members.
 * @throws UnknownIdError
 */
const assertKnownId = (id: string, knownNodes: readonly string[]): void => {
  const { isBare, to: nodeName } = parseActorAddress(id);
  if (!knownNodes.includes(isBare ? id : nodeName)) throw new UnknownIdError(id, knownNodes);
};

/** Lists a directory, or returns nothing if it is missing or unreadable, so that the available logs are still shown. */
const tryListDirectory = (directory: string): readonly string[] => {
  try {
    return readdirSync(directory);
  } catch {
    return [];
  }
};

/** Formats a log line for output. It also redacts secrets, in case the process that wrote the line did not. */
const formatLogLine = ({ output }: Context, line: string): string => {
  const text = withoutSecrets(line);
  if (!output.json) return renderLog(text, output.paint);
  // Unparsable lines are wrapped, so that the output stays valid NDJSON.
  return parseLogLine(text) !== undefined ? text : JSON.stringify({ action: 'unreadable', line: text });
};

// ── Human-readable lines ────────────────────────────────────────────────────

/**
 * Formats one NDJSON line as `HH:MM:SS.mmm level node action=… key=value …`, in local time. Other text, such as a crash
 * report or a truncated last line, is shown unchanged. Control characters are escaped.
 */
export const renderLog = (json: string, paint: Paint): string => {
  const line = parseLogLine(json);
  if (line === undefined) return plain(json.trimEnd());
  const { time, level, node, ...fields } = line;
  const levelName = plain(String(level ?? '-'));
  const texts = Object.entries(fields).map(([field, value]) => `${plain(field)}=${renderValue(value)}`);
  return [
    paint('dim', timeText(typeof time === 'number' ? time : Number.NaN)),
    `${paint(colours.get(levelName) ?? 'dim', levelName)}${' '.repeat(Math.max(0, levelWidth - levelName.length))}`,
    paint('cyan', plain(String(node ?? '-'))),
    ...texts.map((text) => (text.startsWith('action=') ? paint('bold', text) : text)),
  ].join(' ');
};

const renderValue = (value: unknown): string =>
  plain(typeof value === 'string' && /^[^\s"=]+$/.test(value) ? value : JSON.stringify(value));

/** Returns undefined for a line that is not a JSON object, such as part of a crash report. */
const parseLogLine = (json: string): Record<string, unknown> | undefined => {
  try {
    const parsed: unknown = JSON.parse(json);
    return typeof parsed === 'object' && parsed !== null && !Array.isArray(parsed) ? { ...parsed } : undefined;
  } catch {
    return undefined;
  }
};

const colours: ReadonlyMap<string, Colour> = new Map([
  ['fatal', 'red'],
  ['error', 'red'],
  ['warn', 'yellow'],
  ['info', 'green'],
]);

const levelWidth = 5;
