/**
 * Connects an in-memory hub to another process's hub, or to a NATS client such as the web UI.
 *
 * A *hub* is the in-memory substitute for a nats-server (../memory.ts).
 */
import type { Duplex } from 'node:stream';
import type { Transport, Unsubscribe } from '../bus.ts';
import type { MemoryHub } from '../memory.ts';
import { type Operation, readOperations, writeFrame } from './protocol.ts';

/** Publishes the stream's messages on the hub until the stream closes. Other operations go to `onControl`. */
const attachStream = (hub: MemoryHub, stream: Duplex, onControl?: (operation: Operation) => void): Transport => {
  const transport = hub.attach('link');
  // A stream error means that the peer has disconnected. It needs no report, because later requests fail with "no
  // responders".
  stream.on('error', () => stream.destroy());
  stream.on('end', () => stream.destroy());
  stream.on('close', () => void transport.close());
  readOperations(stream, hub.maxPayload, (operation) => {
    const { message } = operation;
    if (message === undefined) onControl?.(operation);
    else transport.publish(message.subject, message.data, message.headers, message.reply);
  });
  return transport;
};

/** Links two hubs, like a NATS leaf node connection. Each end calls this with the subjects that it forwards. */
export const linkHub = (hub: MemoryHub, stream: Duplex, forwardedSubjects: readonly string[]): void => {
  const transport = attachStream(hub, stream);
  for (const subject of forwardedSubjects)
    transport.subscribe(subject, undefined, (frame) => writeFrame(stream, frame));
};

/** Acts as a nats-server for one client that the caller has authenticated. Queue groups are not supported. */
export const serveNatsClient = (hub: MemoryHub, stream: Duplex): void => {
  const subscriptions = new Map<string, Unsubscribe>();
  const transport = attachStream(hub, stream, ({ name, args }) => {
    if (name === 'PING') stream.write('PONG\r\n');
    if (name === 'SUB') {
      const [subject = '', id = ''] = args;
      subscriptions.set(
        id,
        transport.subscribe(subject, undefined, (frame) => writeFrame(stream, frame, id)),
      );
    }
    if (name === 'UNSUB') {
      const [id = ''] = args;
      subscriptions.get(id)?.();
      subscriptions.delete(id);
    }
  });
  const info = { server_id: 'isochron', version: '2.9.0', proto: 1, headers: true, max_payload: hub.maxPayload };
  stream.write(`INFO ${JSON.stringify(info)}\r\n`);
};
