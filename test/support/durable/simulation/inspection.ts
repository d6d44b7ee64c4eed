/** Reads the state of the simulated bank. */

import type { ActorSystem } from '../../../../index.ts';
import { isRemnant } from '../../../../runtime/durable/record.ts';
import { decodeEntry } from '../../../../storage/commitLog/logEntry.ts';
import { toBucketEntry } from '../../../../storage/distributed/bucket.ts';
import { dueHeader } from '../../../../storage/distributed/layout.ts';
import { decodeSingleton } from '../../../../storage/distributed/singleton/singletonRecord.ts';
import { isQueuePosition } from '../../../../storage/dueTimes.ts';
import type { MemoryBrokerServer } from '../../broker/brokerServer.ts';
import { account, accountKeys, auditor, emptyAccount, keepMs } from './bank.ts';

interface StoredVersion {
  readonly data: Uint8Array | null;
  readonly dueMs: number;
}

/** Returns the stored records by actor. Commit logs are newer than records, so they are read last. */
const recordsOn = (server: MemoryBrokerServer): readonly (readonly [string, StoredVersion])[] => {
  const messages = [...server.streams.values()].flatMap((log) => log.replicated(0, 1));
  const records = new Map<string, StoredVersion>();
  for (const message of messages) {
    const [actor, , of, token] = message.subject.split('.').slice(-4);
    if (of === 'of') records.set(`${actor}/${token}`, { data: message.data, dueMs: Number(message.header(dueHeader)) });
  }
  for (const message of messages) {
    const [, actor] = /\.log-\d\.(\w+)\.\d+$/.exec(message.subject) ?? [];
    if (actor !== undefined)
      for (const [token, data, dueMs] of decodeEntry(message.data).changes)
        records.set(`${actor}/${token}`, { data, dueMs: dueMs ?? Number.NaN });
  }
  return [...records];
};

const holdsRemnant = ({ data }: StoredVersion): boolean => data !== null && isRemnant(data);

export const findRemnant = (server: MemoryBrokerServer): string | undefined =>
  recordsOn(server).find(([, record]) => holdsRemnant(record))?.[0];

export const auditorRecordOn = (server: MemoryBrokerServer) => {
  const record = server.log('KV_isochron-local-actors').last('$KV.isochron-local-actors.auditor.state');
  return decodeSingleton(record && toBucketEntry(record));
};

/** This looks at the server directly, because a call to an actor would activate it and hide a lost wake-up. */
export const findPendingWork = (server: MemoryBrokerServer): string | undefined => {
  // A finished job is due only when its result expires and a remnant when it is obsolete, which is much later.
  const isDue = (record: StoredVersion) =>
    record.dueMs === 0 || isQueuePosition(record.dueMs) || (record.dueMs < keepMs && !holdsRemnant(record));
  const [due] = recordsOn(server).find(([, record]) => isDue(record)) ?? [];
  if (due !== undefined) return `${due} has a timer, a task or an outbox event that is due`;
  const queued = server.streams.get('isochron-local-actor-auditor')?.state().lastSeq;
  return auditorRecordOn(server)?.handled === queued ? undefined : "the auditor's inbox is not empty";
};

export const readAccounts = async (system: ActorSystem) => {
  const read = async (key: string) => [key, (await system.peek(account, key))?.context ?? emptyAccount] as const;
  return new Map(await Promise.all(accountKeys.map(read)));
};

export const readFinalState = async (system: ActorSystem) => {
  const accounts = await readAccounts(system);
  const pages = await Promise.all(
    [account, auditor].map((actor) => system.deadLettersOf(actor).list({ limit: 1_000 })),
  );
  const letters = pages.flatMap((page) => page.letters);
  const quarantined = new Set(letters.map(({ key, event }) => `${key} ${event.id ?? 'timer'}`));
  return { accounts, letters, quarantined, audited: (await system.actor(auditor).snapshot()).context.journal };
};
