/**
 * Takes a backup amid the faults. Restored onto an empty server, it must satisfy the same invariants as the bank
 * itself.
 */

import { withInlinePages } from '../../../../runtime/durable/activation/requests/inlinePages.ts';
import { restoreItems } from '../../../../runtime/durable/admin/restoreRecords.ts';
import type { StoredItem } from '../../../../storage/actorStorage.ts';
import { readSharedItems } from '../../../../storage/distributed/storedItems.ts';
import { memoryNetwork } from '../memoryBroker.ts';
import type { Clients, Sent } from './clients.ts';
import { findRevived } from './deletions.ts';
import { findPendingWork, readFinalState } from './inspection.ts';
import { finalStateViolations } from './invariants.ts';
import { BankProcess, type Environment } from './process.ts';

export interface Backup {
  readonly items: readonly StoredItem[];
  readonly beganMs: number;
  readonly forgotten: readonly string[];
}

const drainMs = 60_000;
const pollMs = 500;

/** Returns undefined if the backup has failed or warned, which faults may cause. */
export const takeBackup = async (environment: Environment, clients: Clients): Promise<Backup | undefined> => {
  const { clock, connect, server, trace } = environment;
  const backup = { items: [] as StoredItem[], beganMs: clock.elapsed(), forgotten: [...clients.forgotten] };
  const { deposedReplies } = server;
  const onMissed = (): never => {
    throw new Error('the processes did not pause');
  };
  trace('BACKUP');
  try {
    for await (const item of withInlinePages(readSharedItems(connect(), 'local', clock, { cut: { onMissed } })))
      backup.items.push(item);
  } catch (error) {
    trace('BACKUP failed', String(error));
    return undefined;
  }
  trace('BACKUP finished');
  return server.provesReads || server.deposedReplies === deposedReplies ? backup : undefined;
};

export const checkRestore = async (backup: Backup, original: Environment, clients: Clients): Promise<void> => {
  const network = memoryNetwork();
  const { clock, random, server, settled } = network;
  const violated = (message: string): void => original.violated(`after a restore, ${message}`);
  server.shardCount = 1;
  server.stepClock(original.server.now() - server.now());
  async function* items(): AsyncGenerator<StoredItem> {
    yield* backup.items;
  }
  await settled(
    restoreItems(items, {
      place: 'nats://memory',
      broker: network.connect(),
      replaces: false,
      clock: clock.clockOf(),
      random,
    }),
  );
  const process = new BankProcess('restored', { ...original, ...network, violated, onJobRun: (id) => id });
  const endMs = clock.elapsed() + drainMs;
  do await clock.advance(pollMs);
  while ((process.current.system === undefined || findPendingWork(server)) && clock.elapsed() < endMs);
  const { system } = process.current;
  const obstacle = findPendingWork(server);
  if (system === undefined || obstacle !== undefined) violated(obstacle ?? 'the process does not start');
  else {
    const asOfBackup = (sent: Sent): Sent =>
      (sent.acknowledgedMs ?? 0) < backup.beganMs ? sent : { to: sent.to, event: sent.event };
    const sent = new Map(Array.from(clients.sent, ([id, event]) => [id, asOfBackup(event)]));
    for (const message of finalStateViolations({ ...(await settled(readFinalState(system))), sent })) violated(message);
    for (const message of await settled(findRevived(system, backup.forgotten))) violated(message);
  }
  process.shutDown();
  await clock.advance(10);
};
