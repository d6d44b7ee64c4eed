/**
 * A minimal implementation on nats.js with a reply inbox and a JSON envelope. It gives an upper bound for JSON
 * throughput.
 */
import { connect, type NatsConnection } from 'nats';
import { type Driver, type DriverOptions, payload } from './driver.ts';

interface Envelope {
  readonly from: string;
  readonly payload: unknown;
}

const open = ({ server, user, password }: DriverOptions): Promise<NatsConnection> =>
  connect({ servers: server, user, pass: password, noAsyncTraces: true });

export const driver: Driver = {
  startServer: async (options, onMessage) => {
    const connection = await open(options);
    connection.subscribe('hand.ask', {
      callback: (_error, message) => {
        const request = JSON.parse(message.string()) as Envelope;
        connection.publish(message.reply ?? '', JSON.stringify({ from: 'server', payload: request.payload }));
      },
    });
    connection.subscribe('hand.tell', {
      callback: (_error, message) => onMessage((JSON.parse(message.string()) as Envelope).payload),
    });
    await connection.flush();
  },
  startClient: async (options) => {
    const connection = await open(options);
    const inbox = `_INBOX.hand.${process.pid}.`;
    const pendingRequests = new Map<number, (reply: unknown) => void>();
    let nextRequestId = 0;
    connection.subscribe(`${inbox}*`, {
      callback: (_error, message) => {
        const requestId = Number(message.subject.slice(inbox.length));
        const reply = JSON.parse(message.string()) as Envelope;
        pendingRequests.get(requestId)?.(reply.payload);
        pendingRequests.delete(requestId);
      },
    });
    await connection.flush();
    return {
      ask: () =>
        new Promise((resolve) => {
          const requestId = nextRequestId++;
          pendingRequests.set(requestId, resolve);
          connection.publish('hand.ask', JSON.stringify({ from: 'client', payload }), { reply: inbox + requestId });
        }),
      tell: () => connection.publish('hand.tell', JSON.stringify({ from: 'client', payload })),
    };
  },
};
