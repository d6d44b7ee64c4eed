/**
 * Simulates validators that replicate tables through a slow log. Takeovers, writes, snapshots and catch-ups overlap
 * freely, even on one validator. No entry number may be used twice, and all validators must end with every
 * acknowledged row.
 */
import { fromUtf8, utf8 } from '../../../protocol/bytes.ts';
import { BrokerChangeLog } from '../../../storage/replicatedTables/changeLog.ts';
import { ReplicatedTables } from '../../../storage/replicatedTables/tables.ts';
import { openTables } from '../../../storage/sqlite/tables.ts';
import type { Row, Tables } from '../../../storage/store.ts';
import type { Clock } from '../../../timing/clock.ts';
import { delay } from '../../../timing/waiting.ts';
import type { MemoryNetwork } from '../durable/brokerScenario.ts';
import { memoryNetwork } from '../durable/memoryBroker.ts';

const schema = ['CREATE TABLE meta (name TEXT PRIMARY KEY, value BLOB NOT NULL); CREATE TABLE item (name TEXT);'];
const operationCount = 20;

/** Opens tables whose snapshots are JSON, because virtual time does not wait for files. */
const openMemoryTables = (clock: Clock): Tables => {
  const tables = openTables(':memory:', { clock, schema });
  const load = ([name, rows]: [string, Row[]]): void => {
    tables.change(`DELETE FROM ${name}`);
    for (const row of rows) tables.change(`INSERT INTO ${name} VALUES (${row.map(() => '?')})`, ...row);
  };
  tables.copy = () => {
    const pieces = ['meta', 'item'].map((name) => utf8(JSON.stringify([name, tables.rows(`SELECT * FROM ${name}`)])));
    return (async function* () {
      yield* pieces;
    })();
  };
  tables.restore = async (copy) => {
    const pieces: Uint8Array[] = [];
    for await (const piece of copy()) pieces.push(piece);
    for (const piece of pieces) load(JSON.parse(fromUtf8(piece)));
  };
  return tables;
};

export const openLogReplica = async ({ clock: time, connect, random }: MemoryNetwork) => {
  const clock = time.clockOf();
  const log = await BrokerChangeLog.open({ broker: connect(clock), clock, name: 'delivery' });
  const localTables = openMemoryTables(clock);
  const tables = new ReplicatedTables({ localTables, log, version: 1, random, assertWriter: () => {} });
  return {
    log,
    tables,
    takeOver: () => tables.catchUp().then(() => tables.takeOver()),
    add: (name: string) => tables.write(() => tables.change('INSERT INTO item VALUES (?)', name)),
    names: () => tables.rows('SELECT name FROM item').map(([name]) => String(name)),
  };
};

type Replica = Awaited<ReturnType<typeof openLogReplica>>;

const play = async ({ clock, random, server }: MemoryNetwork, first: Replica, second: Replica) => {
  const acknowledged: string[] = [];
  const operations: Promise<unknown>[] = [];
  await first.takeOver();
  await second.tables.catchUp();
  Object.assign(server.faults, { latencyMs: 20, lostAckRate: 0.02 });
  for (let step = 0; step < operationCount; step++) {
    const { add, tables, takeOver } = server.happens(0.8) ? first : second;
    const write = () => add(`row-${step}`).then(() => acknowledged.push(`row-${step}`));
    const choices = [write, write, write, takeOver, takeOver, () => tables.catchUp(), () => tables.writeSnapshot()];
    const operation: () => Promise<unknown> = choices[Math.floor(choices.length * random.fraction())] ?? write;
    // An operation fails if it is fenced or times out, and then promises nothing.
    operations.push(operation().catch(() => undefined));
    if (server.happens(0.1)) server.stalledUntilMs = server.elapsed() + 3_000;
    await delay(clock, 300 * random.fraction() ** 3);
  }
  await Promise.all(operations);
  server.faults.lostAckRate = 0;
  for (const { tables } of [first, second]) await tables.catchUp();
  const positions = server
    .log('delivery')
    .history()
    .flatMap((message) => message.header('Isochron-Position') ?? []);
  const numbers = positions.map((position) => Number.parseInt(position, 10));
  const names = first.names();
  return [
    new Set(numbers).size < numbers.length && `the entries are numbered ${numbers}`,
    String(names) !== String(second.names()) && `the tables differ: ${names} and ${second.names()}`,
    new Set(names).size < names.length && `a row was added twice: ${names}`,
    ...acknowledged.map((name) => !names.includes(name) && `${name} is lost`),
  ].filter((violation) => violation !== false);
};

/** Returns the violated invariants. */
export const simulateDeliveryLog = async (seed: number): Promise<readonly string[]> => {
  const network = memoryNetwork(seed);
  const replicas = await network.settled(Promise.all([openLogReplica(network), openLogReplica(network)]));
  try {
    return await network.settled(play(network, ...replicas), 600_000);
  } finally {
    for (const { tables } of replicas) tables.close();
  }
};
