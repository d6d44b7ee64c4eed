/**
 * Serves `actor.resend`: resends dead letters, and replies with what each event did. A task or job counts as handled as
 * soon as it has started again, so the reply also waits briefly for its result.
 */
import { isDeepStrictEqual } from 'node:util';
import type { AnyEventObject } from 'xstate';
import type { z } from 'zod';
import { errorText } from '../../protocol/errors.ts';
import type { EventReport, Rerun, supervisorMethods } from '../../protocol/supervisor/verbs.ts';
import { stateText } from '../../protocol/supervisor/withoutSchemas.ts';
import { pollUntil } from '../../timing/waiting.ts';
import { callerOf, withCaller } from '../core/messaging/caller.ts';
import type { DeadLetterSource, StoredDeadLetter } from '../core/messaging/deadLetterQueue.ts';
import type { ReportListener } from '../core/messaging/envelope.ts';
import { validateCopy } from '../core/messaging/validateEvent.ts';
import { restartableTag } from '../durable/activation/deadLetters.ts';
import { parseEditedEvent } from '../durable/editedEvent.ts';
import { parseLaneKey } from '../durable/keyed/laneKeys.ts';
import { tokenOf } from '../durable/record.ts';
import {
  batchSizeOf,
  DeadLetterQueue,
  LetterNotFoundError,
  type ResendOutcome,
  resendBatch,
} from '../durable/requests.ts';
import { withoutSecrets } from '../observability/log/redact.ts';
import type { RunningTree } from './runningTree.ts';

type ResendRequest = z.infer<(typeof supervisorMethods)['actor.resend']['request']>;
type Editor = (event: AnyEventObject) => EventEdits;

/** The fields to replace in an event. */
export type EventEdits = Readonly<Record<string, unknown>>;

const pollIntervalMs = 25;

/** Resends `letter`, and as many of `following` as can share its batch. @throws an error with the code `NOT_FOUND` */
export const resendAsOperator = async (tree: RunningTree, request: ResendRequest, editsOf: Editor) => {
  const source = tree.deadLettersOf(request.id);
  const batch: Awaited<ReturnType<typeof toBatchItem>>[] = [];
  for (const number of [request.letter, ...(request.following ?? [])].slice(0, batchSizeOf(source))) {
    const letter = await source.letters.find(number);
    // An actor's next letter waits for the awaited task, whose result could otherwise be attributed to the wrong letter.
    if (letter === undefined || batch.some((other) => other.isAwaited && other.letter.key === letter.key)) break;
    batch.push(await toBatchItem(tree, request, letter, editsOf(letter.event)));
  }
  const results = await resendBatch(tree.deadLettersOf(request.id), batch);
  const [reply, ...following] = await Promise.all(results.map(({ item, outcome }) => item.toReply(outcome)));
  if (reply === undefined) throw new LetterNotFoundError(source.definition.name, request.letter);
  return { ...reply, ...(following.length > 0 && { following }) };
};

/** Returns a letter's entry in a batch. Its `toReply` waits for the result of a task or job that has started again. */
const toBatchItem = async (tree: RunningTree, request: ResendRequest, letter: StoredDeadLetter, edits: EventEdits) => {
  const { id, waitMs = 0 } = request;
  const queue = new DeadLetterQueue(() => tree.deadLettersOf(id));
  const isJob = letter.reason === 'failed';
  const after = waitMs > 0 && (isJob || letter.isInternal) ? await findLastNumber(queue, letter) : undefined;
  const ignoredFields = findIgnoredFields(tree.deadLettersOf(id).definition, letter, edits);
  let report: EventReport | undefined;
  const onReport: ReportListener = (received) => {
    report = received;
  };
  const toReply = async (outcome: ResendOutcome) => {
    const reply = { ...outcome, ...(report && { report }), ...(ignoredFields.length > 0 && { ignoredFields }) };
    if (outcome.outcome !== 'handled' || !(isJob || report?.effect === 'rerun')) return reply;
    // A lane's pause or limits may hold the job for a long time, so it must not be reported as started.
    const isInLane = isJob && parseLaneKey(letter.key) !== undefined;
    const unfinished = isInLane ? { report: { effect: 'queued' as const } } : { rerun: stillRunning };
    if (after === undefined) return { ...reply, ...unfinished };
    const findResult = async () =>
      (await findFailure(queue, letter, after)) ?? findCompletion(tree, id, letter, report);
    // The letter has been resent, so a failure to follow its task must not fail the request.
    const rerun = await pollUntil(tree.clock, findResult, { intervalMs: pollIntervalMs, timeoutMs: waitMs }).catch(
      (error: unknown): Rerun => ({ ...stillRunning, error: withoutSecrets(errorText(error)) }),
    );
    return { ...reply, ...(rerun === undefined ? unfinished : { rerun }) };
  };
  return { letter, mend: () => withEdits(letter.event, edits), onReport, toReply, isAwaited: after !== undefined };
};

const stillRunning: Rerun = { status: 'running' };

const withEdits = (event: AnyEventObject, edits: EventEdits): AnyEventObject =>
  withCaller({ ...event, ...edits, type: event.type }, callerOf(event));

/** Returns the edited fields that do not change what the handler receives, such as a misspelt one that is stripped. */
const findIgnoredFields = (
  definition: DeadLetterSource['definition'],
  { event, isInternal }: StoredDeadLetter,
  edits: EventEdits,
): readonly string[] => {
  const editedFields = Object.keys(edits).filter((name) => !isDeepStrictEqual(edits[name], event[name]));
  const parseWith = (fields: readonly string[]): AnyEventObject | undefined => {
    const edited = withEdits(event, Object.fromEntries(fields.map((name) => [name, edits[name]])));
    // The resend itself reports an invalid edit.
    return isInternal ? parseEditedEvent(definition, event, edited, () => {}) : validateCopy(definition, edited);
  };
  const parsed = editedFields.length === 0 ? undefined : parseWith(editedFields);
  if (parsed === undefined) return [];
  return editedFields.filter(
    (name) =>
      !isDeepStrictEqual(parsed[name], edits[name]) &&
      isDeepStrictEqual(parsed, parseWith(editedFields.filter((other) => other !== name))),
  );
};

/** Returns the number of the newest dead letter of the same actor. */
const findLastNumber = async (queue: DeadLetterQueue, { key, number }: StoredDeadLetter): Promise<number> => {
  const newer = (await queue.list({ key, after: number })).letters.at(-1);
  return newer === undefined ? number : findLastNumber(queue, newer);
};

const findFailure = async (
  queue: DeadLetterQueue,
  { key }: StoredDeadLetter,
  after: number,
): Promise<Rerun | undefined> => {
  const { letters } = await queue.list({ key, after });
  const letter = letters.find(({ isInternal, reason }) => isInternal || reason === 'failed');
  return letter && { status: 'failed', letter: letter.number, error: withoutSecrets(letter.error ?? letter.reason) };
};

/** A task has finished once its actor has left the state, or has no unfinished task left. */
const findCompletion = async (
  tree: RunningTree,
  id: string,
  { key }: StoredDeadLetter,
  report: EventReport | undefined,
): Promise<Rerun | undefined> => {
  const actors = tree.child(id).current?.unit?.byKey;
  const stored = await actors?.reading.inspect(tokenOf(actors.definition.name, key));
  const readSingleton = async () => tree.look(id);
  // A singleton has no state while it restarts after another failure, whose dead letter the next poll finds.
  const view = actors === undefined ? await readSingleton().catch(() => undefined) : stored?.view;
  // The dead letter of a job that has failed again is about to arrive.
  if (view === undefined || (view.value === 'failed' && view.tags.has(restartableTag))) return undefined;
  const hasMoved = report !== undefined && stateText(view.value) !== stateText(report.from);
  const hasFinished = view.status === 'done' || hasMoved || stored?.pending?.children.length === 0;
  return hasFinished ? { status: 'finished', value: view.value } : undefined;
};
