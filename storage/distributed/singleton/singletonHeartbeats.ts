/** Tells a singleton's lease where to send heartbeats, and how many processes must acknowledge them. */
import { utf8 } from '../../../protocol/bytes.ts';
import type { Clock } from '../../../timing/clock.ts';
import type { Broker } from '../../broker.ts';
import { Bucket } from '../bucket.ts';
import { type ActorAddress, actorsBucket, heartbeatSubject } from '../layout.ts';
import type { HeartbeatSettings } from '../ownership/leaseHeartbeats.ts';
import { stateKey } from './singletonRecord.ts';

/** One consumer may replace another without changing the bucket's total, so they are also counted at this interval. */
const recountIntervalMs = 30_000;

/** The suffix gives a lease's heartbeats their own subject, apart from those of keyed actors with the same name. */
export const leaseAddress = ({ cluster, name }: ActorAddress): ActorAddress => ({ cluster, name: `${name}.lease` });

export const singletonHeartbeats = (broker: Broker, address: ActorAddress, clock: Clock): HeartbeatSettings => {
  const bucket = new Bucket(broker, actorsBucket(address.cluster));
  let lastCount: { readonly total: number | undefined; readonly count: number; readonly untilMs: number } | undefined;
  return {
    subject: heartbeatSubject(leaseAddress(address)),
    // In every release, each of a singleton's processes watches its record with one consumer.
    countCandidates: async ({ consumerCount: total }) => {
      if (lastCount === undefined || lastCount.total !== total || clock.elapsed() >= lastCount.untilMs) {
        const count = await bucket.stream.countConsumers(bucket.subjectOf(stateKey(address)));
        lastCount = { total, count, untilMs: clock.elapsed() + recountIntervalMs };
      }
      return lastCount.count;
    },
    // `findRunningActors` takes any message on this subject for a running actor, even in releases up to 0.8. Keyed
    // actors with the same name ignore the departure of a process that they do not know.
    onSent: () => broker.publish(heartbeatSubject(address), utf8('leaves singleton 0')),
  };
};
