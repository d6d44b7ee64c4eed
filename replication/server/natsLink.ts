/** Replaces the fixed timeouts of a NATS connection with those of an `AdaptiveLink`. */
import type { NatsConnection } from 'nats';
import { takeOverLiveness } from '../../bus/nats/natsPrivate.ts';
import type { Clock } from '../../timing/clock.ts';
import type { AdaptiveLink } from './adaptiveLink.ts';

/** nats.js cannot cancel a request, so it holds an abandoned one for this long. */
const requestLifetimeMs = 1_800_000;

export const attachLink = (connection: NatsConnection, link: AdaptiveLink): void => {
  const { receivedBytes, sendPong } = takeOverLiveness(connection);
  let isConnected = true;
  const ping = async (): Promise<void> => (isConnected ? connection.flush() : undefined);
  const request = connection.request.bind(connection);
  // The JetStream and key-value clients make all their requests through this method.
  connection.request = (subject, payload, options) => {
    // Requests to peers keep their fixed timeout, after which the content comes from the server.
    if (options === undefined || options.noMux === true) return request(subject, payload, options);
    const reply = request(subject, payload, { ...options, timeout: requestLifetimeMs });
    return link.awaitReply(reply, options.timeout, ping);
  };
  const watchStatus = async (): Promise<void> => {
    for await (const status of connection.status()) {
      if (status.type === 'reconnect') isConnected = true;
      if (status.type === 'disconnect') {
        isConnected = false;
        link.disconnected();
      }
      if (status.type !== 'ping' || !isConnected || connection.isClosed()) continue;
      if (link.isDeadAtPing(receivedBytes())) void connection.reconnect();
      // The server's pings are queued behind a download too, so they are answered in advance.
      else if (status.pendingPings > 1) sendPong();
    }
  };
  void watchStatus();
};

/** Returns a clock whose timers also wait for the bulk data in flight, for timeouts that are counted in ticks. */
export const pausedWhileCongested = (clock: Clock, connection: NatsConnection, link: AdaptiveLink): Clock => ({
  now: () => clock.now(),
  elapsed: () => clock.elapsed(),
  soon: (run) => clock.soon(run),
  cancel: (timer) => clock.cancel(timer),
  after: (delayMs, run) =>
    clock.after(delayMs, () => {
      const runIfOpen = (): void => (connection.isClosed() ? undefined : run());
      if (link.isCongested) connection.flush().then(runIfOpen, runIfOpen);
      else run();
    }),
});
