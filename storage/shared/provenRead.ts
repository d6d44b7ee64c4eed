/**
 * A read that proves that it is current. A lagging follower and a deposed leader both answer reads, so a reply counts only
 * if the same replica shows that it has applied a write that the reader knows to be recent enough.
 */
import type { BusClock } from '../../bus/bus.ts';
import { sleep } from '../../bus/waiting.ts';
import { BrokerError, type ReplicaView, type Stream } from '../broker.ts';

/** A follower is usually behind by less than a round trip. */
const retryDelaysMs = [2, 10, 50, 150, 400, 800];

export interface Proof {
  /** The subjects to read. At least one must have a message, or the replica reports no position. */
  readonly subjects: readonly string[];
  readonly isCurrent: (view: ReplicaView) => boolean;
  /** Called before the read fails, to find out whether the data is lost. */
  readonly onOutdated: () => Promise<unknown>;
}

/** Returns undefined if the server cannot give a proof, in which case `deposedLeader.ts` applies. @throws BrokerError */
export const readProven = async (
  stream: Stream,
  clock: Pick<BusClock, 'after'>,
  { subjects, isCurrent, onOutdated }: Proof,
): Promise<ReplicaView['messages'] | undefined> => {
  for (let attempt = 0; ; attempt++) {
    const view = await stream.lastOfEach(subjects);
    if (view === undefined || isCurrent(view)) return view?.messages;
    const delayMs = retryDelaysMs[attempt];
    if (delayMs === undefined) break;
    await sleep(clock, delayMs);
  }
  await onOutdated();
  throw outdatedError();
};

export const outdatedError = (): BrokerError => new BrokerError('unavailable', 'the server returned outdated records');
