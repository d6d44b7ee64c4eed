/**
 * Passes the events of a singleton's inbox to its actor. A resent dead letter arrives in one of two ways:
 * - Its sender waits for the outcome, and the letter stays stored meanwhile. As for a keyed actor, the request table
 *   deduplicates it, and it gets no second letter if it fails.
 * - It was moved into the inbox, because that was not advancing. Its origin deduplicates it, like that of an outbox
 *   event, and it gets a new letter if it fails.
 *
 * One letter can arrive in both ways, so each way also checks the other's table.
 */
import type { AnyEventObject } from 'xstate';
import type { InboxEvent } from '../../../storage/distributed/singleton/singletonStore.ts';
import { decodeEntry } from '../../../storage/entries.ts';
import { decodeValue } from '../../core/state/values.ts';
import type { Batch } from '../activation/batch.ts';
import { receiveBatch } from '../activation/batch.ts';
import { eventKey, hasSignature, inboxSender, parseOrigins, parseResent } from './compat.ts';
import type { ReportedOutcome, SingletonActor } from './singletonActor.ts';

/** Receives the result of an event whose sender waits for it, before that event's commit. */
type ResultListener = (result: ReportedOutcome) => void;

/** Returns undefined if the event is damaged. */
export const decodeInboxEvent = (data: Uint8Array) =>
  decodeValue(decodeEntry(eventKey, data, () => {})) as AnyEventObject | undefined;

/** Whether the event comes from a `send` that is not acknowledged until it has an outcome. */
export const hasCaller = ({ id, wantsOutcome }: InboxEvent): boolean => wantsOutcome === true && !hasSignature(id);

const isDuplicate = ({ record }: SingletonActor, { origins = [] }: Batch): boolean =>
  record.origins.checkWhichAreNew(origins).includes(false);

/** Resolves once the event's effect is committed. */
export const handleInboxEvent = (
  actor: SingletonActor,
  inboxEvent: InboxEvent,
  onResult: ResultListener,
): Promise<unknown> => {
  const { seq, data, id, traceparent = '', settled = [id], resent, wantsReport, wantsOutcome } = inboxEvent;
  const event = decodeInboxEvent(data);
  if (event === undefined) actor.hooks.undelivered?.({ type: 'unreadable' }, 'malformed');
  const batch: Batch = {
    sender: inboxSender,
    number: seq,
    events: event ? [event] : [],
    origins: parseOrigins(id),
    isPlainSend: !hasSignature(id),
    hasCaller: hasCaller(inboxEvent),
    resent: resent === undefined ? undefined : parseResent(resent),
    settled: settled.flatMap(parseOrigins),
    traces: [traceparent],
  };
  if (resent !== undefined)
    return wantsReport ? handleStoredLetter(actor, batch, onResult) : handleMovedLetter(actor, batch);
  // A duplicate counts as handled, whatever became of the original. Skipping it leaves its outcome unknown instead.
  if (wantsOutcome && isDuplicate(actor, batch)) return actor.handle(positionOf(batch));
  return wantsReport ? actor.handleAndReport(batch, onResult) : actor.handle(batch);
};

/** Returns a batch that only advances the inbox. */
const positionOf = ({ number }: Batch): Batch => ({ sender: inboxSender, number, events: [] });

/** Returns the event under its dead letter's own sender id. */
const letterBatchOf = ({ origins, events, traces, resent }: Batch): Batch => ({
  sender: origins?.[0]?.from ?? '',
  number: 1,
  events,
  traces,
  resent,
});

const handleMovedLetter = (actor: SingletonActor, batch: Batch): Promise<unknown> =>
  actor.handle(actor.record.findOutcomes(receiveBatch(letterBatchOf(batch))) === undefined ? batch : positionOf(batch));

const handleStoredLetter = async (actor: SingletonActor, batch: Batch, onResult: ResultListener): Promise<void> => {
  const wasMoved = isDuplicate(actor, batch);
  let hasAdvanced = false;
  if (!wasMoved)
    await actor.handleAndReport(letterBatchOf(batch), (result, record) => {
      onResult(result);
      record?.recordBatch(receiveBatch(positionOf(batch)), []);
      hasAdvanced = record !== undefined;
    });
  if (!hasAdvanced) await actor.handle(positionOf(batch));
};
