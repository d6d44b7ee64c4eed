/** Sends requests to `isochron replicate serve` through the nats-server that it runs. */
import { errors, type NatsConnection } from 'nats';
import { BusUnavailableError } from '../../bus/errors.ts';
import { addServers } from '../../bus/nats/natsPrivate.ts';
import { fromUtf8 } from '../../protocol/bytes.ts';
import {
  type HostReply,
  type HostRequest,
  hostSubject,
  joinSubject,
  parseHostReply,
  type ReplicaJoinRequest,
} from '../messages/hosting.ts';

const timeoutMs = 5_000;

const request = async (connection: NatsConnection, subject: string, payload: object): Promise<string> => {
  try {
    return fromUtf8((await connection.request(subject, JSON.stringify(payload), { timeout: timeoutMs })).data);
  } catch (cause) {
    if (!(cause instanceof errors.RequestError || cause instanceof errors.TimeoutError)) throw cause;
    throw new BusUnavailableError('the server is reachable, but isochron replicate serve is not responding yet', {
      cause,
    });
  }
};

/** @throws BusUnavailableError; IsochronError if the host replies with an error */
export const askHost = async <Q extends HostRequest>(
  connection: NatsConnection,
  hostRequest: Q,
  subject = hostSubject,
): Promise<HostReply<Q['ask']>> => {
  const reply = parseHostReply(hostRequest.ask as Q['ask'], await request(connection, subject, hostRequest));
  // Remember the host's current addresses for reconnecting.
  if ('addresses' in reply) addServers(connection, reply.addresses);
  return reply;
};

/**
 * Sends a join request.
 * @param invitationKey the public key with which this connection authenticated
 */
export const requestJoin = async (
  connection: NatsConnection,
  invitationKey: string,
  joinRequest: ReplicaJoinRequest,
): Promise<HostReply<'join'>> =>
  parseHostReply('join', await request(connection, joinSubject + invitationKey, joinRequest));
