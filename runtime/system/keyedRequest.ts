/** Sends a request to a keyed actor, and applies its `until` and `withinMs` options. */
import type { AnyEventObject, AnyStateMachine } from 'xstate';
import { IsochronError } from '../../protocol/errors.ts';
import { isPathActive } from '../../protocol/supervisor/withoutSchemas.ts';
import { DeadlineError } from '../../timing/waiting.ts';
import { stateNodesOf } from '../core/definition/machineNames.ts';
import type { RequestOptions, RequestOutcome } from '../core/definition/replies.ts';
import { toSynchronous } from '../core/definition/synchronous.ts';
import { wholeView } from '../core/machine/lazyView.ts';
import { lifeOf } from '../core/machine/life.ts';
import { type MachineView, publicView, type View } from '../core/machine/view.ts';
import type { KeyedActorTarget } from '../core/messaging/keyedActors.ts';
import { checkRequest, requestKeyedActor, withView } from '../durable/requests.ts';
import { ActorDeletedError } from './lives.ts';
import type { RunningTree } from './runningTree.ts';
import { StalledClockError, waitFor, withTimeout } from './waits.ts';

/**
 * The default timeout of a request that waits for a state (`until`). Other requests end when their retries time out.
 */
const defaultUntilTimeoutMs = 20_000;

/** The error codes with which a wait fails when this process stops hosting the actor. */
const stoppedCodes: ReadonlySet<string> = new Set(['ACTOR_ENDED', 'NOT_FOUND', 'UNIT_STATE']);

/** @throws TypeError if the event or an option is invalid */
export const request = (
  tree: RunningTree,
  id: string,
  target: KeyedActorTarget,
  event: AnyEventObject,
  options: RequestOptions,
): Promise<RequestOutcome> => {
  checkRequest(event, options);
  const { until, withinMs = until === undefined ? undefined : defaultUntilTimeoutMs } = options;
  if (withinMs === undefined) return requestKeyedActor(target, event, options);
  return requestWithTimeout(tree, id, target, event, { ...options, withinMs });
};

const requestWithTimeout = async (
  tree: RunningTree,
  id: string,
  target: KeyedActorTarget,
  event: AnyEventObject,
  options: RequestOptions & { readonly withinMs: number },
): Promise<RequestOutcome> => {
  const { until, withinMs } = options;
  const isTargetState = until === undefined ? undefined : toStatePredicate(target.actors.definition.machine, until);
  /** The last state that was seen after the event. */
  let lastView: MachineView | undefined;
  const matchView = (view: MachineView): MachineView | undefined => {
    lastView = view;
    return view.status === 'done' || isTargetState?.(publicView(view)) ? view : undefined;
  };
  const sendAndWait = async (check: typeof matchView, signal: AbortSignal): Promise<RequestOutcome> => {
    const outcome = await requestKeyedActor(target, event, options);
    if (outcome.outcome !== 'handled' || isTargetState === undefined || signal.aborted) return outcome;
    const firstView = outcome.view as unknown as MachineView;
    const life = lifeOf(firstView);
    if (life === null) throw new ActorDeletedError(id);
    const view = check(firstView) ?? (await waitFor(tree, id, check, signal, life));
    return withView({ ...outcome }, () => wholeView(view));
  };
  const result = withTimeout(tree.clock, `the request to '${id}'`, { withinMs }, matchView, sendAndWait);
  if (until !== undefined) target.actors.finishBeforeStop(result, target);
  try {
    return await result;
  } catch (error) {
    // A timeout or a local shutdown yields `unknown` instead of an error, because the caller can retry the request, if
    // necessary through another process.
    const hasStopped = error instanceof IsochronError && stoppedCodes.has(error.code) && tree.byKey(id) === undefined;
    const hasTimedOut = error instanceof DeadlineError && !(error instanceof StalledClockError);
    // After a deletion, nobody can tell any more whether the actor reached the state.
    if (!hasTimedOut && !hasStopped && !(error instanceof ActorDeletedError)) throw error;
    const view = lastView;
    return view === undefined ? { outcome: 'unknown' } : withView({ outcome: 'unknown' }, () => wholeView(view));
  }
};

/** @throws TypeError if the machine has no such state, because the request would only time out */
const toStatePredicate = (
  machine: AnyStateMachine,
  until: string | ((view: View) => boolean),
): ((view: View) => boolean) => {
  if (typeof until === 'function') return toSynchronous('`until`', until);
  if (until !== 'done' && !stateNodesOf(machine.root).some(({ path }) => path.join('.') === until))
    throw new TypeError(`\`until\` must be 'done' or a state of the machine, but is '${until}'`);
  return (view) => isPathActive(until, view.value);
};
