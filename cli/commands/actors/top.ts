/** `isochron top` shows the nodes, processes and actors of a cluster on a live screen. */
import { type ClusterObserver, connectObserver } from '../../../cluster/connect.ts';
import { messageOf } from '../../../cluster/errors.ts';
import type { ClusterView } from '../../../cluster/status/view.ts';
import { every, sleepUnlessAborted } from '../../../timing/waiting.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { allRows, clusterTable, healthLine, liveChildColumns, nodeRows } from '../../render/cluster.ts';
import { type FullScreen, runFullScreen } from '../../render/fullScreen.ts';
import { tableLines } from '../../render/table.ts';
import { plain } from '../../render/text.ts';
import type { Screen } from '../../terminal.ts';

const drawIntervalMs = 250;
const gatherIntervalMs = 1_000;
const widthWithoutTerminal = 200;
/** Screen lines for the column titles, the key hints and the blank line above the hints. */
const reservedLines = 3;

export const top = async (context: Context): Promise<ExitCode | undefined> => {
  const observer = await connectObserver(context);
  if (context.output.interactive) return runFullScreen(context, createTopScreen(context, observer));
  const view = await observer.gatherer.gather({ trees: true, usage: true });
  const { cluster } = view;
  context.output.result({ cluster, nodes: nodeRows(view), units: allRows(view) }, (paint) =>
    [
      healthLine(view, paint),
      '',
      ...clusterTable(view, { paint, width: widthWithoutTerminal, nowMs: view.atMs }),
      '',
      ...rowLines(context, allRows(view)),
    ].join('\n'),
  );
  return exitCodes.ok;
};

const rowLines = ({ output }: Context, rows: ReturnType<typeof allRows>, width?: number): readonly string[] =>
  tableLines(liveChildColumns, rows, { paint: output.paint, width });

const createTopScreen =
  (context: Context, { gatherer }: ClusterObserver) =>
  (screen: Screen, quitController: AbortController): FullScreen => {
    const { clock, output } = context;
    const { paint } = output;
    let showsActors = true;
    let view: ClusterView | undefined;
    let errorMessage: string | undefined;

    let firstVisibleRow = 0;
    let visibleRows = 1;
    const draw = (): void => {
      const keyHints = `q quit   a ${showsActors ? 'nodes only' : 'all actors'}`;
      if (view === undefined) {
        screen.draw([plain(errorMessage ?? 'querying the nodes …'), paint('dim', keyHints)]);
        return;
      }
      const { width, height } = screen;
      const headerLines = [
        errorMessage === undefined ? healthLine(view, paint) : paint('red', plain(errorMessage)),
        '',
        ...clusterTable(view, { paint, width, nowMs: clock.now() }),
        '',
      ];
      const [titles = '', ...rows] = rowLines(context, showsActors ? allRows(view) : nodeRows(view), width);
      visibleRows = Math.max(1, height - headerLines.length - reservedLines);
      firstVisibleRow = Math.min(firstVisibleRow, Math.max(0, rows.length - visibleRows));
      const pageRows = rows.slice(firstVisibleRow, firstVisibleRow + visibleRows);
      const scrollHint = `   ↑↓ scroll   ${firstVisibleRow + 1}–${firstVisibleRow + pageRows.length} of ${rows.length}`;
      screen.draw([
        ...headerLines,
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
          view = await gatherer.gather({ trees: true, usage: true });
          errorMessage = undefined;
        } catch (error) {
          errorMessage = messageOf(error);
        }
        await sleepUnlessAborted(clock, gatherIntervalMs, quitController.signal);
      }
    };
    return { onKey, run };
  };
