/**
 * An emergency space reserve, like a ballast file. It consists of a few dummy messages, called pieces. Deletions,
 * claims and checkpoints must append before they can free any space, so they remove pieces if the server is full. Other
 * writes then wait until the ballast has been refilled.
 *
 * Measuring the free space would not be enough, because a client cannot see the server's limit, and other applications
 * share the account.
 */
import type { Clock } from '../../../timing/clock.ts';
import { coalesced } from '../../../timing/promises.ts';
import { settlesWithin } from '../../../timing/waiting.ts';
import { type Broker, type BrokerError, isBrokerFailure, undefinedIfMissing } from '../../broker.ts';
import { Bucket } from '../bucket.ts';
import { type ActorAddress, actorsBucket } from '../layout.ts';
import { inParallel } from '../readAll.ts';

export interface BallastContext {
  readonly broker: Broker;
  readonly address: ActorAddress;
  readonly clock: Clock;
}

/** The ballast's size as a fraction of the account's storage limit, or of its usage if there is no limit. */
const ballastStorageFraction = 1 / 64;
const pieceCount = { min: 8, max: 96 };
const pieceBytesMax = 16_000;
/** Maximum size of one piece as a fraction of the storage limit, which matters only in tiny accounts. */
const pieceFractionMax = 1 / 256;
/**
 * A process creates the ballast with its first write, because another application can fill the store at any time. It
 * tops up the ballast after writing this many more bytes, depending on the outcome of the last refill.
 */
const refillAfterBytes = { failure: 16_000, success: 1_000_000 };
/**
 * Writes wait up to this long for the ballast to be created, because a burst could fill the store before any space is
 * reserved.
 */
const firstRefillWaitMs = 250;
/** The first writes do not wait for the ballast until they add up to this size, which keeps the first event fast. */
const burstBytes = 16_000;
const refillIntervalMs = 250;
const concurrentWrites = 8;
/** The size of the write that tests for free space. A claim or a deletion is smaller. */
const probeBytes = 1_000;

export class Ballast {
  readonly #context: BallastContext;
  readonly #bucket: Bucket;
  /** The server's last "store full" error. Ordinary writes fail with it until the ballast has been refilled. */
  #storeFullError: BrokerError | undefined;
  #refillAtMs = 0;
  #bytesUntilRefill = 0;
  #admittedBytes = 0;
  #hasStartedRefill = false;
  #firstRefill: Promise<void> | undefined;
  #removedPieceCount = 0;
  #pendingRemoval: Promise<boolean> | undefined;
  #queue: Promise<unknown> = Promise.resolve();

  constructor(context: BallastContext) {
    this.#context = context;
    this.#bucket = new Bucket(context.broker, actorsBucket(context.address.cluster));
  }

  /** Whether this process has had to remove ballast. */
  get hasReleasedSpace(): boolean {
    return this.#removedPieceCount > 0;
  }

  /**
   * Runs an ordinary write, which may not use the reserved space. After the store was full, the ballast is refilled
   * first.
   * @throws BrokerError `full`
   */
  async admit<T>(bytes: number, write: () => Promise<T>): Promise<T> {
    if (this.#storeFullError !== undefined) await this.#refillOrThrow();
    this.#bytesUntilRefill -= bytes;
    if (this.#bytesUntilRefill <= 0) this.#startRefill();
    this.#admittedBytes += bytes;
    if (this.#firstRefill !== undefined && this.#admittedBytes >= burstBytes) await this.#firstRefill;
    try {
      return await write();
    } catch (error) {
      if (isBrokerFailure(error, 'full')) this.#storeFullError = error;
      throw error;
    }
  }

  /** Runs a small write that is needed to free space, such as a deletion. Removes ballast until the write succeeds. */
  async writeUsingReserve<T>(write: () => Promise<T>): Promise<T> {
    for (let attempt = 0; ; attempt++) {
      const removedBefore = this.#removedPieceCount;
      try {
        return await write();
      } catch (error) {
        if (!isBrokerFailure(error, 'full') || attempt === pieceCount.max) throw error;
        this.#storeFullError = error;
        // Retry once a piece has been removed, here or by a concurrent write. If none can be removed, throw the
        // original error.
        if (removedBefore === this.#removedPieceCount && !(await this.#removePiece().catch(() => false))) throw error;
      }
    }
  }

  /**
   * Halves the ballast, and runs one operation at a time in the freed space. The other half is kept for deletions.
   * @throws BrokerError `full`
   */
  runWithHalfReserve(fullError: BrokerError, work: () => Promise<void>): Promise<void> {
    return this.#runExclusively(async () => {
      this.#storeFullError = fullError;
      await this.#resize(1 / 2);
      await work();
    });
  }

  /** Whether the server refuses even a small write after all ballast has been removed. */
  readonly isExhausted = coalesced(async (): Promise<boolean> => {
    const { stream } = this.#bucket;
    const probe = { subject: this.#subjectOf('probe'), data: new Uint8Array(probeBytes) };
    try {
      await stream.remove(await this.writeUsingReserve(() => stream.append(probe)));
      return false;
    } catch (error) {
      if (!isBrokerFailure(error, 'full')) throw error;
      return true;
    }
  });

  #startRefill(): void {
    this.#bytesUntilRefill = refillAfterBytes.success;
    const refill = this.#runExclusively(() => this.#resize(1)).catch(() => {
      // Retry soon. The error needs no report, because ordinary writes fail too if the server is full or unreachable.
      this.#bytesUntilRefill = refillAfterBytes.failure;
    });
    if (this.#hasStartedRefill) return;
    this.#hasStartedRefill = true;
    this.#firstRefill = settlesWithin(this.#context.clock, firstRefillWaitMs, refill).then(() => {
      this.#firstRefill = undefined;
    });
  }

  readonly #refillOrThrow = coalesced(async (): Promise<void> => {
    const { clock } = this.#context;
    const fullError = this.#storeFullError;
    if (fullError === undefined) return;
    if (clock.elapsed() < this.#refillAtMs) throw fullError;
    await this.#runExclusively(async () => {
      try {
        await this.#resize(1);
        this.#storeFullError = undefined;
      } catch {
        // Whatever has prevented the refill, the store still counts as full.
        this.#refillAtMs = clock.elapsed() + refillIntervalMs;
        throw fullError;
      }
    });
  });

  #runExclusively(work: () => Promise<void>): Promise<void> {
    const result = this.#queue.then(work);
    // The caller receives the error through `result`.
    this.#queue = result.catch(() => undefined);
    return result;
  }

  /** Adds or removes pieces until the ballast has this fraction of its full size. */
  async #resize(fraction: number): Promise<void> {
    const { stream } = this.#bucket;
    const { broker, address } = this.#context;
    const list = () => stream.state(this.#subjectOf('*'));
    const create = () => broker.createBucket(actorsBucket(address.cluster)).then(list);
    const state = (await list().catch(undefinedIfMissing)) ?? (await create());
    // A stream with a size limit needs no ballast: the server reserves its space, and `space/spaceReserve.ts` manages
    // it.
    if (state.maxBytes !== undefined) return;
    const { bytes, maxBytes } = await broker.accountUsage();
    // A piece must fit into one message together with its headers.
    const data = new Uint8Array(
      Math.min(pieceBytesMax, Math.floor(broker.maxPayload / 2), Math.ceil(maxBytes * pieceFractionMax)),
    );
    const unclampedCount = ((Number.isFinite(maxBytes) ? maxBytes : bytes) * ballastStorageFraction) / data.length;
    const targetCount = Math.floor(fraction * Math.min(pieceCount.max, Math.max(pieceCount.min, unclampedCount)));
    const storedSubjects = Object.keys(state.subjects);
    for (let count = storedSubjects.length; count > targetCount; count--) await this.#removePiece();
    const subjects = Array.from({ length: targetCount }, (_, number) => this.#subjectOf(String(number)));
    const missingSubjects = subjects
      .filter((subject) => !storedSubjects.includes(subject))
      .slice(0, Math.max(0, targetCount - storedSubjects.length));
    await inParallel(missingSubjects, concurrentWrites, (subject) =>
      stream.append({ subject, data }, { lastSubjectSeq: 0 }).catch((error: unknown) => {
        // A conflict is harmless: another process has already added this piece.
        if (!isBrokerFailure(error, 'conflict')) throw error;
      }),
    );
  }

  /** Removes one piece, or resolves with false if none is left. Concurrent calls share one removal. */
  #removePiece(): Promise<boolean> {
    const remove = async (): Promise<boolean> => {
      const piece = await this.#bucket.stream.next(0, this.#subjectOf('*'));
      if (piece === undefined) return false;
      await this.#bucket.stream.remove(piece.seq);
      this.#removedPieceCount++;
      return true;
    };
    this.#pendingRemoval ??= remove().finally(() => {
      this.#pendingRemoval = undefined;
    });
    return this.#pendingRemoval;
  }

  /** Returns the subject of a piece. The leading equals sign avoids collisions with actors' keys. */
  #subjectOf(piece: string): string {
    return this.#bucket.subjectOf(`=ballast.${piece}`);
  }
}

const ballastByBroker = new WeakMap<Broker, Ballast>();

/** All definitions on a connection share one ballast, so that they notice a full store together. */
export const getBallast = (context: BallastContext): Ballast => {
  const ballast = ballastByBroker.get(context.broker) ?? new Ballast(context);
  ballastByBroker.set(context.broker, ballast);
  return ballast;
};
