/** Serves `actor.send`: delivers an operator's event to any kind of actor, and replies with what it did. */
import type { AnyEventObject } from 'xstate';
import { reportText } from '../../protocol/supervisor/reportText.ts';
import type { EventReport } from '../../protocol/supervisor/verbs.ts';
import { deferred } from '../../timing/promises.ts';
import type { RequestError } from '../core/definition/replies.ts';
import { NoStateError, UnitStateError } from '../core/errors.ts';
import { withCaller } from '../core/messaging/caller.ts';
import { isHandled, type ReportListener } from '../core/messaging/envelope.ts';
import type { CallResult } from '../core/messaging/keyedActors.ts';
import { syntheticSenderId } from '../durable/activation/outcomes.ts';
import { tokenOf } from '../durable/record.ts';
import { decodeCallReply, toPublicOutcome } from '../durable/requests.ts';
import type { RunningTree } from './runningTree.ts';

interface OperatorEvent {
  readonly id: string;
  readonly key?: string | undefined;
  readonly event: AnyEventObject;
  readonly waitMs?: number | undefined;
  readonly requestId?: string | undefined;
  readonly creates?: boolean | undefined;
}

interface KeyedEvent extends OperatorEvent {
  readonly key: string;
}

/** How long the reply waits for an event that is queued. It is well below the timeouts that callers commonly use. */
const defaultWaitMs = 800;
const unknownOutcome = { outcome: 'unknown' } as const;
const rememberedRepliesMax = 100;

/** Answers a repeated request ID with the first reply. Keyed actors also store the ID, so it outlives this process. */
export const createOperatorSender = (tree: RunningTree) => {
  const replies = new Map<string, ReturnType<typeof sendAsOperator>>();
  return (request: OperatorEvent) => {
    if (request.requestId === undefined) return sendAsOperator(tree, request);
    const replyKey = JSON.stringify([request.id, request.key, request.requestId]);
    const reply = replies.get(replyKey) ?? sendAsOperator(tree, request);
    replies.set(replyKey, reply);
    reply.catch(() => replies.delete(replyKey));
    for (const oldKey of [...replies.keys()].slice(0, -rememberedRepliesMax)) replies.delete(oldKey);
    return reply;
  };
};

/** @throws UnitStateError if the actor is not running, or if a keyed actor or singleton does not accept the event */
export const sendAsOperator = async (
  tree: RunningTree,
  { id, key, event: sent, waitMs = defaultWaitMs, requestId, creates }: OperatorEvent,
) => {
  if (tree.child(id).current === undefined) throw new UnitStateError(id, 'is not running');
  const event = withCaller({ ...sent }, undefined);
  const isNew = key !== undefined && (await isNewKey(tree, id, key));
  if (isNew && creates === false) throw new NoStateError(id, key);
  const report = await (key === undefined
    ? sendToChild(tree, id, event, waitMs)
    : sendToKeyedActor(tree, { id, key, event, requestId }, isNew));
  const isIgnored = report?.effect === 'rejected' || report?.effect === 'unhandled';
  return {
    done: true as const,
    ...(isIgnored && { ignored: true as const }),
    ...(isNew && { created: true as const }),
    ...(report && { report }),
  };
};

const sendToChild = async (
  tree: RunningTree,
  id: string,
  event: AnyEventObject,
  waitMs: number,
): Promise<EventReport | undefined> => {
  // The event may crash a temporary child, which is then no longer in the tree.
  const { current, baseDefinition } = tree.child(id);
  if (current?.unit?.byKey !== undefined) throw new UnitStateError(id, 'hosts keyed actors: specify a key');
  const reported = deferred<EventReport | undefined>();
  // An event that never reaches the machine gets no report. A crash does, and that report includes the error.
  const unsubscribe = tree.notices.hear(id, (notice) => {
    if (notice.type === 'deadLetter' && notice.event === event && notice.reason !== 'crashed')
      reported.resolve({ effect: 'failed', reason: notice.reason });
  });
  const timedOut = deferred<EventReport>();
  const timer = tree.clock.after(waitMs, () => timedOut.resolve({ effect: 'queued' }));
  try {
    const result = tree.destination(id).send(event, reported.resolve);
    // Wait until a singleton has stored the event or its effect, so that a successful reply means the event is durable.
    const isSingleton = baseDefinition.kind === 'program' && baseDefinition.definition.isSingleton;
    const isLost = isSingleton && (await Promise.allSettled([result]))[0].status === 'rejected';
    const report = await Promise.race([reported.promise, timedOut.promise]);
    if (!isLost && (!isSingleton || report?.effect !== 'failed')) return report;
    const cause = report?.error === undefined ? ', or did not acknowledge it in time' : `: ${reportText(report)}`;
    const details = report?.error === undefined && report?.effect !== 'failed' ? unknownOutcome : {};
    throw new UnitStateError(id, `did not accept the event ${event.type}${cause}`, details);
  } finally {
    tree.clock.cancel(timer);
    unsubscribe();
  }
};

const sendToKeyedActor = async (
  tree: RunningTree,
  request: KeyedEvent,
  isNew: boolean,
): Promise<EventReport | undefined> => {
  const { id, key, event, requestId } = request;
  const actors = tree.actorsOf(id);
  const { name, errors = {} } = actors.definition;
  const token = tokenOf(name, key);
  let report: EventReport | undefined;
  const onReport: ReportListener = (received) => {
    report = received;
  };
  const options = { onReport, sender: requestId && syntheticSenderId('request', requestId) };
  // Only a request evaluates the `errors` entry, which explains a refusal.
  const result: CallResult =
    Object.hasOwn(errors, event.type) || requestId !== undefined
      ? await actors.postForReply(token, key, event, options)
      : { outcome: await actors.post(token, key, event, options) };
  if (isHandled(result.outcome)) return report;
  const failure = describeFailure(`the event ${event.type} for the key '${key}'`, result, report);
  if (result.outcome.reason === 'away') throw new UnitStateError(id, failure, unknownOutcome);
  throw new UnitStateError(id, isNew ? `${failure}; that key has no actor, and none was created` : failure);
};

/** Only a rejected event is safe to send again: a failed one can be resent as a dead letter, and a late one may arrive. */
const describeFailure = (eventText: string, result: CallResult, report: EventReport | undefined): string => {
  const { outcome, reason } = toPublicOutcome(result.outcome);
  if (outcome === 'unknown')
    return `did not acknowledge ${eventText} in time. It may still be handled, so check the state before you send it again`;
  if (outcome === 'failed')
    return `failed to handle ${eventText} (${reason})${report?.error ? `: ${report.error}` : ''}; see its dead letters`;
  const cause = (decodeCallReply(result) as RequestError | undefined)?.code ?? (report && reportText(report));
  return `did not accept ${eventText}${cause === undefined ? '' : `: ${cause}`}`;
};

/** A record that cannot be read here may still exist. */
const isNewKey = (tree: RunningTree, id: string, key: string): Promise<boolean> => {
  const { definition, reading: storedActors } = tree.actorsOf(id);
  return storedActors.peek(tokenOf(definition.name, key)).then(
    (view) => view === undefined,
    () => false,
  );
};
