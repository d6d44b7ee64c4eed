/**
 * Secure erasure in the commit-log layout, by the method of `shared/secureErasure.ts`. The files of a pair of streams
 * also hold the messages of other definitions, so a run moves those too: it has every older log checkpointed, and copies
 * every older record.
 *
 * Trade-off: a run writes 27 MB, and half of the namespace's records twice.
 */
import { randomId, toHex } from '../../protocol/bytes.ts';
import { BrokerError, isBrokerFailure, type StoredMessage, type Stream } from '../broker.ts';
import { retry } from '../retry.ts';
import { inParallel } from '../shared/readAll.ts';
import { copyOf, Eraser, writeFiller } from '../shared/secureErasure.ts';
import type { LayoutContext } from '../shared/shardStore.ts';
import { isTombstone, removeTombstones, TombstoneCounter } from '../shared/tombstones.ts';
import { Watermarks } from '../shared/watermarks.ts';
import { LogShard } from './logShard.ts';
import { checkpointSubject, logsOf, recordsOf, shardNames } from './names.ts';

const idBytes = 12;
const checkpointTimeoutMs = 5_000;
const copyBatch = 64;
const concurrentCopies = 8;
/** Erasure takes at most a tenth of the time, but starts at least every ten minutes. */
const intervalMs = (durationMs: number): number => Math.min(600_000, Math.max(10_000, 10 * durationMs));
/** A process that stops waits this long for a run, and then leaves it to the next owner. */
const closeMs = 5_000;

/** @param isInOldFile whether the message precedes all filler, so that its earlier versions are in no new file */
type MoveMessage = (message: StoredMessage, isInOldFile: boolean) => Promise<unknown>;

/** Erases the deleted records of one pair of streams. */
export class PairErasure {
  readonly tombstones: TombstoneCounter;
  readonly #context: LayoutContext;
  readonly #pair: number;
  readonly #logs: Stream;
  readonly #records: Stream;
  readonly #eraser: Eraser;
  /** The content of the marker of each shard that the next run covers. */
  readonly #pending = new Map<number, string>();
  #abortMs = Number.POSITIVE_INFINITY;

  constructor(context: LayoutContext, pair: number) {
    const { broker, address, clock, reporter } = context;
    this.#context = context;
    this.#pair = pair;
    this.#logs = broker.stream(logsOf(address, pair).config.name);
    this.#records = broker.stream(recordsOf(address, pair).config.name);
    this.#eraser = new Eraser({ clock, reporter, intervalMs, erase: () => this.#erase() });
    this.tombstones = new TombstoneCounter(broker, this.#records, () => this.#eraser.schedule());
  }

  /** The marker comes first, so that the next owner finishes the erasure if this process dies after the deletion. */
  async eraseAfter(shard: number, deletion: () => Promise<void>): Promise<void> {
    const data = this.#context.random.bytes(idBytes);
    await this.#records.append({ subject: this.#markerOf(shard), data }).catch((error: unknown) => {
      // The deletion is what frees space, and this process still erases the record afterwards.
      if (!isBrokerFailure(error, 'full')) throw error;
    });
    await deletion();
    this.#schedule(shard, data);
  }

  /** Finishes an erasure that an earlier owner left unfinished. */
  resume(shard: number): void {
    this.#records.last(this.#markerOf(shard)).then(
      (marker) => marker && this.#schedule(shard, marker.data),
      (error: unknown) => this.#context.reporter.failed('erase', error),
    );
  }

  erased(): Promise<void> {
    return this.#eraser.erased();
  }

  close(): Promise<void> {
    this.#abortMs = this.#context.clock.elapsed() + closeMs;
    return this.#eraser.close();
  }

  #markerOf(shard: number): string {
    return shardNames(this.#context.address, shard).erasure;
  }

  #schedule(shard: number, marker: Uint8Array): void {
    this.#pending.set(shard, toHex(marker));
    this.#eraser.schedule();
  }

  async #erase(): Promise<void> {
    const { address } = this.#context;
    const covered = [...this.#pending];
    // The logs come first, because their checkpoints remove the deleted records from the record stream.
    if (covered.length > 0)
      await this.#moveAll(this.#logs, logsOf(address, this.#pair).root, (message) => this.#moveLog(message), 1);
    // The copied tombstones have put the keys of erased actors into the new files.
    if ((await this.#compact()) > 0 && covered.length > 0) await this.#compact();
    for (const [shard, id] of covered) {
      const marker = await this.#records.last(this.#markerOf(shard));
      // A marker that was set during this run stays, because its record may be in one of the new files.
      if (marker !== undefined && toHex(marker.data) === id) await this.#records.remove(marker.seq);
      if (this.#pending.get(shard) === id) this.#pending.delete(shard);
    }
  }

  /** Fills the stream's current file, and has `move` get rid of every older message. */
  async #moveAll(stream: Stream, root: string, move: MoveMessage, batch: number) {
    const { broker, clock } = this.#context;
    const subject = `${root}.filler`;
    let previous = 0;
    const write = async (data: Uint8Array): Promise<number> => {
      const seq = await stream.append({ subject, data });
      // A record stream replaces the previous message by itself.
      if (stream === this.#logs && previous > 0) await stream.remove(previous);
      previous = seq;
      return seq;
    };
    const written = await writeFiller(broker, stream, write).finally(async () => {
      // Filler that reaches a stream's size limit must not keep it full, even if a process that died has written it.
      await stream.purge(subject, (await stream.state()).lastSeq);
    });
    const fillerSeq = written.at(-1) ?? 0;
    for (let after = 0; after < fillerSeq; ) {
      if (clock.elapsed() > this.#abortMs)
        throw new BrokerError('unavailable', 'the process stopped during the erasure');
      const older: StoredMessage[] = [];
      while (older.length < batch && after < fillerSeq) {
        const next = await stream.next(after, '>');
        after = next?.seq ?? fillerSeq;
        if (next !== undefined && next.seq < fillerSeq && next.subject !== subject) older.push(next);
      }
      await inParallel(older, concurrentCopies, (message) => move(message, message.seq < (written[0] ?? 0)));
    }
    return fillerSeq;
  }

  /** Rewrites the record stream, and returns the number of tombstones that it has removed. */
  async #compact(): Promise<number> {
    const copies: number[] = [];
    const move: MoveMessage = async (message, isInOldFile) => {
      try {
        const seq = await this.#records.append(copyOf(message), { lastSubjectSeq: message.seq });
        if (isInOldFile && isTombstone(message)) copies.push(seq);
      } catch (error) {
        // A checkpoint has replaced the message in the meantime.
        if (!isBrokerFailure(error, 'conflict')) throw error;
      }
    };
    const { root } = recordsOf(this.#context.address, this.#pair);
    const fillerSeq = await this.#moveAll(this.#records, root, move, copyBatch);
    await removeTombstones(this.#records, copies, fillerSeq);
    this.tombstones.remeasure();
    return copies.length;
  }

  async #moveLog({ subject, seq }: StoredMessage): Promise<void> {
    const { broker, address, clock } = this.#context;
    const [name = '', shard] = subject.split('.').slice(-2);
    const other = { cluster: address.cluster, name };
    const attempt = async (): Promise<void> => {
      await broker
        .request(checkpointSubject(other, Number(shard)), new Uint8Array(), checkpointTimeoutMs)
        .catch((error: unknown) => {
          if (!isBrokerFailure(error, 'unavailable')) throw error;
          return this.#checkpointUnowned({ ...this.#context, address: other }, Number(shard));
        });
      if ((await this.#logs.get(seq)) !== undefined)
        throw new BrokerError('unavailable', `the commit log ${subject} was not checkpointed`);
    };
    await retry(attempt, { clock, withinMs: checkpointTimeoutMs, isWanted: () => clock.elapsed() < this.#abortMs });
  }

  /** Claims the shard in the name of its previous owner, so that the next owner still learns whether that one crashed. */
  async #checkpointUnowned(context: LayoutContext, number: number): Promise<void> {
    const { clock, random } = context;
    const watermarks = new Watermarks(context);
    const endMs = clock.elapsed() + checkpointTimeoutMs;
    const mayWrite = (): boolean => clock.elapsed() < endMs;
    const options = { number, claimId: randomId(random), mayWrite, onLost: () => {} };
    let shard: LogShard | undefined;
    try {
      shard = await LogShard.open({ ...context, watermarks }, options);
      await shard.setOwner(shard.previousOwner);
      await shard.load();
      await shard.checkpoint();
    } finally {
      shard?.end();
      await watermarks.close();
    }
  }
}
