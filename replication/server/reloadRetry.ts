/**
 * The server of `isochron replicate serve` reloads its configuration whenever a member joins or leaves, and its
 * JetStream is unavailable during that time. Such a request was not executed, so it is safe to repeat.
 */
import { JetStreamApiCodes } from '@nats-io/jetstream';
import { type Msg, type NatsConnection, RequestError } from 'nats';
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';

const retryMs = 100;
/** A full disk also stops JetStream, and must be reported soon. */
const reloadMsMax = 3_000;
/** A longer reply carries data, and is not worth decoding. */
const errorReplyBytesMax = 256;
/** JetStream's API, its buckets and the change stream. For other subjects, "no responders" is a meaningful answer. */
const jetStreamSubjectPattern = /^\$(?:JS|KV|O)\.|^replication\.[^.]+\.[^.]+$/;

/** nats-server 2.9 replies with this error while it reloads, whereas later versions have no responders. */
const isDisabledReply = (reply: Msg): boolean =>
  reply.data.length < errorReplyBytesMax &&
  reply.string().includes(`"err_code":${JetStreamApiCodes.JetStreamNotEnabledForAccount}`);

/** Makes a connection repeat each of its JetStream requests while the server may be reloading. */
export const retryWhileReloading = (connection: Pick<NatsConnection, 'request'>, clock: Clock): void => {
  const request = connection.request.bind(connection);
  connection.request = async (subject, payload, options) => {
    const deadlineMs = clock.elapsed() + reloadMsMax;
    const mayRepeat = (): boolean => jetStreamSubjectPattern.test(subject) && clock.elapsed() < deadlineMs;
    for (;;) {
      try {
        const reply = await request(subject, payload, options);
        if (!(isDisabledReply(reply) && mayRepeat())) return reply;
      } catch (error) {
        if (!(error instanceof RequestError && error.isNoResponders() && mayRepeat())) throw error;
      }
      await delay(clock, retryMs);
    }
  };
};
