/**
 * The last resort for deleting an actor from a store that is full and has no reserved space (`ballast.ts`), for example
 * because another application filled it. A normal deletion has to write first, and so fails. This module removes the
 * record's message directly, which needs no space, and stores a one-byte placeholder. The next attempt then
 * deletes the placeholder in the normal way.
 */
import { LeaseLostError } from '../../../bus/errors.ts';
import type { ActorStorage } from '../../actorStorage.ts';
import { BrokerError, isBrokerFailure, type Stream } from '../../broker.ts';
import type { FailureReporter } from '../../retry.ts';
import { readDueMs, unreadableRecord } from '../layout.ts';
import { type BallastContext, getBallast } from './ballast.ts';
import { tombstoneHeader } from './tombstones.ts';

/** Returns where an actor's record is stored, given its token (its encoded key). */
type LocateRecord = (token: string) => { readonly stream: string; readonly subject: string };

/**
 * Stores an empty message, which readers ignore, and then replaces it with the placeholder. A single write could arrive
 * after the erasure has emptied the subject again, and would then make the deleted actor unreadable.
 */
const storePlaceholder = async (stream: Stream, subject: string): Promise<void> => {
  const lastSubjectSeq = await stream
    .append({ subject, data: new Uint8Array() }, { lastSubjectSeq: 0 })
    .catch(async (error: unknown) => {
      // An earlier attempt may have stored the empty message.
      const last = isBrokerFailure(error, 'conflict') ? await stream.last(subject) : undefined;
      if (last?.data.length !== 0 || last.header(tombstoneHeader) !== undefined) throw error;
      return last.seq;
    });
  await stream.append({ subject, data: unreadableRecord }, { lastSubjectSeq });
};

/**
 * Explains a deletion that failed in a full store without ballast. An owner in another process reports a failed commit
 * with an empty reply, which the caller receives as a `LeaseLostError`.
 */
const explainExhaustion = (error: unknown): unknown => {
  if (!(error instanceof LeaseLostError) && !isBrokerFailure(error, 'full')) return error;
  const message =
    'the NATS store is full, and the space reserved for deletions is used up; delete other data from the server, ' +
    "or raise the storage limit (the server's max_file_store or the account's max_file), and then retry the deletion";
  return new BrokerError('full', message, error);
};

/**
 * Returns a function that runs one attempt of a deletion. If that fails in a full store, it frees space for the next.
 */
export const forcedDeletion = (
  context: BallastContext & { readonly observer: FailureReporter },
  locate: LocateRecord,
): NonNullable<ActorStorage['deleteFreeingSpace']> => {
  const { broker, observer } = context;
  const ballast = getBallast(context);
  /** The records that have been removed, but not replaced yet. */
  const removedTokens = new Set<string>();
  const writePlaceholder = async (token: string): Promise<void> => {
    const { stream, subject } = locate(token);
    const write = () => storePlaceholder(broker.stream(stream), subject);
    await ballast.writeUsingReserve(write).catch((error: unknown) => {
      // A conflict means that the subject has a message again, so no placeholder is needed.
      if (!isBrokerFailure(error, 'conflict')) throw error;
    });
    removedTokens.delete(token);
  };
  const freeSpace = async (token: string, mustKeep: (data: Uint8Array) => boolean): Promise<void> => {
    const { stream, subject } = locate(token);
    const record = await broker.stream(stream).last(subject);
    // Skip a record that would free nothing, or whose due time of 0 shows that it has unsent outbox events.
    if (record === undefined || record.data.length <= unreadableRecord.length || readDueMs(record) === 0) return;
    if (mustKeep(record.data)) return;
    removedTokens.add(token);
    await broker.stream(stream).remove(record.seq);
    await writePlaceholder(token);
  };
  return async (token, deletion, mustKeep) => {
    if (removedTokens.has(token)) await writePlaceholder(token);
    try {
      return await deletion();
    } catch (error) {
      let isExhausted = false;
      try {
        isExhausted = await ballast.isExhausted();
        if (isExhausted) await freeSpace(token, mustKeep);
        observer.succeeded('delete');
      } catch (failure) {
        observer.failed('delete', failure);
      }
      throw isExhausted ? explainExhaustion(error) : error;
    }
  };
};
