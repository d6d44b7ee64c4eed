import type { ReportedTransition } from '../../../visualizer/chart/activity.ts';
import { readStatechart } from '../../../visualizer/chart/statechart.ts';

import { StepHistory } from '../../../visualizer/webUi/actor/timeline/history.ts';
import type { InspectionEnvelope } from '../../../visualizer/webUi/source.ts';

export const failure = { type: 'xstate.error.actor.0.shop.busy', error: { message: 'no network' } };
export const snapshotOf = (value: unknown, context: unknown) => ({ value, context, tags: [], status: 'active' });

export const step = (
  type: string,
  value: unknown,
  context: unknown = {},
  rest: Partial<InspectionEnvelope> = {},
): InspectionEnvelope => ({
  type: '@xstate.snapshot',
  atMs: 0,
  event: { type },
  snapshot: snapshotOf(value, context),
  ...rest,
});

export const stepsOf = (...envelopes: readonly InspectionEnvelope[]) => {
  const history = new StepHistory();
  for (const envelope of envelopes) history.add(envelope);
  return history.steps;
};

/** This machine waits 1 s for a reply. A `ping` restarts the timer, but a `note` does not. */
export const chart = readStatechart(
  {
    initial: 'idle',
    states: {
      idle: { on: { ask: 'waiting' } },
      waiting: {
        invoke: { src: 'fetchAnswer', onDone: 'idle' },
        on: { ping: { target: 'waiting', reenter: true }, note: { target: 'waiting' }, stop: 'idle' },
        after: { 1000: 'idle', patience: 'idle' },
      },
    },
  },
  'asker',
);
export const taken = (event: string, from: string, to: string): readonly ReportedTransition[] => [
  { event, from, to: [to] },
];
