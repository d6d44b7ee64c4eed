/**
 * The last resort for a store that is full and has no ballast, as release 0.5 or another application can leave it.
 * No shard can be claimed there, and only removing a message needs no space. A record that is being deleted is therefore
 * removed at once. A tiny, unreadable record takes its place, so that the deletion then follows its usual path.
 */
import type { ActorStorage } from '../../actorStorage.ts';
import { isBrokerFailure } from '../../broker.ts';
import type { FailureReporter } from '../../retry.ts';
import { dueMsOf, unreadableRecord } from '../layout.ts';
import { type BallastContext, ballastOf } from './ballast.ts';

type LocateRecord = (token: string) => { readonly stream: string; readonly subject: string };

export const forcedDeletion = (
  context: BallastContext & { readonly observer: FailureReporter },
  locate: LocateRecord,
): NonNullable<ActorStorage['withRoomToDelete']> => {
  const { broker, observer } = context;
  const ballast = ballastOf(context);
  /** The records that have been removed, but not replaced yet. */
  const removedTokens = new Set<string>();
  const replace = async (token: string): Promise<void> => {
    const { stream, subject } = locate(token);
    const write = () => broker.stream(stream).append({ subject, data: unreadableRecord }, { lastSubjectSeq: 0 });
    await ballast.spend(write).catch((error: unknown) => {
      if (!isBrokerFailure(error, 'conflict')) throw error;
    });
    removedTokens.delete(token);
  };
  const freeSpace = async (token: string): Promise<void> => {
    if (!(await ballast.isExhausted())) return;
    const { stream, subject } = locate(token);
    const record = await broker.stream(stream).last(subject);
    // A record that is due at once has unsent outbox events, which a deletion must preserve.
    if (record === undefined || record.data.length <= unreadableRecord.length || dueMsOf(record) === 0) return;
    removedTokens.add(token);
    await broker.stream(stream).remove(record.seq);
    await replace(token);
  };
  return async (token, deletion) => {
    if (removedTokens.has(token)) await replace(token);
    try {
      return await deletion();
    } catch (error) {
      await freeSpace(token).then(
        () => observer.succeeded('delete'),
        (failure: unknown) => observer.failed('delete', failure),
      );
      throw error;
    }
  };
};
