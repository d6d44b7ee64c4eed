/** Tests replicated tables: the next writer has every acknowledged write, whatever happened to the previous writer. */
import { join } from 'node:path';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { createClock } from '../../../index.ts';
import { DeliveryError } from '../../../protocol/delivery/limits.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { migrateBypassFlag } from '../../../storage/replicatedTables/legacyDirectWrites.ts';
import { findReplicaAhead } from '../../../storage/replicatedTables/logPosition.ts';
import {
  type ChangeLog,
  type LogEntry,
  ReplicatedTables,
  type ReplicatedTablesOptions,
} from '../../../storage/replicatedTables/tables.ts';
import { openTables } from '../../../storage/sqlite/tables.ts';
import type { SqlValue, Tables } from '../../../storage/store.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { until } from '../../support/until.ts';

const schema = [
  `CREATE TABLE meta (name TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;
  CREATE TABLE item (number INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE);`,
];

interface Message extends LogEntry {
  readonly copy?: readonly Uint8Array[];
  readonly number: number;
}

/** An in-memory change log that can lose its newest messages. Set `fail` to make the next append fail. */
class MemoryLog {
  messages: Message[] = [];
  fail: 'refused' | 'answer lost' | undefined;

  get copies(): readonly Message[] {
    return this.messages.filter(({ copy }) => copy !== undefined);
  }

  /** Drops the newest messages, as if the NATS servers had lost power before syncing them. */
  lose(count: number): void {
    if (count > 0) this.messages.splice(-count);
  }

  /** Returns one node's connection to the log. */
  open(): ChangeLog {
    let last: number | undefined;
    const store = (message: Partial<Message>): number => {
      const [before, fail] = [last, this.fail];
      [last, this.fail] = [undefined, undefined];
      if (fail === 'refused' || before !== this.#last) throw new Error('another entry came first');
      const number = this.#last + 3;
      this.messages.push({ at: number, bytes: new Uint8Array(), ...message, number });
      if (fail === 'answer lost') throw new Error('no answer');
      last = number;
      return number;
    };
    return {
      readState: async () => {
        last = this.#last;
        const copy = this.copies.at(-1);
        const newest = this.#entries(copy?.at ?? 0).at(-1) ?? copy;
        return { ...(copy && { copy: { ...copy, pieces: () => piecesOf(copy) } }), ...(newest && { newest }) };
      },
      append: async (bytes, position) => store({ bytes, position }),
      read: (after) => this.#read(after),
      writeSnapshot: async ({ at, position, pieces }) => {
        const copy: Uint8Array[] = [];
        for await (const piece of pieces()) copy.push(piece);
        const number = store({ position, copy, at });
        const isKept = (one: Message): boolean => (one.copy ? one.number === number : one.at >= Math.floor(at));
        this.messages = this.messages.filter(isKept);
      },
    };
  }

  #entries(after: number): readonly Message[] {
    return this.messages.filter(({ at, copy }) => at > after && copy === undefined);
  }

  async *#read(after: number): AsyncIterable<LogEntry> {
    yield* this.#entries(after);
  }

  get #last(): number {
    return this.messages.at(-1)?.number ?? 0;
  }
}

async function* piecesOf({ copy = [] }: Message): AsyncIterable<Uint8Array> {
  yield* copy;
}

const onDisk = (): Tables => openTables(join(temporaryDirectory(), 'tables.sqlite'), { clock: createClock(), schema });

const random = createRandom();

const nodeOf = (log: MemoryLog, own = onDisk(), version = 1, options: Partial<ReplicatedTablesOptions> = {}) =>
  new ReplicatedTables({
    localTables: own,
    log: log.open(),
    version,
    random,
    assertWriter: () => undefined,
    ...options,
  });

const begin = async (log: MemoryLog, own = onDisk()): Promise<ReplicatedTables> => {
  const first = nodeOf(log, own);
  expect(await first.catchUp()).toBe(false);
  await first.writeSnapshot();
  await first.takeOver();
  return first;
};

const add = (tables: ReplicatedTables, name: string): Promise<number> =>
  tables.write(() => {
    tables.change('INSERT INTO item (name) VALUES (?)', name);
    return Number(tables.rows('SELECT number FROM item WHERE name = ?', name)[0]?.[0]);
  });
const namesIn = (tables: Tables) =>
  tables.rows('SELECT number, name FROM item ORDER BY number').map((row) => row.join());

test('a new writer has every acknowledged write, and the previous writer is fenced', async () => {
  const log = new MemoryLog();
  const first = await begin(log);
  expect(await Promise.all(['a', 'b', 'c'].map((name) => add(first, name)))).toEqual([1, 2, 3]);
  const next = nodeOf(log);
  await next.catchUp();
  expect(namesIn(next)).toEqual(['1,a', '2,b', '3,c']);
  await next.takeOver();
  await expect(add(first, 'd')).rejects.toThrow('another entry came first');
  expect(await add(next, 'e')).toBe(4);
  await first.catchUp();
  expect(namesIn(first)).toEqual(namesIn(next));
});

test('data that a node stored before it joined is replicated to the others', async () => {
  const own = onDisk();
  await own.write(() => own.change("INSERT INTO item (name) VALUES ('old')"));
  const log = new MemoryLog();
  await add(await begin(log, own), 'new');
  const next = nodeOf(log);
  await next.catchUp();
  expect(namesIn(next)).toEqual(['1,old', '2,new']);
});

test('a failed transaction changes nothing, and the rest of its batch is committed', async () => {
  const first = await begin(new MemoryLog());
  const works = await Promise.allSettled([
    add(first, 'a'),
    first.write(() => {
      first.change("INSERT INTO item (name) VALUES ('half')");
      throw new Error('no');
    }),
    add(first, 'a'),
    add(first, 'b'),
  ]);
  expect(works.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'rejected', 'fulfilled']);
  expect(namesIn(first)).toEqual(['1,a', '2,b']);
});

test('transactions that pass the checks separately but not together are rejected', async () => {
  const log = new MemoryLog();
  const own = onDisk();
  await begin(log, own);
  const commands = {
    commands: { add: ['t', 'INSERT INTO item (name) VALUES (?)'], drop: ['t', 'DELETE FROM item WHERE name = ?'] },
    checks: {
      add:
        (tables: Tables, [name = '']: readonly SqlValue[]) =>
        () => {
          if (tables.row('SELECT 1 FROM item WHERE name = ?', name) === undefined)
            throw new DeliveryError('APPROVAL_NEEDED', `${name} is gone`);
        },
    },
  } as const;
  const tables = nodeOf(log, own, 1, { commands });
  await tables.catchUp();
  const drop = () => tables.write(() => tables.change('DELETE FROM item WHERE name = ?', 'b'));
  const [first, ...both] = await Promise.allSettled([add(tables, 'a'), add(tables, 'b'), drop()]);
  expect(first.status).toBe('fulfilled');
  expect(both).toMatchObject([{ reason: { message: 'b is gone' } }, { reason: { message: 'b is gone' } }]);
  expect(await add(tables, 'c')).toBe(2);
});

test('a write that the log rejected is discarded, and one that it accepted is kept even if the reply was lost', async () => {
  const log = new MemoryLog();
  const first = await begin(log);
  log.fail = 'refused';
  await expect(add(first, 'refused')).rejects.toThrow();
  log.fail = 'answer lost';
  await expect(add(first, 'taken')).rejects.toThrow();
  await add(first, 'next');
  expect(namesIn(first)).toEqual(['1,taken', '2,next']);
});

test('a snapshot replaces the earlier entries, and a lagging node starts from it', async () => {
  const log = new MemoryLog();
  const first = await begin(log);
  const behind = nodeOf(log);
  await behind.catchUp();
  await add(first, 'a');
  await first.writeSnapshot();
  await add(first, 'b');
  expect(log.messages).toHaveLength(3);
  await behind.catchUp();
  expect(namesIn(behind)).toEqual(['1,a', '2,b']);
});

test('the integrity check does not block the event loop while it reads the file', async () => {
  const order: string[] = [];
  createClock().after(0, () => order.push('other work'));
  await onDisk().findDamage();
  expect([...order, 'checked']).toEqual(['other work', 'checked']);
});

test('a failed snapshot transfer reports the original error, not a disk failure', async () => {
  const away = new DeliveryError('DELIVERY_AWAY', 'the servers are away');
  const broken = onDisk().restore(async function* () {
    yield new Uint8Array(1);
    throw away;
  });
  await expect(broken).rejects.toBe(away);
});

test('a restored backup is replicated to every node, and later writes build on it', async () => {
  const log = new MemoryLog();
  const first = await begin(log);
  await add(first, 'old');
  const backup: Uint8Array[] = [];
  for await (const piece of first.copy()) backup.push(piece);
  await add(first, 'lost');
  const other = nodeOf(log);
  await other.catchUp();
  const damaged = first.restore(async function* () {
    yield backup[0]?.subarray(0, 5_000) ?? new Uint8Array();
  });
  await expect(damaged).rejects.toMatchObject({ code: 'STORE_UNREADABLE' });
  const [firstCopy] = log.copies;
  const restored = first.restore(async function* () {
    yield* backup;
  });
  await until('the log', () => (log.copies[0] !== undefined && log.copies[0] !== firstCopy ? true : undefined));
  const meanwhile = add(first, 'new');
  await restored;
  await meanwhile;
  await other.catchUp();
  expect([namesIn(first), namesIn(other)]).toEqual([
    ['1,old', '2,new'],
    ['1,old', '2,new'],
  ]);
});

test('a restore is acknowledged only after the other nodes have it', async () => {
  const log = new MemoryLog();
  const other = nodeOf(log);
  const first = nodeOf(log, onDisk(), 1, { onStored: async () => void (await other.catchUp()) });
  await first.catchUp();
  await add(first, 'old');
  const backup: Uint8Array[] = [];
  for await (const piece of first.copy()) backup.push(piece);
  await add(first, 'since');
  expect(namesIn(other)).toEqual(['1,old', '2,since']);
  await first.restore(async function* () {
    yield* backup;
  });
  expect(namesIn(other)).toEqual(['1,old']);
});

test('a node does not apply entries written by a newer version', async () => {
  const log = new MemoryLog();
  await begin(log);
  const newer = nodeOf(log, onDisk(), 2);
  await newer.catchUp();
  await newer.takeOver();
  await expect(nodeOf(log).catchUp()).rejects.toMatchObject({ code: 'STORE_UNREADABLE' });
});

test('the next writer recovers entries that the log lost from a node that still has them', async () => {
  const log = new MemoryLog();
  const completed: number[] = [];
  const first = await begin(log);
  await add(first, 'old');
  const [behind, other] = [
    nodeOf(log),
    nodeOf(log, onDisk(), 1, { onEntriesRecovered: (count) => completed.push(count) }),
  ];
  await behind.catchUp();
  await add(first, 'answered');
  await other.catchUp();
  log.lose(1);
  await behind.catchUp();
  expect(findReplicaAhead(behind.position, new Map([['other', other.position]]))).toBe('other');
  await other.catchUp();
  await other.writeSnapshot();
  await behind.catchUp();
  await behind.takeOver();
  await add(behind, 'next');
  await first.catchUp();
  expect([completed, namesIn(first), namesIn(behind)]).toEqual([
    [1],
    ['1,old', '2,answered', '3,next'],
    ['1,old', '2,answered', '3,next'],
  ]);
});

/** Stores the row and the triggers with which releases 0.8 to 0.10 noticed writes that bypassed the log. */
const watchForBypass = (tables: Tables): Promise<void> =>
  tables.write(() => {
    tables.change("INSERT INTO meta VALUES ('log_bypassed', 0)");
    const setFlagAfter = (trigger: string, condition: string, value: number) =>
      tables.change(`CREATE TRIGGER "bypass_${trigger}" AFTER ${condition}
        BEGIN UPDATE meta SET value = ${value} WHERE name = 'log_bypassed' AND value <> ${value}; END`);
    setFlagAfter('cleared', "UPDATE ON meta WHEN new.name = 'log_at'", 0);
    for (const operation of ['INSERT', 'UPDATE', 'DELETE'])
      setFlagAfter(`item_${operation}`, `${operation} ON item`, 1);
  });

test.each(["INSERT INTO item (name) VALUES ('direct')", "UPDATE item SET name = 'direct'", 'DELETE FROM item'])(
  'a write that bypassed the log during a rollback is replicated afterwards: %s',
  async (sql) => {
    const log = new MemoryLog();
    const own = onDisk();
    const writer = await begin(log);
    const replica = nodeOf(log, own);
    await replica.catchUp();
    await watchForBypass(own);
    await add(writer, 'old');
    await replica.catchUp();
    await migrateBypassFlag(own, replica);
    expect(replica.position).toEqual(writer.position);
    await watchForBypass(own);
    await own.write(() => own.change(sql));
    const expectedNames = namesIn(own);
    await migrateBypassFlag(own, replica);
    expect(own.rows("SELECT name FROM sqlite_schema WHERE type = 'trigger'")).toEqual([]);
    await replica.catchUp();
    expect(findReplicaAhead(writer.position, new Map([['replica', replica.position]]))).toBe('replica');
    await replica.writeSnapshot();
    await writer.catchUp();
    expect([namesIn(writer), namesIn(replica)]).toEqual([expectedNames, expectedNames]);
  },
);

test('a running writer continues without data loss when the log loses its newest entries', async () => {
  const log = new MemoryLog();
  const first = await begin(log);
  for (const name of ['a', 'b', 'c']) await add(first, name);
  log.lose(2);
  await expect(add(first, 'refused')).rejects.toThrow('another entry came first');
  await add(first, 'd');
  const next = nodeOf(log);
  await next.catchUp();
  expect(namesIn(next)).toEqual(['1,a', '2,b', '3,c', '4,d']);
});

test('the first writer aligns all nodes when the log and tables predate log positions', async () => {
  const log = new MemoryLog();
  const files = [onDisk(), onDisk()] as const;
  const [first, other] = [await begin(log, files[0]), nodeOf(log, files[1])];
  await add(first, 'both');
  await other.catchUp();
  // Simulate an unnoticed power failure: the nodes have the same log position but different rows.
  await files[1].write(() => files[1].change("INSERT INTO item (name) VALUES ('only here')"));
  for (const file of files) await file.write(() => file.change("DELETE FROM meta WHERE name = 'log_position'"));
  log.messages = log.messages.map(({ position: _, ...message }) => message);

  const replaced: unknown[] = [];
  const [newest, follower] = [
    nodeOf(log, files[0]),
    nodeOf(log, files[1], 1, { onLost: async (count) => void replaced.push(count) }),
  ];
  await newest.catchUp();
  await newest.takeOver();
  await add(newest, 'next');
  await follower.catchUp();
  expect([replaced, namesIn(follower)]).toEqual([[undefined], ['1,both', '2,next']]);
});

test('writes that only one node had are reported before its tables are replaced', async () => {
  const log = new MemoryLog();
  const first = await begin(log);
  await add(first, 'old');
  const next = nodeOf(log);
  await next.catchUp();
  const lost: unknown[] = [];
  const alone = nodeOf(log, onDisk(), 1, { onLost: async (count) => void lost.push([count, namesIn(alone)]) });
  await alone.catchUp();
  await alone.takeOver();
  await add(alone, 'only here');
  log.lose(2);
  await next.takeOver();
  await add(next, 'new');
  await alone.catchUp();
  expect(lost.at(-1)).toEqual([2, ['1,old', '2,only here']]);
  expect(namesIn(alone)).toEqual(['1,old', '2,new']);
});

test('every node ends up with all writes that a majority had, under random log losses and writer changes', async () => {
  const step = fc.oneof(
    { weight: 5, arbitrary: fc.record({ kind: fc.constant('write'), by: fc.nat(2), to: fc.nat(1) }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant('lose'), by: fc.nat(6), to: fc.nat(1) }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant('copy'), by: fc.nat(2), to: fc.nat(1) }) },
  );
  const play = async (steps: readonly { kind: string; by: number; to: number }[]): Promise<void> => {
    const log = new MemoryLog();
    const nodes = [nodeOf(log), nodeOf(log), nodeOf(log)];
    const answered: string[] = [];
    let writer: ReplicatedTables | undefined;
    const takeOver = async (node: ReplicatedTables, asked: ReplicatedTables): Promise<void> => {
      await node.catchUp().catch(() => false);
      await asked.catchUp().catch(() => false);
      if (findReplicaAhead(node.position, new Map([['asked', asked.position]]))) {
        await asked.writeSnapshot();
      }
      await node.catchUp();
      await node.takeOver();
      writer = node;
    };
    for (const [at, { kind, by, to }] of steps.entries()) {
      const node = nodes[by % 3] as ReplicatedTables;
      const other = nodes[(by + 1 + to) % 3] as ReplicatedTables;
      if (kind === 'lose') log.lose(by);
      else if (kind === 'copy') await writer?.writeSnapshot().catch(() => undefined);
      else {
        if (writer !== node) await takeOver(node, other);
        const isStored = await add(node, `${at}`).catch(() => undefined);
        if (isStored === undefined) continue;
        // A write counts as acknowledged only once a second node has it and all earlier writes.
        await other.catchUp(node.position);
        answered.push(`${at}`);
      }
    }
    await takeOver(nodes[0] as ReplicatedTables, nodes[1] as ReplicatedTables);
    await nodes[2]?.catchUp();
    await nodes[1]?.catchUp();
    const [one, ...more] = nodes.map((node) => namesIn(node));
    expect(more).toEqual([one, one]);
    expect(one?.map((row) => row.split(',')[1])).toEqual(answered);
  };
  await fc.assert(fc.asyncProperty(fc.array(step, { maxLength: 12 }), play), { numRuns: 10, seed: 27 });
}, 60_000);

test('a restarted log contains no old entry, reports no loss, and every node follows it', async () => {
  const log = new MemoryLog();
  const reports: unknown[] = [];
  const options = {
    onEntriesRecovered: (n: number) => reports.push(n),
    onLost: async (n: unknown) => void reports.push(n),
  };
  const [writer, level, behind] = [1, 2, 3].map(() => nodeOf(log, onDisk(), 1, options)) as [
    ReplicatedTables,
    ReplicatedTables,
    ReplicatedTables,
  ];
  await writer.catchUp();
  await writer.takeOver();
  await behind.catchUp();
  await add(writer, 'a');
  await level.catchUp();
  reports.length = 0;
  await writer.restartLog(async () => log.lose(log.messages.length));
  expect(log.messages).toEqual(log.copies);
  await add(writer, 'b');
  for (const node of [level, behind]) {
    await node.catchUp(writer.position);
    expect(namesIn(node)).toEqual(['1,a', '2,b']);
  }
  expect(reports).toEqual([]);
});

test('an interrupted log restart loses nothing', async () => {
  const log = new MemoryLog();
  const writer = await begin(log);
  await add(writer, 'a');
  log.fail = 'refused';
  await expect(writer.restartLog(async () => log.lose(log.messages.length))).rejects.toThrow();
  await add(writer, 'b');
  const next = nodeOf(log);
  await next.catchUp();
  expect(namesIn(next)).toEqual(['1,a', '2,b']);
});
