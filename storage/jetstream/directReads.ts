/**
 * Reads several subjects from one replica with a direct get (`multi_last`, NATS ADR-31), which also reports the
 * replica's last sequence number.
 */
import type { Msg, NatsConnection } from 'nats';
import { BrokerError, type ReplicaView, type StoredMessage } from '../broker.ts';
import { toStoredMessage } from './messages.ts';

const endOfBatchStatus = 204;

export const readDirect = async (
  connection: NatsConnection,
  apiSubject: string,
  subjects: readonly string[],
  maxWait: number,
): Promise<ReplicaView> => {
  const messages = new Map<string, StoredMessage>();
  const request = JSON.stringify({ multi_last: subjects });
  let previousSeq = 0;
  for await (const reply of await connection.requestMany(apiSubject, request, { maxWait })) {
    const { code = 0, description = '' } = reply.headers ?? {};
    if (description === 'No Results') return { messages, lastSeq: 0 };
    if (code !== 0 && code !== endOfBatchStatus)
      throw new BrokerError('unavailable', `a direct read failed: ${code} ${description}`);
    // Each reply carries its predecessor's sequence number. Fail on a gap, or a lost reply would look like an absent
    // record.
    if (Number(readNatsHeader(reply, 'Last-Sequence')) !== previousSeq) break;
    if (code === endOfBatchStatus) {
      if (Number(readNatsHeader(reply, 'Num-Pending')) > 0) break;
      return { messages, lastSeq: Number(readNatsHeader(reply, 'UpTo-Sequence')) };
    }
    previousSeq = Number(readNatsHeader(reply, 'Sequence'));
    const subject = readNatsHeader(reply, 'Subject');
    const storedMs = Date.parse(readNatsHeader(reply, 'Time-Stamp'));
    messages.set(subject, toStoredMessage({ seq: previousSeq, subject, data: reply.data }, reply.headers, storedMs));
  }
  throw new BrokerError('timeout', 'the reply to a direct read is missing or incomplete');
};

const readNatsHeader = ({ headers }: Msg, name: string): string => headers?.last(`Nats-${name}`) ?? '';
