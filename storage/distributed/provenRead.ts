/**
 * Consistent reads, also called proven reads, which cannot return stale data. A lagging follower or a deposed leader
 * may answer a read, so a reply is accepted only with a proof: the same replica must show that it has reached a
 * sequence number that the reader knows to be recent.
 *
 * A deposed leader is a stream leader that was replaced during a network partition and has not noticed yet.
 */
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import {
  BrokerError,
  type ReplicaView,
  type StoredMessage,
  type Stream,
  type StreamState,
  undefinedIfMissing,
} from '../broker.ts';

/**
 * The delays between attempts of a stale read. They start short, because a follower usually lags by less than a round
 * trip.
 */
const retryDelaysMs = [2, 10, 50, 150, 400, 800];

export interface ConsistentReadOptions {
  /** The subjects to read. At least one must have a message, or the replica reports no position. */
  readonly subjects: readonly string[];
  readonly isCurrent: (view: ReplicaView) => boolean | Promise<boolean>;
  /** Called before the read fails, to find out whether the data is lost. */
  readonly onOutdated?: () => Promise<unknown>;
}

/** Repeats a read until its result is current. @throws BrokerError */
export const readUntilCurrent = async <T>(
  clock: Clock,
  read: () => Promise<T>,
  isCurrent: (result: T) => boolean | Promise<boolean>,
  onOutdated?: ConsistentReadOptions['onOutdated'],
): Promise<T> => {
  for (let attempt = 0; ; attempt++) {
    const result = await read();
    if (await isCurrent(result)) return result;
    const delayMs = retryDelaysMs[attempt];
    if (delayMs === undefined) break;
    await delay(clock, delayMs);
  }
  await onOutdated?.();
  throw outdatedError();
};

/**
 * Reads the last message of each subject from a replica that is up to date. Returns undefined if the server does not
 * support such reads, in which case the caller falls back on `deposedLeader.ts`.
 * @throws BrokerError
 */
export const readConsistent = async (
  stream: Stream,
  clock: Clock,
  { subjects, isCurrent, onOutdated }: ConsistentReadOptions,
): Promise<ReplicaView['messages'] | undefined> => {
  const read = () => stream.lastPerSubject(subjects);
  return (await readUntilCurrent(clock, read, (view) => view === undefined || isCurrent(view), onOutdated))?.messages;
};

/** A view of a stream whose reads include every write acknowledged before the view was created. */
export interface CurrentView extends Pick<Stream, 'last' | 'state'> {
  /** The sequence number that a replica must have reached, or 0 if that check is unnecessary or unsupported. */
  readonly readIndex: number;
}

/** Creates such a view. If the server cannot give proofs, the view's reads are ordinary reads from the leader. */
export const currentView = async (stream: Stream, clock: Clock): Promise<CurrentView> => {
  const readIndex = await stream.readIndex();
  const hasReachedReadIndex = ({ lastSeq }: ReplicaView | StreamState): boolean => lastSeq >= readIndex;
  const state = (filter?: string) => readUntilCurrent(clock, () => stream.state(filter), hasReachedReadIndex);
  const last = async (subject: string): Promise<StoredMessage | undefined> => {
    // If the subject has no message, the reply lacks the replica's sequence number. List the subjects to confirm that
    // the message is really absent.
    const isCurrent = async (view: ReplicaView): Promise<boolean> =>
      view.messages.size > 0 ? hasReachedReadIndex(view) : !Object.hasOwn((await state(subject)).subjects, subject);
    const provenMessages =
      readIndex > 0 ? await readConsistent(stream, clock, { subjects: [subject], isCurrent }) : undefined;
    return provenMessages === undefined ? stream.last(subject) : provenMessages.get(subject);
  };
  return { readIndex, state, last };
};

export const currentState = async (stream: Stream, clock: Clock, filter?: string): Promise<StreamState> =>
  (await currentView(stream, clock)).state(filter);

export const readLatestMessage = async (
  stream: Stream,
  clock: Clock,
  subject: string,
): Promise<StoredMessage | undefined> => (await currentView(stream, clock)).last(subject);

export const outdatedError = (): BrokerError => new BrokerError('unavailable', 'the server returned outdated records');

/** Lists the subjects that match a filter. @throws BrokerError if no replica has reached `expectedSeq` */
export const listSubjects = async (
  stream: Stream,
  clock: Clock,
  filter: string,
  expectedSeq: number,
): Promise<readonly string[]> => {
  const list = () => stream.state(filter).catch(undefinedIfMissing);
  const listing = await readUntilCurrent(clock, list, (state) => (state?.lastSeq ?? 0) >= expectedSeq);
  return Object.keys(listing?.subjects ?? {});
};
