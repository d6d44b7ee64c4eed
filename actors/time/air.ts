/**
 * The `air` actor (effects of `machines/air.ts`), which sends and receives the leader's signed time beacons as UDP
 * datagrams, for nodes that cannot reach NATS (the bus). `world.air` is the UDP transport.
 *
 * Received beacons pass the same checks as those from the bus. Datagrams are ignored while beacons are arriving over
 * the bus, because a reply to a nonce is stronger proof of the time than two datagrams.
 */
import { airMachine, estimateClockOffset, type ReceivedBeacon, type UdpContext } from '../../machines/air.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { hears, type Refusal } from '../../runtime/core/definition/define.ts';
import { createBurstLog } from '../../runtime/observability/log/logBurst.ts';
import { clockFact, lastSentBeaconFact, udpBeaconFact } from '../facts.ts';
import { verifyBusMessage, verifyDatagram } from '../signedMessages.ts';
import { defineNodeActor, type NodeActorWorld } from '../world.ts';
import { checkBeacon } from './epoch.ts';

/** The topic under which rejected datagrams appear in the log and metrics. */
const topic = 'air.beacon';
/** Repeated rejections with the same reason are logged only once. Logging resumes after this long without one. */
const rejectionLogSuppressionMs = 10_000;

/** Monotonic time of the last beacon from the bus, or of the start of this incarnation if there was none. */
const lastBusBeaconMs = new WeakMap<NodeActorWorld, number>();

/**
 * Checks whether the bus is delivering beacons. A validator only needs to be connected, because it receives no beacons
 * while it is the leader.
 */
const isBusHealthy = (world: NodeActorWorld): boolean => {
  if (world.bus.status().type !== 'connected') return false;
  const msSinceBusBeacon = world.clock.elapsed() - (lastBusBeaconMs.get(world) ?? 0);
  return world.identity.role !== 'device' || msSinceBusBeacon <= world.config.parameters.beaconTimeoutMs;
};

/** Validates a datagram. Returns undefined if it is an echo of this node's own beacon. */
const parseDatagram = (
  world: NodeActorWorld,
  datagram: Uint8Array,
  atMs: number,
): ReceivedBeacon | Refusal | undefined => {
  const verification = verifyDatagram(world, datagram);
  if ('refused' in verification) return verification;
  const { message, member } = verification;
  if (equalBytes(message.clusterHead, world.identity.mac)) return undefined;
  const { epoch = 0, term = 0 } = world.facts.get(clockFact) ?? {};
  const refusal = checkBeacon(world, { message, member }, { record: { epoch, term, seq: 0 } });
  return refusal ?? { leader: member.name, beacon: message, atMs };
};

/** Builds the fact for other actors, or returns undefined before the first beacon. */
const buildUdpBeaconFact = (context: UdpContext, isVerified: boolean) => {
  if (context.lastReceived === null) return undefined;
  const { baseMs, spreadMs } = estimateClockOffset(context);
  const { leader, beacon, atMs } = context.lastReceived;
  return { leader, beacon, atMs, isVerified, baseMs, spreadMs };
};

export const air = defineNodeActor({
  name: 'air',
  machine: airMachine,
  input: ({ config: { parameters } }) => parameters,
  effects: (world) => ({
    sendDatagram: ({ beacon }) => {
      world.air?.broadcast(beacon.bytes);
      world.metrics.count('air_beacons_total', { way: 'said' });
    },
    receiveDatagrams: (_input, signal, send) => {
      lastBusBeaconMs.set(world, world.clock.elapsed());
      const rejectionLog = createBurstLog(world.log, world.clock, rejectionLogSuppressionMs);
      const onDatagram = (datagram: Uint8Array, atMs: number) => {
        const receivedBeacon = parseDatagram(world, datagram, atMs);
        if (receivedBeacon === undefined) return;
        if ('refused' in receivedBeacon) {
          const reason = receivedBeacon.refused;
          world.metrics.count('messages_refused_total', { topic, reason });
          rejectionLog.warn('message_refused', { topic, reason });
        } else {
          world.metrics.count('air_beacons_total', { way: 'caught' });
          send({ type: 'beacon.received', received: receivedBeacon });
        }
      };
      const unsubscribe = world.air?.hear((datagram) => {
        const atMs = world.clock.elapsed();
        // `soon` attributes any error in `onDatagram` to this actor. A socket callback belongs to no actor.
        if (!isBusHealthy(world)) world.clock.soon(() => onDatagram(datagram, atMs));
      });
      const cleanUp = () => {
        unsubscribe?.();
        rejectionLog.end();
      };
      signal.addEventListener('abort', cleanUp, { once: true });
    },
  }),
  receives: (world) => ({
    // Only the arrival time is recorded. The `epoch` actor validates the same beacons and counts their rejections.
    'beacon.beacon': (message) => {
      if (!('refused' in verifyBusMessage(world, message))) lastBusBeaconMs.set(world, world.clock.elapsed());
      return undefined;
    },
  }),
  hears: () => [hears(lastSentBeaconFact, (beacon) => ({ type: 'beacon.sent', beacon }))],
  states: (state) => [
    state(udpBeaconFact, (snapshot) => buildUdpBeaconFact(snapshot.context, snapshot.hasTag('verified'))),
  ],
});
