/**
 * Reads committed records directly from the broker, so it also works while no process owns them. It reads a shard's log
 * first and its records second: a change that has left the log by then has reached the record stream.
 */
import { coalesced } from '../../bus/waiting.ts';
import type { RecordSource, RecordVisitor } from '../actorStorage.ts';
import { BrokerError, type Subscription, undefinedIfMissing } from '../broker.ts';
import { shardNumbersOf, shardOf } from '../shared/layout.ts';
import { readAll } from '../shared/readAll.ts';
import { type RecordVersion, RecordWatchers } from '../shared/recordWatchers.ts';
import type { LayoutContext } from '../shared/shardStore.ts';
import { decodeEntry, LogTail } from './logTail.ts';
import {
  indexHeader,
  pairNumbers,
  pairOf,
  recordFilter,
  recordsOf,
  type ShardNames,
  shardNames,
  tokenIn,
} from './names.ts';

/** The replies to a scan's requests may be queued behind many messages. */
const scanTimeoutMs = 10_000;

interface ReadShard {
  readonly names: ShardNames;
  readonly tail: LogTail;
  readonly refresh: () => Promise<void>;
  /** The records that scans have reported, and the index of the last log entry that they covered. */
  readonly scanned: Set<string>;
  scannedIndex: number;
  readonly watchers: Map<string, Set<(data: Uint8Array) => void>>;
  writes?: Subscription | undefined;
}

type ReaderContext = Omit<LayoutContext, 'random'>;

export class LogReader implements RecordSource {
  readonly #context: ReaderContext;
  readonly #watchers: RecordWatchers;
  readonly #shards = new Map<number, ReadShard>();
  /** How far each record stream has been scanned, and the generations of its watermarks at that time. */
  readonly #positions = new Map<number, { readonly lastSeq: number; readonly generations: string }>();

  constructor(context: ReaderContext) {
    this.#context = context;
    this.#watchers = new RecordWatchers({
      ...context,
      read: (token, seenVersion) => this.#read(token, seenVersion),
      subscribe: (token, onWrite) => this.#subscribe(token, onWrite),
    });
  }

  async get(token: string): Promise<Uint8Array | undefined> {
    return (await this.#read(token))?.data;
  }

  watch(token: string, onChange: (data: Uint8Array) => void): () => void {
    return this.#watchers.watch(token, onChange);
  }

  async scan(visitor: RecordVisitor): Promise<void> {
    await this.#context.watermarks.refresh();
    // All streams must have settled before the caller can start another scan.
    const results = await Promise.allSettled(pairNumbers.map((pair) => this.#scanPair(pair, visitor)));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  close(): void {
    this.#watchers.close();
  }

  #shard(number: number): ReadShard {
    const known = this.#shards.get(number);
    if (known !== undefined) return known;
    const { broker, address, watermarks } = this.#context;
    const names = shardNames(address, number);
    const tail = new LogTail(broker.stream(names.logs.name), names.log);
    let generation = watermarks.generationOf(names.logSource);
    const refresh = coalesced(async () => {
      // After an accepted loss, new entries reuse the numbers of lost ones and would seem to continue them.
      if (generation !== watermarks.generationOf(names.logSource)) tail.clear();
      generation = watermarks.generationOf(names.logSource);
      const expected = Math.max(watermarks.markOf(names.logSource), tail.head.seq);
      await tail.refresh();
      const isSuspect = tail.head.seq < Math.max(expected, 1);
      if (isSuspect && ((await watermarks.verify(names.logSource)) ?? 0) > tail.head.seq) await tail.refresh();
      if (watermarks.lossOf(names.savedSource) !== undefined) await watermarks.verify(names.savedSource);
    });
    const shard = { names, tail, refresh, scanned: new Set<string>(), scannedIndex: 0, watchers: new Map() };
    this.#shards.set(number, shard);
    return shard;
  }

  async #read(token: string, seenVersion = 0): Promise<RecordVersion | undefined> {
    const { broker, watermarks } = this.#context;
    const { names, tail, refresh } = this.#shard(shardOf(token, this.#context.address));
    await refresh();
    const change = tail.changes.get(token);
    if (change !== undefined) return change.data && { data: change.data, version: change.entry.index };
    const message = await broker
      .stream(names.records.name)
      .last(names.recordPrefix + token)
      .catch(async (error: unknown) => {
        undefinedIfMissing(error);
        if ((await watermarks.verify(names.savedSource)) !== undefined) throw error;
        return undefined;
      });
    if (message === undefined || message.data.length === 0) return undefined;
    const version = Number(message.header(indexHeader) ?? 0);
    if (version < seenVersion) await watermarks.verify(names.savedSource);
    return { data: message.data, version };
  }

  /** The watchers of a shard share one subscription to its log. */
  #subscribe(token: string, onWrite: (data: Uint8Array) => void): () => void {
    const { broker, reporter } = this.#context;
    const shard = this.#shard(shardOf(token, this.#context.address));
    const { watchers } = shard;
    const own = watchers.get(token) ?? new Set();
    watchers.set(token, own.add(onWrite));
    shard.writes ??= broker.subscribe(shard.names.log, (write) => {
      try {
        for (const [changed, data] of decodeEntry(write.data).changes)
          if (data !== null) for (const notify of watchers.get(changed) ?? []) notify(data);
      } catch (error) {
        reporter.failed('watch', error);
      }
    });
    return () => {
      if (own.delete(onWrite) && own.size === 0) watchers.delete(token);
      if (watchers.size > 0) return;
      shard.writes?.unsubscribe();
      shard.writes = undefined;
    };
  }

  async #scanPair(pair: number, visitor: RecordVisitor): Promise<void> {
    const { broker, address, clock, watermarks } = this.#context;
    const { name } = recordsOf(address, pair).config;
    const stream = broker.stream(name, scanTimeoutMs);
    const shards = shardNumbersOf(address)
      .filter((number) => pairOf(number) === pair)
      .map((number) => this.#shard(number));
    await Promise.all(shards.map(({ refresh }) => refresh()));
    // Reads of single records may advance the tails during the scan.
    const tails = new Map(
      shards.map((shard) => [shard, { head: shard.tail.head, changes: new Map(shard.tail.changes) }]),
    );
    const expected = watermarks.markOf(name);
    const { lastSeq = 0 } = (await stream.state().catch(undefinedIfMissing)) ?? {};
    if (lastSeq < expected) {
      await watermarks.verify(name);
      throw new BrokerError('unavailable', `the stream ${name} changed while it was read`);
    }
    const sources = shards.flatMap(({ names }) => [names.logSource, names.savedSource]);
    const generations = sources.map((source) => watermarks.generationOf(source)).join();
    const position = this.#positions.get(pair);
    // After a stream has been recreated or rolled back, its sequence numbers and indexes are being reused.
    const continues =
      position?.generations === generations &&
      position.lastSeq <= lastSeq &&
      [...tails].every(([shard, { head }]) => shard.scannedIndex <= head.index);
    const report = (shard: ReadShard, token: string, data: Uint8Array | undefined): void => {
      if (data === undefined || data.length === 0) {
        shard.scanned.delete(token);
        visitor.remove(token);
      } else {
        shard.scanned.add(token);
        visitor.set(token, data);
      }
    };
    const known = new Set(shards.filter(({ scanned }) => scanned.size > 0));
    for (const [shard, { changes }] of tails)
      for (const [token, { data, entry }] of changes)
        if (!continues || entry.index > shard.scannedIndex) report(shard, token, data);
    const from = continues ? position.lastSeq + 1 : 1;
    let scannedSeq = lastSeq;
    await readAll(stream, { clock, from, lastSeq, filter: recordFilter(address, pair) }, (message) => {
      const token = tokenIn(message.subject);
      const shard = this.#shard(shardOf(token, this.#context.address));
      const change = tails.get(shard)?.changes.get(token);
      if (change === undefined) report(shard, token, message.data);
      // A higher index means either a checkpoint during this scan or a record from a log that was lost. The tail is valid
      // in both cases, and the next scan reads the record again.
      else if (Number(message.header(indexHeader) ?? 0) > change.entry.index)
        scannedSeq = Math.min(scannedSeq, message.seq - 1);
    });
    for (const [shard, { head, changes }] of tails) {
      // A deleted record leaves no message behind, so a deletion that has already left the log needs a listing.
      const mayHaveMissed = !continues || Math.min(head.deletedIndex, head.savedIndex) > shard.scannedIndex;
      if (mayHaveMissed && known.has(shard)) {
        const { recordPrefix } = shard.names;
        const { subjects = {} } = (await stream.state(`${recordPrefix}>`).catch(undefinedIfMissing)) ?? {};
        for (const token of shard.scanned)
          if (!changes.has(token) && !Object.hasOwn(subjects, recordPrefix + token)) report(shard, token, undefined);
      }
    }
    for (const [shard, { head }] of tails) shard.scannedIndex = head.index;
    this.#positions.set(pair, { lastSeq: scannedSeq, generations });
  }
}
