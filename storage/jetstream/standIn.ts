/**
 * Acts for a process whose event loop is blocked by a slow handler. The watchdog thread loads this module and opens its
 * own connection, so that peers do not take the process for dead and run the same event a second time.
 */
import { PubHeaders } from '@nats-io/jetstream';
import { utf8 } from '../../protocol/bytes.ts';
import type { BrokerWatchdogSettings, HungDispatch } from '../actorStorage.ts';
import { blockedSubject, heartbeatSubject, shardOf } from '../distributed/layout.ts';
import { deathNotice, watchdogHeartbeat } from '../distributed/ownership/heartbeats.ts';
import { impossibleSeq } from '../distributed/relay.ts';
import { connectJetStream, type JetStreamOptions } from './connection.ts';
import { toNatsHeaders } from './messages.ts';

export interface WatchdogConnection {
  sendHeartbeat(standIn: BrokerWatchdogSettings): void;
  /** Records the hung event and the encoded key (token) of its actor, so that the next owner quarantines it. */
  reportHang(standIn: BrokerWatchdogSettings, dispatch: HungDispatch): Promise<void>;
  /** Resolves when the connection has closed and will not reconnect. */
  closed(): Promise<unknown>;
  close(): Promise<void>;
}

const reportTimeoutMs = 2_000;

export const connectStandIn = async (credentials: object): Promise<WatchdogConnection> => {
  const connection = await connectJetStream(credentials as JetStreamOptions);
  return {
    sendHeartbeat: (standIn) => {
      const { processId, version, hungSubjects } = standIn;
      connection.publish(heartbeatSubject(standIn), watchdogHeartbeat(processId, version));
      // Peers behind a failed route receive only the leader's refusal of this append (`distributed/relay.ts`).
      const headers = toNatsHeaders({ [PubHeaders.ExpectedLastSubjectSequenceHdr]: String(impossibleSeq) });
      connection.publish(hungSubjects[0] ?? '', undefined, { headers, reply: blockedSubject(standIn, processId) });
    },
    reportHang: async (standIn, { token, eventId }) => {
      const { processId, version, hungSubjects } = standIn;
      const hangReport = utf8(`${processId} ${token} ${eventId}`);
      await connection.request(hungSubjects[shardOf(token, { shardCount: hungSubjects.length })] ?? '', hangReport, {
        timeout: reportTimeoutMs,
      });
      connection.publish(heartbeatSubject(standIn), deathNotice(processId, version));
      await connection.flush();
    },
    closed: () => connection.closed(),
    close: () => connection.close(),
  };
};
