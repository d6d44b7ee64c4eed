/** Formats an actor's history for `isochron inspect`, with routine steps collapsed as in the web UI. */
import type { HistoryStep } from '../../../protocol/supervisor/verbs.ts';
import { stateText } from '../../../protocol/supervisor/withoutSchemas.ts';
import { type Counted, collapseRepeats, identifyStep } from '../../../visualizer/chart/repeats.ts';
import { enteredStatesText, eventText } from '../../../visualizer/chart/wording.ts';
import type { Paint } from '../../output.ts';
import { eventJson, withoutStackTrace } from '../../render/stackTraces.ts';
import { formatCount, plain } from '../../render/text.ts';
import { dateTimeText } from '../../times.ts';

/** Maximum number of lines for a keyed actor, whose history can be long. The flight recorder is always shown in full. */
const keyedLinesMax = 20;

interface Row {
  readonly step: HistoryStep;
  /** The step directly before this one, if it is still recorded. */
  readonly previous: HistoryStep | undefined;
  /** The number of steps that the flight recorder has dropped before this one. */
  readonly gap: number;
  readonly payload: string;
  readonly isIgnored: boolean;
}

/** @param isKeyed whether the steps are a keyed actor's event history, whose payloads are shown */
export const historyLines = (steps: readonly HistoryStep[], isKeyed: boolean, paint: Paint): readonly string[] => {
  const allRows = steps.map((step, i): Row => {
    const gap = isKeyed ? 0 : step.number - (steps[i - 1]?.number ?? 0) - 1;
    const previous = gap === 0 ? steps[i - 1] : undefined;
    // The flight recorder does not record which transitions were taken.
    return {
      step,
      previous,
      gap,
      payload: isKeyed ? payloadText(step) : '',
      isIgnored: isKeyed && tookNoTransition(step),
    };
  });
  const rows = collapseRepeats(allRows, ({ step, previous, payload, isIgnored }) =>
    identifyStep(step, previous, `${payload} ${isIgnored}`),
  );
  const shownRows = isKeyed ? rows.slice(-keyedLinesMax) : rows;
  const omittedCount = rows.slice(0, -shownRows.length).reduce((sum, { count }) => sum + count, 0);
  return [
    ...(omittedCount === 0 ? [] : [paint('dim', `… ${formatCount(omittedCount, 'earlier step')}; see --json`)]),
    ...shownRows.flatMap((row) => [
      ...(row.gap === 0 ? [] : [paint('dim', `… ${formatCount(row.gap, 'step')} no longer recorded`)]),
      stepLine(row, paint),
    ]),
  ];
};

const tookNoTransition = ({ event, taken, snapshot }: HistoryStep): boolean =>
  event !== undefined && !event.type.startsWith('xstate.') && taken.length === 0 && snapshot.error === undefined;

const payloadText = ({ event }: HistoryStep): string => {
  const { type: _, ...data } = event ?? {};
  return Object.keys(data).length === 0 ? '' : ` ${eventJson(data)}`;
};

const stepLine = (
  { step: { atMs, event, snapshot }, previous, payload, isIgnored, count }: Counted<Row>,
  paint: Paint,
): string => {
  const cause = `${event === undefined ? 'started' : eventText(event)}${payload}`;
  // Of a parallel state, only the regions that changed are named.
  const before = event === undefined ? undefined : previous?.snapshot.value;
  const state = enteredStatesText(before, snapshot.value) || stateText(snapshot.value);
  const result = isIgnored ? `no transition, still ${state}` : state;
  const outcome = snapshot.error === undefined ? result : `failed: ${snapshot.error}`;
  const repeats = count === 1 ? '' : paint('dim', `  ×${count}`);
  return `${dateTimeText(atMs)}  ${plain(cause)} → ${plain(withoutStackTrace(outcome))}${repeats}`;
};
