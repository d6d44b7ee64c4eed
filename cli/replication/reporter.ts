/** Reports the activity of a running replica: a progress bar for transfers, and a line whenever its status changes. */

import { createInspect, type Sanitize } from '../../client/inspect.ts';
import { cliProgramName, commandText } from '../../cluster/commandText.ts';
import { messageOf } from '../../cluster/errors.ts';
import type { RegionState } from '../../replication/messages/regionState.ts';
import type { RunningRegion } from '../../replication/process/region.ts';
import type { ReplicaContext, TransferProgress } from '../../replication/replica/site.ts';
import {
  buildRegionState,
  buildRegionStatus,
  isReadOnlyReplica,
  type RegionStatus,
  type RegionView,
} from '../../replication/replica/status.ts';
import { isMachine } from '../../runtime/core/machineNames.ts';
import type { World } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';
import { deferred } from '../../timing/promises.ts';
import type { Context } from '../command.ts';
import { type ExitCode, exitCodeOf, exitCodes } from '../exitCodes.ts';
import { withProgramName } from '../hints.ts';
import { type TableColumn, type TableOptions, wrappedTableLines } from '../render/table.ts';
import { bytesText, count, plain, progressBar, wrapHanging } from '../render/text.ts';
import { inlineScreen, type Screen, waitForAbort } from '../terminal.ts';
import { dateTimeText, formatDuration } from '../times.ts';

const redrawIntervalMs = 100;

export class SyncReporter {
  readonly #context: Context;
  readonly #isOnce: boolean;
  readonly #screen: Screen | undefined;
  readonly #ended = deferred<unknown>();
  #region: RunningRegion | undefined;
  #lastDrawMs = 0;
  #lastMessage = '';

  constructor(context: Context, isOnce: boolean) {
    this.#context = context;
    this.#isOnce = isOnce;
    this.#screen = context.output.interactive ? inlineScreen(context.output) : undefined;
  }

  progress(progress: TransferProgress): void {
    const now = this.#context.clock.elapsed();
    if (this.#screen === undefined || now - this.#lastDrawMs < redrawIntervalMs) return;
    this.#lastDrawMs = now;
    this.#screen.draw([progressText(progress)]);
  }

  failed(error: unknown): void {
    const text = messageOf(error);
    if (text !== this.#lastMessage) this.#context.output.warn(text);
    this.#lastMessage = text;
    if (this.#isOnce) this.#ended.resolve(error);
  }

  /** Called after each sync round. */
  round(): void {
    const { clock, output } = this.#context;
    if (this.#region === undefined) return;
    const { site } = this.#region;
    const state = { ...buildRegionState(site, clock.now()), isRunning: true, share: site.share };
    const text = formatSyncSummary({ ...state, may: isReadOnlyReplica(site) ? 'read' : 'write' });
    if (text === this.#lastMessage) return;
    this.#lastMessage = text;
    this.#screen?.draw([]);
    if (output.json) output.result(state, () => '');
    else output.message(text);
  }

  /** Resolves when the signal aborts or, with `--once`, after one complete sync. */
  async follow(region: RunningRegion, signal: AbortSignal): Promise<ExitCode> {
    this.#region = region;
    const { clock } = this.#context;
    if (!this.#isOnce) {
      await waitForAbort(signal);
      return exitCodes.ok;
    }
    const replication = region.system.actor('replication');
    const inSync = replication
      .waitFor(({ tags }) => [...tags].includes('equal'), { withinMs: Number.MAX_SAFE_INTEGER, signal })
      .then(() => undefined);
    const error = await Promise.race([inSync, this.#ended.promise, waitForAbort(signal)]);
    if (error !== undefined) return exitCodeOf(error);
    this.round();
    const { due, may, queued } = buildRegionStatus(region.site, clock.now());
    return due + (may === 'read' ? 0 : queued) === 0 ? exitCodes.ok : exitCodes.failure;
  }

  close(): void {
    this.#screen?.close();
  }
}

// ── Reporting to `isochron viz` ──────────────────────────────────────────────

/**
 * Creates the inspector for a replica if a web UI URL is set. Inspection is opt-in, because the process that serves the
 * web UI can send events to the actors.
 */
export const createRegionInspector =
  (webUiUrl: string | undefined, clock: Clock) =>
  (site: ReplicaContext): World['inspect'] => {
    if (webUiUrl === undefined || webUiUrl === '') return undefined;
    const sanitize: Sanitize = (value, kind) =>
      kind === 'context' && isReplicationContext(value) ? { ...summarizeRegions(site, clock), ...value } : value;
    const inspect = createInspect({ name: `region ${site.replica.region}`, sanitize });
    // Report only state machines, because the short-lived tasks that they invoke would flood the UI.
    return (event) => {
      if (isMachine((event as InspectedEvent).actorRef.logic)) inspect(event);
    };
  };

interface InspectedEvent {
  readonly actorRef: { readonly logic?: Parameters<typeof isMachine>[0] };
}

/** Recognises the context of the `replication` actor. */
const isReplicationContext = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && 'pollIntervalMs' in value;

const summarizeRegions = (site: ReplicaContext, clock: Clock): object => {
  const status = buildRegionStatus(site, clock.now());
  const shown = [status, ...status.others].map(({ conflicts, lagSeconds, queued, region }) => [
    region,
    { queued, lagSeconds, conflicts },
  ]);
  return { regions: Object.fromEntries(shown) };
};

// ── Status ───────────────────────────────────────────────────────────────────

const msPerSecond = 1_000;
const barWidth = 20;

/** Formats a summary such as `12 files, 3 to send, 1 conflict`. */
const formatSyncSummary = ({
  conflicts,
  due,
  files,
  ignored = 0,
  may,
  queued,
  refused,
  unstored = 0,
}: RegionState & Partial<RegionStatus>): string =>
  [
    count(files, 'file'),
    ignored > 0 ? `${ignored} ignored` : '',
    queued > 0 ? `${queued} ${may === 'read' ? 'changed only here' : 'to send'}` : '',
    due > 0 ? `${due} to receive` : '',
    unstored > 0 ? `${unstored} not on the server yet` : '',
    conflicts > 0 ? count(conflicts, 'conflict') : '',
    refused > 0 ? count(refused, 'problem') : '',
  ]
    .filter((part) => part !== '')
    .join(', ');

/** Formats a transfer such as `receiving ████░░░░ 12 of 40 MB film.mp4`. */
const progressText = ({ bytes, doing, of, path }: TransferProgress): string =>
  `${doing} ${progressBar(bytes / Math.max(1, of), barWidth)} ${bytesText(bytes)} of ${bytesText(of)}  ${plain(path)}`;

const regionColumns = (localStatus: RegionStatus, nowMs: number): readonly TableColumn<RegionView>[] => [
  { title: 'computer', text: ({ region }) => region },
  {
    title: 'state',
    text: (one) => {
      if (one.isRunning) return one === localStatus ? 'this computer' : 'connected';
      if (one === localStatus) return 'not running';
      return `${one.isStopped ? 'stopped' : 'offline'} for ${formatDuration(Math.max(0, nowMs - one.atMs))}`;
    },
    colour: ({ isRunning }) => (isRunning ? 'green' : 'yellow'),
  },
  {
    title: 'behind',
    text: ({ lagSeconds }) => (lagSeconds > 0 ? formatDuration(lagSeconds * msPerSecond) : '-'),
    align: 'right',
  },
  // The last report from an offline computer may be out of date.
  {
    title: 'files',
    text: (one) =>
      one.isRunning || one === localStatus ? formatSyncSummary(one) : `last seen with ${formatSyncSummary(one)}`,
  },
];

const problemText = ({ path, remedy, text }: RegionStatus['troubles'][number]): string =>
  [`${path}: ${text}`, remedy && withProgramName(remedy, cliProgramName())]
    .filter((part) => part !== undefined)
    .join('. To fix it: ');

const formatOpenFile = ({ by, path, region, sinceMs, state }: RegionStatus['open'][number]): string => {
  const who = by === '' ? region : `${by} (${region})`;
  const since = `since ${dateTimeText(sinceMs).slice(0, -3)}`;
  if (state === 'left') return `${path} is no longer open: ${who}'s application crashed`;
  return `${path} is open: ${who}, ${since}${state === 'silent' ? '; that computer is now offline' : ''}`;
};

const lowStorageWarning = (freeBytes: number): string =>
  `the server has only ${bytesText(freeBytes)} of storage left; free some disk space, or raise its limit with ${commandText(['replicate', 'serve', '--room'])}`;

interface StatusLayout extends TableOptions {
  readonly nowMs: number;
  readonly folder: string;
}

export const statusLines = (status: RegionStatus, { folder, nowMs, ...options }: StatusLayout): readonly string[] => {
  const { conflicts, failures, may, moving, open, others, server, share, troubles, versions } = status;
  const warnings = [
    ...failures,
    ...(may === 'read' ? [`this folder has read-only access to '${share}', so local changes are not sent`] : []),
    ...(server?.isNearlyFull ? [lowStorageWarning(server.freeBytes)] : []),
    ...status.unstoredFiles.map(
      ({ path }) => `${path}: not on the server yet; leave a computer with this file online until it is uploaded`,
    ),
    ...troubles.map(problemText),
    ...(conflicts > 0
      ? [`${count(conflicts, 'conflict')} to resolve: ${commandText(['conflicts', 'list', folder])}`]
      : []),
  ];
  const limitText = versions.bytesMax === undefined ? '' : ` of at most ${bytesText(versions.bytesMax)}`;
  const versionsText = `${count(versions.count, 'old version')} kept for ${formatDuration(versions.keptMs).replace(/(?<=d)00h$/, '')}: ${bytesText(versions.bytes)}${limitText}`;
  return [
    ...wrappedTableLines(regionColumns(status, nowMs), [status, ...others], options),
    ...moving.map(progressText),
    ...open.map((one) => plain(formatOpenFile(one))),
    ...(versions.count > 0 ? [versionsText] : []),
    ...warnings
      .flatMap((text) =>
        options.width === undefined ? plain(text) : wrapHanging(plain(text), options.width, '', '  '),
      )
      .map((line) => options.paint('yellow', line)),
  ];
};
