/**
 * Connects an in-memory hub to another process's hub.
 *
 * A *hub* is the in-memory substitute for a nats-server (../memory.ts).
 */
import type { Duplex } from 'node:stream';
import type { MemoryHub } from '../memory.ts';
import { readMessages, writeFrame } from './protocol.ts';

/**
 * Links two hubs until the stream closes, like a NATS leaf node connection. Each end calls this with the subjects that
 * it forwards.
 */
export const linkHub = (hub: MemoryHub, stream: Duplex, forwardedSubjects: readonly string[]): void => {
  const transport = hub.attach('link');
  // A stream error means that the peer has disconnected. It needs no report, because later requests fail with "no
  // responders".
  stream.on('error', () => stream.destroy());
  stream.on('end', () => stream.destroy());
  stream.on('close', () => void transport.close());
  readMessages(stream, hub.maxPayload, ({ data, headers, reply, subject }) =>
    transport.publish(subject, data, headers, reply),
  );
  for (const subject of forwardedSubjects)
    transport.subscribe(subject, undefined, (frame) => writeFrame(stream, frame));
};
