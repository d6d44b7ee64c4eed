/** Plain nats.js, using `request()` and `publish()` with raw bytes and no decoding. */
import { connect, type NatsConnection } from 'nats';
import { type Driver, type DriverOptions, payload } from './driver.ts';

const bytes = new TextEncoder().encode(JSON.stringify(payload));
const timeoutMs = 5_000;

const open = ({ server, user, password }: DriverOptions): Promise<NatsConnection> =>
  connect({ servers: server, user, pass: password });

export const driver: Driver = {
  startServer: async (options, onMessage) => {
    const connection = await open(options);
    connection.subscribe('raw.ask', { callback: (_error, message) => void message.respond(message.data) });
    connection.subscribe('raw.tell', { callback: (_error, message) => onMessage(message.data) });
    await connection.flush();
  },
  startClient: async (options) => {
    const connection = await open(options);
    return {
      ask: () => connection.request('raw.ask', bytes, { timeout: timeoutMs }),
      tell: () => connection.publish('raw.tell', bytes),
    };
  },
};
