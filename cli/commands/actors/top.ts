/** `isochron top` shows the processes and actors of a cluster or application on a live screen. */
import { flattenTree } from '../../../cluster/actorRouting.ts';
import { type ClusterObserver, connectObserver, type OperatorConnection } from '../../../cluster/connect.ts';
import { messageOf } from '../../../cluster/errors.ts';
import { type ClusterView, isResponding } from '../../../cluster/status/view.ts';
import { every, sleepUnlessAborted } from '../../../timing/waiting.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import type { Paint } from '../../output.ts';
import { allRows, clusterTable, healthLine, liveChildColumns, nodeRows } from '../../render/cluster.ts';
import { type FullScreen, runFullScreen } from '../../render/fullScreen.ts';
import { tableLines } from '../../render/table.ts';
import { plain } from '../../render/text.ts';
import type { Screen } from '../../terminal.ts';

const drawIntervalMs = 250;
const gatherIntervalMs = 1_000;
/** The interval between two readings, without a terminal. A process computes no average over less than 500 ms. */
const cpuSampleMs = 600;
const widthWithoutTerminal = 200;
/** Screen lines for the column titles, the key hints and the blank line above the hints. */
const reservedLines = 3;

export const top = async (context: Context): Promise<ExitCode | undefined> => {
  const observer = await connectObserver(context);
  if (context.output.interactive) return runFullScreen(context, createTopScreen(context, observer));
  const { connection, gatherer } = observer;
  const { clock, output, signal } = context;
  let view = await gatherer.gather({ trees: true, usage: true });
  // CPU use is an average since the previous request, so a single request cannot report it.
  if (allRows(view).some(({ usage }) => usage !== undefined && usage.cpuPercent === undefined)) {
    await sleepUnlessAborted(clock, cpuSampleMs, signal);
    view = await gatherer.gather({ trees: true, usage: true });
  }
  const rows = allRows(view);
  const header = (paint: Paint) =>
    headerLines(connection, view, { paint, width: widthWithoutTerminal, nowMs: view.atMs });
  output.result({ cluster: view.cluster, nodes: nodeRows(view), units: rows }, (paint) =>
    [...header(paint), '', ...rowLines(context, rows)].join('\n'),
  );
  return exitCodes.ok;
};

const headerLines = (
  { isApplication }: OperatorConnection,
  view: ClusterView,
  options: Parameters<typeof clusterTable>[1],
): readonly string[] =>
  isApplication
    ? [applicationLine(view, options.paint)]
    : [healthLine(view, options.paint), '', ...clusterTable(view, options)];

/** Formats a summary such as `application  1 of 1 processes responding, 4 of 5 actors running`. */
const applicationLine = (view: ClusterView, paint: Paint): string => {
  const actors = view.nodes.flatMap(({ tree }) => (tree === undefined ? [] : flattenTree(tree).slice(1)));
  const runningCount = actors.filter(({ status }) => status === 'running').length;
  const processes = `${view.nodes.filter(isResponding).length} of ${view.nodes.length} processes responding`;
  return `${paint('bold', 'application')}  ${processes}, ${runningCount} of ${actors.length} actors running`;
};

const rowLines = ({ output }: Context, rows: ReturnType<typeof allRows>, width?: number): readonly string[] =>
  tableLines(liveChildColumns(rows), rows, { paint: output.paint, width });

const createTopScreen =
  (context: Context, { connection, gatherer }: ClusterObserver) =>
  (screen: Screen, quitController: AbortController): FullScreen => {
    const { clock, output } = context;
    const { paint } = output;
    let showsActors = true;
    let view: ClusterView | undefined;
    let errorMessage: string | undefined;

    let firstVisibleRow = 0;
    let visibleRows = 1;
    const draw = (): void => {
      const keyHints = `q quit   a ${showsActors ? 'processes only' : 'all actors'}`;
      if (view === undefined) {
        screen.draw([plain(errorMessage ?? 'querying the processes …'), paint('dim', keyHints)]);
        return;
      }
      const { width, height } = screen;
      const [summary = '', ...details] = headerLines(connection, view, { paint, width, nowMs: clock.now() });
      const header = [errorMessage === undefined ? summary : paint('red', plain(errorMessage)), ...details, ''];
      const [titles = '', ...rows] = rowLines(context, showsActors ? allRows(view) : nodeRows(view), width);
      visibleRows = Math.max(1, height - header.length - reservedLines);
      firstVisibleRow = Math.min(firstVisibleRow, Math.max(0, rows.length - visibleRows));
      const pageRows = rows.slice(firstVisibleRow, firstVisibleRow + visibleRows);
      const scrollHint = `   ↑↓ scroll   ${firstVisibleRow + 1}–${firstVisibleRow + pageRows.length} of ${rows.length}`;
      screen.draw([
        ...header,
        titles,
        ...pageRows,
        '',
        paint('dim', pageRows.length < rows.length ? `${keyHints}${scrollHint}` : keyHints),
      ]);
    };
    const onKey = (key: string): void => {
      const scrollSteps: Readonly<Record<string, number>> = {
        next: 1,
        j: 1,
        back: -1,
        k: -1,
        pageNext: visibleRows,
        ' ': visibleRows,
        pageBack: -visibleRows,
        b: -visibleRows,
        start: Number.NEGATIVE_INFINITY,
        end: Number.MAX_SAFE_INTEGER,
      };
      firstVisibleRow = Math.max(0, firstVisibleRow + (scrollSteps[key] ?? 0));
      if (key === 'a') showsActors = !showsActors;
      if (key === 'q' || key === 'Q') quitController.abort();
      else draw();
    };
    const run = async (): Promise<void> => {
      draw();
      every(clock, drawIntervalMs, draw, quitController.signal);
      while (!quitController.signal.aborted) {
        try {
          view = await gatherer.gather({ trees: true, usage: true, pacesDevices: true });
          errorMessage = undefined;
        } catch (error) {
          errorMessage = messageOf(error);
        }
        await sleepUnlessAborted(clock, gatherIntervalMs, quitController.signal);
      }
    };
    return { onKey, run };
  };
