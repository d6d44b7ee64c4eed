/** Tells a singleton's lease where to send heartbeats. */
import { utf8 } from '../../../protocol/bytes.ts';
import type { Broker } from '../../broker.ts';
import { type ActorAddress, blockedSubject, heartbeatSubject } from '../layout.ts';
import type { HeartbeatSettings } from '../ownership/leaseHeartbeats.ts';

/** The suffix gives a lease's heartbeats their own subject, apart from those of keyed actors with the same name. */
export const leaseAddress = ({ cluster, name }: ActorAddress): ActorAddress => ({ cluster, name: `${name}.lease` });

export const singletonHeartbeats = (broker: Broker, address: ActorAddress): HeartbeatSettings => ({
  subject: heartbeatSubject(leaseAddress(address)),
  blockedFilter: blockedSubject(leaseAddress(address), '*'),
  // `findRunningActors` takes any message on this subject for a running actor. Keyed actors with the same name ignore
  // the departure of a process that they do not know.
  onSent: () => broker.publish(heartbeatSubject(address), utf8('leaves singleton 0')),
});
