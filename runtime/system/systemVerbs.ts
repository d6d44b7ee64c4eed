/**
 * The RPC methods with which operators inspect and control a supervision tree over the bus (`supervisor.*`, `actor.*`,
 * `live.watch`). Every requested change is written to the audit log.
 *
 * The bus calls an RPC method a "verb". An actor's `operable` list names the event types that operators may send to it.
 * A child's `unit` is its running instance, and is undefined while the child is down.
 */

import { isDeepStrictEqual } from 'node:util';
import type { AnyEventObject, AnyStateMachine } from 'xstate';
import type { z } from 'zod';
import type { BusRequest, RequestHandler } from '../../bus/bus.ts';
import { BusDeniedError } from '../../bus/errors.ts';
import type { DeepReadonly, RpcMethodSpec } from '../../protocol/declaration.ts';
import { type HistoryStep, supervisorMethods, type TreeNode } from '../../protocol/supervisor/verbs.ts';
import { isPlainObject } from '../../protocol/valueTypes.ts';
import { noMachineMessage } from '../core/child/child.ts';
import type { LaneCommand } from '../core/definition/job.ts';
import { NoStateError, NotOperableError, UnitStateError } from '../core/errors.ts';
import type { StateEntry } from '../core/evolution/matchStored.ts';
import { Instance } from '../core/instance/instance.ts';
import type { MachineView } from '../core/machine/view.ts';
import type { KeyedActorSummary } from '../core/messaging/keyedActors.ts';
import { pendingWorkOf } from '../core/state/pendingWork.ts';
import { laneKeyOf } from '../durable/keyed/laneKeys.ts';
import { initialViewOf } from '../durable/keyed/queries/initialView.ts';
import { idPartOf, tokenOf } from '../durable/record.ts';
import { DeadLetterQueue, LetterNotFoundError } from '../durable/requests.ts';
import { originalTypesOf } from '../inspect/originalTypes.ts';
import { replayLimitsOf } from '../inspect/replayLimits.ts';
import { IsolatedChild } from '../isolation/isolatedUnit.ts';
import { audit } from '../observability/audit.ts';
import type { Check } from '../observability/health.ts';
import { withoutSecrets } from '../observability/log/redact.ts';
import { toBoundedPlainData, toPlainData, toPlainDefinition } from '../observability/plain.ts';
import { UsageMeter } from '../observability/processUsage.ts';
import type { ChildCommand } from '../supervisor/child.ts';
import type { Destination } from '../supervisor/destination.ts';
import { RunningSupervisor } from '../supervisor/supervisor.ts';
import { supervisorMachine } from '../supervisor/views.ts';
import type { Log, World } from '../world/world.ts';
import { interruptAsOperator } from './operatorInterrupt.ts';
import { type EventEdits, resendAsOperator } from './operatorResend.ts';
import { createOperatorSender } from './operatorSend.ts';
import { withExitStack, withNewestStacks } from './operatorStacks.ts';
import type { RunningTree } from './runningTree.ts';

/** Maximum size of a history reply, which must fit into a 1 MiB message. */
const historyBytesMax = 900_000;
const hiddenDataLimits = { obstacle: '`sanitize` or `durable.except` keeps data out of the recording' };

type Verb = keyof typeof supervisorMethods;
type VerbRequest<V extends Verb> = z.infer<(typeof supervisorMethods)[V]['request']>;
type GivenReply<V extends Verb> = DeepReadonly<z.infer<(typeof supervisorMethods)[V]['reply']>>;

type Handlers = {
  readonly [V in Verb]?: (request: BusRequest<VerbRequest<V>>) => GivenReply<V> | Promise<GivenReply<V>>;
};

/** Process-level information that is included in each `supervisor.tree` reply. */
export interface ProcessInfo {
  /** Returns the event loop lag, if it is known. */
  readonly loopLagMs?: (() => number | undefined) | undefined;
  /** Returns the readiness checks that `/readyz` reports. */
  readonly checks?: (() => readonly Check[]) | undefined;
}

/** Registers the operator RPC methods on the bus. Returns the functions that unregister them. */
export const serveSystemMethods = (
  tree: RunningTree,
  world: World,
  { checks, loopLagMs }: ProcessInfo = {},
): readonly (() => void)[] => {
  const { bus, clock, log } = world;
  const usageMeter = new UsageMeter(clock);
  const send = createOperatorSender(tree);
  /** A background request omits the readiness checks and the event loop lag. */
  const describeTree = (isBackground = false): TreeNode => {
    if (isBackground) return { ...tree.tree(), nowMs: clock.now() };
    const lagMs = loopLagMs?.();
    const processFields = { nowMs: clock.now(), ...(checks && { checks: [...checks()] }) };
    return { ...tree.tree(), ...processFields, ...(lagMs !== undefined && { loopLagMs: lagMs }) };
  };
  const handlers: Handlers = {
    'supervisor.tree': ({ payload: { background, usage, stackOf: id } }) => {
      const root = id === undefined ? describeTree(background) : withExitStack(tree, describeTree(background), id);
      return usage === true ? usageMeter.addUsage(root) : root;
    },
    'supervisor.restart': ({ payload }) => handleCommand(tree, 'command.restart', payload.id),
    'supervisor.stop': ({ payload }) => handleCommand(tree, 'command.stop', payload.id),
    'supervisor.start': ({ payload }) => handleCommand(tree, 'command.start', payload.id),
    'supervisor.kill': ({ from, payload }) => handleKill(tree, payload.id, payload.by ?? from),
    'supervisor.deadLetters': ({ payload }) => listRecentDeadLetters(tree, payload),
    'supervisor.explain': ({ payload }) => tree.explain(payload.id),
    'actor.send': ({ payload }) => send(checkOperable(tree, payload)),
    'actor.interrupt': ({ payload }) => interruptAsOperator(tree, world, payload, () => readWork(tree, world, payload)),
    'actor.delete': ({ payload }) => handleDelete(tree, payload),
    // Activating a keyed actor runs its timers and tasks, so a viewer gets the stored or initial state instead.
    'actor.snapshot': ({ from, payload }) =>
      handleSnapshot(tree, world, from === viewer && payload.wakes ? { ...payload, wakes: undefined } : payload),
    'actor.keys': ({ payload }) => listKeys(tree, payload),
    'actor.history': async ({ payload: { id, key, ...query } }) => {
      if (key === undefined) return { isKept: true, steps: tree.child(id).recorder.history(query) };
      const { reading: storedActors, definition } = tree.actorsOf(id);
      const steps = await storedActors.history(tokenOf(definition.name, key), query);
      return {
        isKept: steps !== undefined,
        steps: newestStepsThatFit(steps?.map(toRedactedStep) ?? [], historyBytesMax),
      };
    },
    'actor.letters': ({ payload }) => listDeadLetters(tree, payload),
    'actor.resend': ({ payload: { event = {}, ...request } }) =>
      resendAsOperator(tree, request, (original) => applyOperatorEdits(original, event) as EventEdits),
    'actor.discard': async ({ payload: { id, letter: letterNumber } }) => {
      if (await new DeadLetterQueue(() => tree.deadLettersOf(id)).remove(letterNumber)) return { done: true };
      throw new LetterNotFoundError(id, letterNumber);
    },
    'lane.status': ({ payload }) => controlLane(tree, payload, { type: 'status' }),
    'lane.pause': ({ payload }) => controlLane(tree, payload, { type: 'pause' }).then(() => ({ done: true })),
    'lane.resume': ({ payload }) => controlLane(tree, payload, { type: 'resume' }).then(() => ({ done: true })),
    'lane.cancelAll': ({ payload }) =>
      controlLane(tree, payload, { type: 'cancelAll', after: payload.after, isOnePage: true }),
    'actor.definition': ({ payload: { id } }) => {
      const { baseDefinition, current } = tree.child(id);
      // Return the statechart even if the actor is down, because it is needed to show the history.
      const { name, machine } =
        current === undefined && baseDefinition.kind === 'actor'
          ? baseDefinition.definition
          : describeMachine(tree, id);
      const replay = current?.unit?.byKey?.hidesData ? hiddenDataLimits : replayLimitsOf(machine);
      return { id, actor: name, definition: toPlainDefinition(machine.config), replay };
    },
    'actor.preview': ({ payload: { id, event } }) => {
      const unit = findMachineHandle(tree, id);
      if (unit instanceof Instance || unit instanceof IsolatedChild) return unit.preview(event);
      throw new UnitStateError(id, unit === undefined ? 'is not running' : 'is not an actor');
    },
    'live.watch': ({ payload }) => tree.watching.lease({ ...payload, actor: childNameOf(tree, payload.actor) }),
  };
  return Object.entries(handlers).map(([verb, handler]) =>
    bus.answer(verb, withViewerCheck(verb as Verb, withAuditLog(log, verb as Verb, handler as RequestHandler))),
  );
};

const controlLane = <Reply>(tree: RunningTree, { id, lane }: VerbRequest<'lane.status'>, command: LaneCommand) =>
  tree.durablePoolOf(id).controlLane(laneKeyOf(id, lane, ''), command) as Promise<Reply>;

/** Accepts a child's name or its id. @throws WrongNodeError, UnitNotFoundError */
const childNameOf = (tree: RunningTree, nameOrId: string): string => {
  const isId = tree.has(nameOrId) || (nameOrId.includes('/') && tree.resolve(tree.idOf(nameOrId)) === undefined);
  return isId ? tree.child(nameOrId).name : nameOrId;
};

/** The name of the read-only user. No node can have it. */
const viewer = 'viewer';

/** A cluster's servers reject a viewer's changes, but an application's own server does not know the methods. */
const withViewerCheck = (verb: Verb, handler: RequestHandler): RequestHandler => {
  const spec: RpcMethodSpec = supervisorMethods[verb];
  if (spec.askedBy.includes(viewer)) return handler;
  return (request) => {
    if (request.from === viewer) throw new BusDeniedError(`a viewer may not call ${verb}: call it as operator`);
    return handler(request);
  };
};

/** The common shape of audited requests, all of which identify a child by `id`. */
type ChangeRequest = BusRequest<
  VerbRequest<'supervisor.stop'> & { event?: AnyEventObject; key?: string; lane?: string }
>;

const withAuditLog = (log: Log, verb: Verb, handler: RequestHandler): RequestHandler => {
  const spec: RpcMethodSpec = supervisorMethods[verb];
  if (spec.audited === undefined) return handler;
  return (request) => {
    const { id, event, key, lane } = (request as ChangeRequest).payload;
    audit(log, request as ChangeRequest, { id, key, lane, event: event?.type });
    return handler(request);
  };
};

const handleCommand = (tree: RunningTree, type: ChildCommand, id: string): { done: true } => {
  const { supervisor, name } = tree.child(id);
  supervisor.command(type, name);
  return { done: true };
};

const handleKill = (tree: RunningTree, id: string, requester: string): { done: true } => {
  const child = tree.child(id);
  if (child.current?.unit === undefined) throw new UnitStateError(id, 'is not running');
  child.kill(requester);
  return { done: true };
};

const checkOperable = (tree: RunningTree, request: VerbRequest<'actor.send'>) => {
  const { id, event } = request;
  const { operable } = describeMachine(tree, id);
  if (!operable.includes(event.type)) throw new NotOperableError(id, event.type, operable);
  return request;
};

const handleDelete = async (tree: RunningTree, { id, key }: VerbRequest<'actor.delete'>) => {
  const actors = tree.actorsOf(id);
  // A pool must cancel a running job before it deletes the job's actor.
  if (!Object.is(actors, tree.child(id).current?.unit))
    throw new UnitStateError(id, 'is a job pool: the application must delete its jobs with `forget`');
  const token = tokenOf(actors.definition.name, key);
  const { total: deadLetters } = await actors.letters.list(token, { limit: 1 });
  return { deleted: await actors.forget(token, key), deadLetters };
};

/** Reads an actor's state. A keyed actor is read from storage, unless the request asks to activate it. */
const handleSnapshot = async (
  tree: RunningTree,
  world: World,
  { id, key, wakes: shouldActivate }: VerbRequest<'actor.snapshot'>,
): Promise<GivenReply<'actor.snapshot'>> => {
  const { name, operable } = describeMachine(tree, id);
  const toReply = ({ value, tags, context }: MachineView) => ({
    id,
    actor: name,
    value,
    tags: [...tags],
    context: toPlainData(context),
    operable: [...operable],
  });
  const destination = resolveDestination(tree, id, key);
  if (key === undefined) return { ...toReply(await destination.snapshot()), ...pendingWorkOfChild(tree, world, id) };
  if (shouldActivate === true) return toReply(await destination.snapshot());
  const storedActor = await tree.actorsOf(id).reading.inspect(tokenOf(name, key));
  if (storedActor !== undefined) {
    const { view, pending, unreadable } = storedActor;
    const status = view.status === 'done' ? 'done' : 'active';
    return {
      ...toReply(view),
      status,
      ...(pending && { pending }),
      ...(unreadable && { unreadable: withoutSecrets(unreadable) }),
    };
  }
  // The keyed actor has no stored state. Show its initial state instead, unless the request has `wakes: false`.
  const initialView =
    shouldActivate === undefined ? initialViewOf(tree.actorsOf(id).definition, key, world) : undefined;
  if (initialView === undefined) throw new NoStateError(id, key);
  return toReply(initialView);
};

/**
 * Lists a durable child's pending work. It comes from its stored state, which this process can read even
 * if the machine runs in another thread or process.
 */
const pendingWorkOfChild = (tree: RunningTree, { store }: World, id: string) => {
  const { definition } = tree.destination(id);
  if (definition?.durable === undefined) return {};
  const { storedState, storedEntries = { id, store } } = tree.child(id).current?.unit ?? {};
  const state = storedState ?? (store.get(`actor.${id}`) as Partial<StateEntry> | undefined)?.state;
  const pending = pendingWorkOf({ ...storedEntries, definition, state }, tree.clock.now());
  return pending && { pending };
};

/** Returns undefined for an actor that is not durable. @throws NoStateError, so that a mistyped key is reported */
const readWork = async (tree: RunningTree, world: World, { id, key }: VerbRequest<'actor.interrupt'>) => {
  if (key === undefined) return pendingWorkOfChild(tree, world, id)?.pending?.work;
  return (await handleSnapshot(tree, world, { id, key, wakes: false })).pending?.work ?? [];
};

const toRedacted = <T>(value: T): T => toBoundedPlainData(value, historyBytesMax).value as T;

const toRedactedStep = ({ event, snapshot, ...step }: HistoryStep): HistoryStep => {
  const copy = { event: toRedacted(event), context: toRedacted(snapshot.context) };
  const types = originalTypesOf({ event, context: snapshot.context }, copy);
  return { ...step, event: copy.event, snapshot: { ...snapshot, context: copy.context, ...types } };
};

/**
 * Applies an operator's edits to an event. The operator saw only a redacted copy, so every part that is unchanged from
 * that copy gets its original value back.
 */
const applyOperatorEdits = (original: unknown, edited: unknown, redacted: unknown = toRedacted(original)): unknown => {
  if (isDeepStrictEqual(edited, redacted)) return original;
  if (!isContainer(original) || !isContainer(edited) || !isContainer(redacted)) return edited;
  const fields = Object.entries(edited).map(([name, part]) => [
    name,
    applyOperatorEdits(original[name], part, redacted[name]),
  ]);
  return Array.isArray(edited) ? fields.map(([, part]) => part) : Object.fromEntries(fields);
};

const isContainer = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && (Array.isArray(value) || isPlainObject(value));

/** Returns the newest steps that fit into `bytesMax`. */
const newestStepsThatFit = (steps: readonly HistoryStep[], bytesMax: number): HistoryStep[] => {
  let bytes = 0;
  const lastOmittedIndex = steps.findLastIndex((step) => {
    bytes += Buffer.byteLength(JSON.stringify(step));
    return bytes > bytesMax;
  });
  return steps.slice(lastOmittedIndex + 1);
};

const listKeys = async (
  tree: RunningTree,
  { id, details = false, work = false, waitMs, ...query }: VerbRequest<'actor.keys'>,
) => {
  const { reading: storedActors, letters } = tree.actorsOf(id);
  const scanning = waitMs === undefined ? undefined : await storedActors.prepare({ letters }, waitMs);
  if (scanning !== undefined) return { total: 0, keys: [], scanning };
  const { actors, ...counts } = await storedActors.keys(query, { letters, withWork: work, withCounts: details });
  const page = {
    ...counts,
    ...(query.lane !== undefined && { lane: query.lane }),
    ...(query.where && { hasOperators: true }),
  };
  const keys = actors.map(({ key }) => key);
  if (!details) return { ...page, keys };
  const { items = [], jobStates } = work ? await storedActors.listWork(actors) : {};
  return {
    ...page,
    keys,
    actors: actors.map((actor, index) => ({
      ...actor,
      ...(items[index] && { work: items[index] }),
      fields: toPlainData(actor.fields) as KeyedActorSummary['fields'],
    })),
    states: storedActors.states,
    ...(jobStates && { jobStates }),
    statuses: storedActors.statuses,
    abandoned: storedActors.abandonedCount,
  };
};

const listRecentDeadLetters = (tree: RunningTree, query: VerbRequest<'supervisor.deadLetters'>) => {
  const { letters, ...counts } = tree.deadLetters(query);
  return { ...counts, letters: withNewestStacks(letters) };
};

/** Maximum total size of the events in a dead-letter reply, which must fit into one message. */
const deadLetterEventsBytesMax = 600_000;

const listDeadLetters = async (tree: RunningTree, { id, ...query }: VerbRequest<'actor.letters'>) => {
  const page = await new DeadLetterQueue(() => tree.deadLettersOf(id)).list(query);
  const bytesPerEvent = deadLetterEventsBytesMax / Math.max(1, page.letters.length);
  const letters = page.letters.map(({ event, error, ...deadLetter }) => {
    const { value, isCut } = toBoundedPlainData(event, bytesPerEvent);
    return {
      ...deadLetter,
      event: value,
      ...(isCut && { cut: true as const }),
      ...(error && { error: withoutSecrets(error) }),
    };
  });
  return { total: page.total, ...(query.lane !== undefined && { lane: query.lane }), letters };
};

const resolveDestination = (tree: RunningTree, id: string, key: string | undefined): Destination =>
  tree.destination(key === undefined ? id : `${id}/${idPartOf(tree.actorsOf(id).definition.name, key)}`);

/** @throws UnitStateError if the child currently has no machine */
const describeMachine = (
  tree: RunningTree,
  id: string,
): { name: string; machine: AnyStateMachine; operable: readonly string[] } => {
  const unit = findMachineHandle(tree, id);
  if (unit instanceof RunningSupervisor) return { name: 'supervisor', machine: supervisorMachine, operable: [] };
  const definition =
    unit instanceof Instance || unit instanceof IsolatedChild
      ? unit.definition
      : unit && tree.destination(id).definition;
  if (definition === undefined) throw new UnitStateError(id, unit === undefined ? 'is not running' : noMachineMessage);
  const { name, machine, operable = [] } = definition;
  return { name, machine, operable };
};

/** Returns the instance that runs a child's machine, unwrapping a singleton if necessary. */
const findMachineHandle = (tree: RunningTree, id: string) => {
  const unit = tree.child(id).current?.unit;
  return unit?.machine ?? unit;
};
