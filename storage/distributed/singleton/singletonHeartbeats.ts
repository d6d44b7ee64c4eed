/** Tells a singleton's lease where to send heartbeats, and how many processes must acknowledge them. */
import { utf8 } from '../../../protocol/bytes.ts';
import type { Clock } from '../../../timing/clock.ts';
import type { Broker } from '../../broker.ts';
import { Bucket } from '../bucket.ts';
import { type ActorAddress, actorsBucket, blockedSubject, heartbeatSubject } from '../layout.ts';
import { getBucketMonitor } from '../ownership/bucketMonitor.ts';
import type { HeartbeatSettings } from '../ownership/leaseHeartbeats.ts';
import { stateKey } from './singletonRecord.ts';

/** The suffix gives a lease's heartbeats their own subject, apart from those of keyed actors with the same name. */
export const leaseAddress = ({ cluster, name }: ActorAddress): ActorAddress => ({ cluster, name: `${name}.lease` });

export const singletonHeartbeats = (broker: Broker, address: ActorAddress, clock: Clock): HeartbeatSettings => {
  const bucket = actorsBucket(address.cluster);
  const monitor = getBucketMonitor(broker, bucket, clock);
  const recordSubject = new Bucket(broker, bucket).subjectOf(stateKey(address));
  return {
    subject: heartbeatSubject(leaseAddress(address)),
    blockedFilter: blockedSubject(leaseAddress(address), '*'),
    // In every release, each of a singleton's processes watches its record with one consumer.
    countCandidates: (state) => monitor.countConsumers(recordSubject, state),
    // `findRunningActors` takes any message on this subject for a running actor, even in releases up to 0.8. Keyed
    // actors with the same name ignore the departure of a process that they do not know.
    onSent: () => broker.publish(heartbeatSubject(address), utf8('leaves singleton 0')),
  };
};
