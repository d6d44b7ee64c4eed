/** Joins a sync group on a server run by `isochron replicate serve`, where every replica gets its own credentials. */
import { hostname } from 'node:os';
import { BusDeniedError, BusUnavailableError } from '../../bus/errors.ts';
import { createConnector } from '../../bus/nats/credentials.ts';
import { retryAcrossReloads } from '../../bus/nats/reloads.ts';
import { toClusterName } from '../../cluster/files/makeCluster.ts';
import { fromHex } from '../../protocol/bytes.ts';
import { nkeyOf } from '../../protocol/identity/identity.ts';
import type { Clock } from '../../timing/clock.ts';
import { pollUntil } from '../../timing/waiting.ts';
import { ReplicationError } from '../messages/errors.ts';
import { type HostReply, invitationCredentials, invitationExpiredText } from '../messages/hosting.ts';
import type { Coordinator } from '../server/coordinator.ts';
import { requestJoin } from '../server/hostLink.ts';
import { pinnedTls } from './credentials.ts';
import type { ReplicaConfig } from './regionFile.ts';

const retryMs = 100;
/** Timeout for the server to accept new credentials. It normally takes 250 ms, but longer on a slow machine. */
const admissionTimeoutMs = 15_000;

interface JoinParameters {
  /** The replica's name, key, servers and pinned CA. */
  readonly replicaConfig: ReplicaConfig;
  /** Whether the user chose the name. */
  readonly isNameExplicit: boolean;
  readonly secret: Uint8Array;
  /** The sealed key that an encrypted sync group gets if this replica is its first member. */
  readonly firstKey: string | undefined;
}

/** Returns the default replica name, which is derived from the host name. */
export const defaultReplicaName = (): string => toClusterName(hostname().split('.')[0] ?? '');

/**
 * Redeems an invitation.
 * @throws ReplicationError `INVITATION_OVER`, `REGION_TAKEN`; BusUnavailableError
 */
export const joinHost = async (
  { replicaConfig, firstKey, isNameExplicit, secret }: JoinParameters,
  clock: Clock,
): Promise<HostReply<'join'>> => {
  const { authority: caKeyHex = '', key, nats = '', region } = replicaConfig;
  const credentials = invitationCredentials(secret);
  const connect = createConnector(
    { servers: nats, seed: credentials.seed, tls: pinnedTls(fromHex(caKeyHex)), node: region, echo: false },
    () => retryMs,
  );
  const request = { region, firstKey, isChosen: isNameExplicit, key: nkeyOf(fromHex(key)).publicKey };
  const join = async (): Promise<HostReply<'join'>> => {
    const connection = await connect();
    return requestJoin(connection, credentials.publicKey, request).finally(() => connection.close());
  };
  // Bound the retries by a deadline, because behind a firewall every attempt times out.
  const deadlineMs = clock.elapsed() + admissionTimeoutMs;
  const mayBeReloading = (error: unknown): boolean =>
    error instanceof BusDeniedError || (error instanceof BusUnavailableError && clock.elapsed() < deadlineMs);
  return retryAcrossReloads(join, mayBeReloading).catch((error: unknown) => {
    throw error instanceof BusDeniedError ? new ReplicationError('INVITATION_OVER', invitationExpiredText) : error;
  });
};

/** Waits until the server has reloaded, so that it accepts the new credentials and JetStream responds again. */
export const waitUntilAdmitted = async (coordinator: Coordinator, clock: Clock): Promise<void> => {
  const isAdmitted = async (): Promise<boolean> => {
    try {
      await coordinator.askHost?.({ ask: 'state' });
      return true;
    } catch (error) {
      const isReloading =
        error instanceof BusUnavailableError || (error instanceof ReplicationError && error.code === 'LOGIN_OVER');
      // Any other error means that the server has accepted the connection.
      return !isReloading;
    }
  };
  await pollUntil(clock, isAdmitted, { intervalMs: retryMs, timeoutMs: admissionTimeoutMs });
};
