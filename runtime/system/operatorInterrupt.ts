/** Serves `actor.interrupt`: ends one running task of any kind of actor. */

import { randomId } from '../../protocol/bytes.ts';
import { reportText } from '../../protocol/supervisor/reportText.ts';
import type { EventReport, Interruption, WorkItem } from '../../protocol/supervisor/verbs.ts';
import { deferred } from '../../timing/promises.ts';
import { UnitStateError } from '../core/errors.ts';
import { interruptType } from '../core/machine/interruption.ts';
import { internalEnvelope, type ReportListener } from '../core/messaging/envelope.ts';
import { workItemsMax } from '../core/state/pendingWork.ts';
import { internalSenderId } from '../durable/activation/outcomes.ts';
import { tokenOf } from '../durable/record.ts';
import type { World } from '../world/world.ts';
import type { RunningTree } from './runningTree.ts';

interface InterruptRequest {
  readonly id: string;
  readonly key?: string | undefined;
  readonly task: string;
}

const mailboxWaitMs = 3_500;

/** @throws NoStateError; UnitStateError unless the task is known to have been interrupted */
export const interruptAsOperator = async (
  tree: RunningTree,
  world: World,
  request: InterruptRequest,
  readWork: () => Promise<readonly WorkItem[] | undefined>,
): Promise<Interruption> => {
  const { id, task } = request;
  const unit = tree.child(id).current?.unit;
  if (unit === undefined) throw new UnitStateError(id, 'is not running');
  if (unit.deliverEnvelope === undefined && unit.deadLetters === undefined && !Object.is(unit.byKey, unit))
    throw new UnitStateError(id, 'has no tasks, because it is not an actor');
  const work = await readWork();
  const before = work && findRunningTask(work, request);
  const isDurable = request.key !== undefined || tree.destination(id).deadLetters !== undefined;
  const report = await (isDurable ? postToOwner(tree, world, request) : postToMailbox(tree, request));
  if (report?.effect === 'unhandled') throw new UnitStateError(id, `has no running task '${task}'`);
  if (report?.effect === 'failed' && report.reason !== 'away')
    throw new UnitStateError(id, `did not interrupt '${task}': ${reportText(report)}`);
  const after = before && (await readWork())?.find((item) => item.id === before.id);
  const hasCrashed = (after?.failedAttempts ?? 0) > (before?.failedAttempts ?? 0);
  // A crash or a failover can lose the report.
  const isConfirmed = report === undefined ? hasCrashed || after?.state !== 'running' : report.reason === 'interrupted';
  if (!isConfirmed)
    throw new UnitStateError(id, `has not confirmed the interruption of '${task}', which may still happen`);
  const crashResult = after?.state === 'failed' ? 'abandoned' : 'retried';
  return { done: true, ...(report && { report }), ...(before && { result: hasCrashed ? crashResult : 'handled' }) };
};

const findRunningTask = (work: readonly WorkItem[], { id, task }: InterruptRequest): WorkItem | undefined => {
  const running = work.filter(({ kind, state }) => kind === 'task' && state === 'running');
  const named = running.filter(({ name }) => name === task);
  const match = running.find((item) => item.id === task) ?? (named.length === 1 ? named[0] : undefined);
  // A list that may have been cut off leaves the decision to the actor.
  if (match !== undefined || work.length >= workItemsMax) return match;
  if (named.length > 1)
    throw new UnitStateError(
      id,
      `runs several tasks '${task}'; specify one of ${named.map((item) => item.id).join(', ')}`,
    );
  throw new UnitStateError(
    id,
    `has no running task '${task}'; it is running ${running.map(({ name }) => name).join(', ') || 'none'}`,
  );
};

const postToOwner = async (
  tree: RunningTree,
  { random }: World,
  { id, key, task }: InterruptRequest,
): Promise<EventReport | undefined> => {
  const source = tree.deadLettersOf(id);
  const { name } = source.definition;
  const token = tokenOf(name, key ?? name);
  if (key === undefined && tree.child(id).hasKeys) throw new UnitStateError(id, 'hosts keyed actors: specify a key');
  let report: EventReport | undefined;
  const onReport: ReportListener = (received) => {
    report = received;
  };
  const sender = internalSenderId(randomId(random));
  const outcome = await source.post(token, key ?? name, { type: interruptType, task }, { sender, onReport });
  if (outcome.type === 'failed') return { effect: 'failed', reason: outcome.reason };
  return outcome.type === 'handled' ? report : { effect: 'unhandled' };
};

const postToMailbox = async (tree: RunningTree, { id, task }: InterruptRequest): Promise<EventReport | undefined> => {
  const reported = deferred<EventReport | undefined>();
  const timer = tree.clock.after(mailboxWaitMs, () => reported.resolve({ effect: 'queued' }));
  const envelope = internalEnvelope({ type: interruptType, task });
  void tree.child(id).mailbox.post({ ...envelope, wantsReport: true, onReport: reported.resolve });
  return reported.promise.finally(() => tree.clock.cancel(timer));
};
