/** The safety properties of the bank's final state. */

import { decodeEntry } from '../../../../storage/commitLog/logEntry.ts';
import { shardNames } from '../../../../storage/commitLog/names.ts';
import { dueHeader, shardOf } from '../../../../storage/distributed/layout.ts';
import { indexHeader } from '../../../../storage/distributed/recordTime.ts';
import type { MemoryBrokerServer } from '../../broker/brokerServer.ts';
import type { StreamLog } from '../../broker/streamLog.ts';
import { type Account, auditor, creditId } from './bank.ts';
import type { Sent } from './clients.ts';

export interface FinalState {
  readonly accounts: ReadonlyMap<string, Account>;
  readonly audited: readonly string[];
  readonly sent: ReadonlyMap<string, Sent>;
  /** The events that have a dead letter, as `<receiver> <id>`. */
  readonly quarantined: ReadonlySet<string>;
}

function* journalViolations(name: string, journal: readonly string[]): Generator<string> {
  const lastNumberBySender = new Map<string, number>();
  for (const [index, id] of journal.entries()) {
    const sender = id.slice(0, id.lastIndexOf(':'));
    const number = Number(id.split(':').at(-1));
    if (journal.indexOf(id) < index) yield `${name} applied ${id} twice`;
    else if (number < (lastNumberBySender.get(sender) ?? 0)) yield `${name} applied ${id} out of order`;
    lastNumberBySender.set(sender, number);
  }
}

/** The next commit usually repairs a record that a late checkpoint has replaced, before any client notices. */
export function* checkpointViolations(log: StreamLog): Generator<string> {
  const lastIndexes = new Map<string, number>();
  for (const message of log.history()) {
    const index = Number(message.header(indexHeader));
    if (index < (lastIndexes.get(message.subject) ?? 0)) yield `${message.subject} was replaced by an older version`;
    if (index > 0) lastIndexes.set(message.subject, index);
  }
}

export function* finalStateViolations({ accounts, audited, sent, quarantined }: FinalState): Generator<string> {
  const journals = new Map([...accounts].map(([key, { journal }]) => [key, journal])).set(auditor.name, audited);
  const isApplied = (to: string, id: string): boolean => journals.get(to)?.includes(id) === true;
  const isMissing = (to: string, id: string): boolean => !isApplied(to, id) && !quarantined.has(`${to} ${id}`);
  for (const [name, journal] of journals) yield* journalViolations(name, journal);
  let money = 0;
  for (const [id, { to, event, acknowledgedMs }] of sent) {
    if (acknowledgedMs !== undefined && !isApplied(to, id)) yield `${to} lost the acknowledged event ${id}`;
    if (event.type === 'bounce' && isApplied(to, id) && !quarantined.has(`${event.to} ${id}`))
      yield `the failed outbox event ${id} has no dead letter`;
    if (event.type === 'deposit' && isApplied(to, id)) money += event.amount;
  }
  const credits = new Set<string>();
  for (const [key, { journal, balance }] of accounts) {
    money -= balance;
    const transfers = journal.map((id) => sent.get(id)?.event).filter((event) => event?.type === 'transfer');
    for (const [index, { to, amount }] of transfers.entries()) {
      const id = creditId(key, index + 1);
      credits.add(id);
      for (const receiver of [to, auditor.name]) if (isMissing(receiver, id)) yield `${receiver} never received ${id}`;
      if (!isApplied(to, id) && !isMissing(to, id)) money -= amount;
    }
  }
  for (const id of audited) if (!credits.has(id) && !sent.has(id)) yield `the uncommitted transfer ${id} was audited`;
  if (money !== 0) yield `money is not conserved: the difference is ${money}`;
}

/**
 * Checks each commit log that declares its due index complete: every checkpointed due time must be in an index page, or
 * its record must still be in the log's tail.
 */
export function* dueIndexViolations(server: MemoryBrokerServer): Generator<string> {
  const messages = [...server.streams.values()].flatMap((log) => log.replicated(0, 1));
  for (const record of messages.filter((message) => message.header(indexHeader) && message.header(dueHeader))) {
    const [name = '', , , token = ''] = record.subject.split('.').slice(-4);
    const namesForShard = (shard: number) => shardNames({ cluster: 'local', name }, shard);
    const readLog = (shard: number) =>
      messages.filter(({ subject }) => subject === namesForShard(shard).log).map(({ data }) => decodeEntry(data));
    const shard = shardOf(token, { shardCount: readLog(0).at(-1)?.shardCount ?? server.shardCount });
    const entries = readLog(shard);
    const { dueIndex, savedIndex = 0 } = entries.at(-1) ?? {};
    const isLogged = entries.some(
      ({ index, changes }) => index > savedIndex && changes.some(([changed]) => changed === token),
    );
    const isIndexed = messages.some(
      ({ subject, data }) =>
        subject.startsWith(namesForShard(shard).duePagePrefix) && Buffer.from(data).includes(token),
    );
    if (dueIndex !== undefined && !isLogged && !isIndexed) yield `${record.subject} is missing from the due index`;
  }
}
