/** Reads the state changes of a node's lane from the flight recorder of one of its actors. */
import type { NodeView } from '../../../cluster/status/view.ts';
import type { HistoryStep } from '../../../protocol/supervisor/verbs.ts';
import { activePaths } from '../../chart/activity.ts';
import { eventText } from '../../chart/wording.ts';
import type { StateChange } from './rows.ts';

/** Returns the actor whose states appear on a node's lane: a validator's role, or whether a device has the time. */
export const laneActorOf = ({ name, role }: NodeView): string =>
  `${name}/${role === 'validator' ? 'election' : 'resync'}`;

/** Only the outermost state is shown, because inner states such as `polling` would bury the story. */
const outerStateOf = ({ snapshot }: HistoryStep): string => {
  if (snapshot.status === 'error') return 'crashed';
  return snapshot.status === 'stopped' ? 'stopped' : (activePaths(snapshot.value)[1] ?? '');
};

export const stateChangesOf = ({ name }: NodeView, steps: readonly HistoryStep[]): readonly StateChange[] =>
  steps.flatMap((step, i) => {
    const { atMs, number, event, snapshot } = step;
    const previous = steps[i - 1];
    const state = outerStateOf(step);
    // Without the previous step, only a start is known to be a change.
    if (previous === undefined ? event !== undefined : outerStateOf(previous) === state) return [];
    return {
      key: `${name} ${atMs} ${number}`,
      atMs,
      node: name,
      state,
      cause: snapshot.error ?? (event === undefined ? 'started' : eventText(event)),
      peer: typeof event?.name === 'string' ? event.name : undefined,
    };
  });
