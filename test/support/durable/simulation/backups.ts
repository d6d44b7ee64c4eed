/**
 * Takes a backup amid the faults. Once restored, it must satisfy the same invariants as the bank itself. Half of the
 * restores replace a bank that has been used since, and are interrupted once.
 */

import { withInlinePages } from '../../../../runtime/durable/activation/requests/inlinePages.ts';
import { restoreItems } from '../../../../runtime/durable/admin/restoreRecords.ts';
import type { StoredItem } from '../../../../storage/actorStorage.ts';
import { readSharedItems } from '../../../../storage/distributed/storedItems.ts';
import { memoryNetwork } from '../memoryBroker.ts';
import { account, watchedKey } from './bank.ts';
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

const laterKey = 'later';

/** Restores the backup. With `interruptAfter`, the restore fails after it has written that many items. */
const restore = (backup: Backup, environment: Environment, replaces: boolean, interruptAfter?: number) => {
  const { clock, random, connect, settled } = environment;
  let passCount = 0;
  async function* items(): AsyncGenerator<StoredItem> {
    // The first pass only checks the backup.
    const isInterrupted = ++passCount > 1 && interruptAfter !== undefined;
    yield* backup.items.slice(0, isInterrupted ? interruptAfter : undefined);
    if (isInterrupted) throw new Error('interrupted');
  }
  const settings = { location: 'nats://memory', broker: connect(), clock: clock.clockOf(), random };
  return settled(restoreItems(items, { ...settings, replaces, deletesExtra: true }));
};

/** Uses the restored bank, and then returns it to the backup in two attempts. */
const changeAndReplace = async (backup: Backup, environment: Environment): Promise<void> => {
  const { clock, random, settled, violated } = environment;
  const process = new BankProcess('used', environment);
  await clock.runUntil(() => process.current.system !== undefined, drainMs, 'the start after a restore');
  const deposit = (key: string) =>
    process.current.system?.actor(account, key).send({ type: 'deposit', id: laterKey, amount: 1 });
  await settled(Promise.all([watchedKey, laterKey].map(deposit)));
  process.shutDown();
  await clock.advance(10);
  await restore(backup, environment, true, Math.floor(random.fraction() * backup.items.length)).catch(String);
  const blocked = new BankProcess('blocked', environment);
  await clock.advance(4 * pollMs);
  if (blocked.current.system !== undefined) violated('a process started although the restore was interrupted');
  blocked.shutDown();
  await clock.advance(10);
  await restore(backup, environment, true);
};

export const checkRestore = async (backup: Backup, original: Environment, clients: Clients): Promise<void> => {
  const network = memoryNetwork();
  const { clock, server, settled } = network;
  const violated = (message: string): void => original.violated(`after a restore, ${message}`);
  server.shardCount = 1;
  server.stepClock(original.server.now() - server.now());
  const environment = { ...original, ...network, violated, onJobRun: (id: string) => id };
  await restore(backup, environment, false);
  if (original.random.fraction() < 0.5) await changeAndReplace(backup, environment);
  const process = new BankProcess('restored', environment);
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
    for (const message of await settled(findRevived(system, [...backup.forgotten, laterKey]))) violated(message);
  }
  process.shutDown();
  await clock.advance(10);
};
