/**
 * Sends a signal by way of a stream's leader. NATS does not forward core messages from one route to another, so two
 * processes may both reach the store without reaching each other. The leader publishes its reply to an append on any
 * subject that the sender names. An append whose condition cannot hold therefore stores nothing, but is noticed by every
 * subscriber that can use the stream.
 */
import type { Stream } from '../broker.ts';

/**
 * A stream's first message is never on a relay subject. A leader refuses such a low number at once, whereas nats-server
 * 2.10 would replicate an append that expects a number beyond the stream's end.
 */
export const impossibleSeq = 1;

export interface Relay {
  readonly stream: Stream;
  /** A subject of that stream on which nothing is stored. */
  readonly relaySubject: string;
}

/** Delivers a message at most once. Only its subject is meaningful. @throws BrokerError if the connection is closed */
export const relaySignal = ({ stream, relaySubject }: Relay, signalSubject: string): void =>
  stream.appendAndNotify(
    { subject: relaySubject, data: new Uint8Array() },
    { lastSubjectSeq: impossibleSeq },
    signalSubject,
  );
