/**
 * A read that proves that it is current. A lagging follower and a deposed leader both answer reads, so a reply counts only
 * if the same replica shows that it has applied a write that the reader knows to be recent enough.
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

/** A follower is usually behind by less than a round trip. */
const retryDelaysMs = [2, 10, 50, 150, 400, 800];

export interface Proof {
  /** The subjects to read. At least one must have a message, or the replica reports no position. */
  readonly subjects: readonly string[];
  readonly isCurrent: (view: ReplicaView) => boolean | Promise<boolean>;
  /** Called before the read fails, to find out whether the data is lost. */
  readonly onOutdated?: () => Promise<unknown>;
}

type Timers = Clock;

/** Repeats a read until its result is current. @throws BrokerError */
export const readUntilCurrent = async <T>(
  clock: Timers,
  read: () => Promise<T>,
  isCurrent: (result: T) => boolean | Promise<boolean>,
  onOutdated?: Proof['onOutdated'],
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

/** Returns undefined if the server cannot give a proof, in which case `deposedLeader.ts` applies. @throws BrokerError */
export const readProven = async (
  stream: Stream,
  clock: Timers,
  { subjects, isCurrent, onOutdated }: Proof,
): Promise<ReplicaView['messages'] | undefined> => {
  const read = () => stream.lastOfEach(subjects);
  return (await readUntilCurrent(clock, read, (view) => view === undefined || isCurrent(view), onOutdated))?.messages;
};

/** The reads of a stream that reflect every write that was acknowledged before `currentView` was called. */
export interface CurrentView extends Pick<Stream, 'last' | 'state'> {
  /** It is 0 if no proof is needed or possible. */
  readonly readIndex: number;
}

export const currentView = async (stream: Stream, clock: Timers): Promise<CurrentView> => {
  const readIndex = await stream.readIndex();
  const hasReached = ({ lastSeq }: ReplicaView | StreamState): boolean => lastSeq >= readIndex;
  const state = (filter?: string) => readUntilCurrent(clock, () => stream.state(filter), hasReached);
  const last = async (subject: string): Promise<StoredMessage | undefined> => {
    // A replica without the subject reports no position, so a listing has to prove the absence.
    const isCurrent = async (view: ReplicaView): Promise<boolean> =>
      view.messages.size > 0 ? hasReached(view) : !Object.hasOwn((await state(subject)).subjects, subject);
    const proven = readIndex > 0 ? await readProven(stream, clock, { subjects: [subject], isCurrent }) : undefined;
    return proven === undefined ? stream.last(subject) : proven.get(subject);
  };
  return { readIndex, state, last };
};

export const currentState = async (stream: Stream, clock: Timers, filter?: string): Promise<StreamState> =>
  (await currentView(stream, clock)).state(filter);

export const currentLast = async (stream: Stream, clock: Timers, subject: string): Promise<StoredMessage | undefined> =>
  (await currentView(stream, clock)).last(subject);

export const outdatedError = (): BrokerError => new BrokerError('unavailable', 'the server returned outdated records');

/** Lists the subjects that match a filter. @throws BrokerError if the replica has not reached `expectedSeq` */
export const listSubjects = async (stream: Stream, filter: string, expectedSeq: number): Promise<readonly string[]> => {
  const { subjects = {}, lastSeq = 0 } = (await stream.state(filter).catch(undefinedIfMissing)) ?? {};
  if (lastSeq < expectedSeq) throw outdatedError();
  return Object.keys(subjects);
};
