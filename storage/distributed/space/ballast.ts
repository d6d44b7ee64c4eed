/**
 * Ballast: a few messages that only occupy space, so that a full account or server can still be emptied. Deletions, claims
 * and checkpoints all append before they free anything, and remove ballast when the server refuses them. Other writes then
 * wait until the ballast is complete again.
 *
 * Measuring would not be enough, because a client cannot see the server's limit, and other applications share the account.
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

/** The ballast is this share of the account's limit, or else of its usage, within the bounds of `pieceCount`. */
const accountShare = 1 / 64;
const pieceCount = { min: 8, max: 96 };
const pieceBytesMax = 16_000;
/** In a tiny account, the pieces shrink to this share of the limit. */
const pieceShareMax = 1 / 256;
/** A process completes the ballast after it has written this much, so a nearly empty store has none. */
const checkAfterBytes = { first: 16_000, later: 1_000_000 };
/** Writes wait this long for the first ballast, because a burst could otherwise fill the store first. */
const firstCheckWaitMs = 250;
const refillIntervalMs = 250;
const concurrentWrites = 8;
/** The size of the write that tests for free space. A claim or a deletion is smaller. */
const probeBytes = 1_000;

export class Ballast {
  readonly #context: BallastContext;
  readonly #bucket: Bucket;
  /** The server's last refusal. It is cleared when the ballast is complete again. */
  #fullError: BrokerError | undefined;
  #refillAtMs = 0;
  #bytesUntilCheck = checkAfterBytes.first;
  #hasChecked = false;
  #firstCheck: Promise<void> | undefined;
  #releaseCount = 0;
  #releasing: Promise<boolean> | undefined;
  #queue: Promise<unknown> = Promise.resolve();

  constructor(context: BallastContext) {
    this.#context = context;
    this.#bucket = new Bucket(context.broker, actorsBucket(context.address.cluster));
  }

  /** Whether this process has had to remove ballast. */
  get hasBeenSpent(): boolean {
    return this.#releaseCount > 0;
  }

  /** Runs a write that must leave the ballast's space alone. @throws BrokerError `full` */
  async admit<T>(bytes: number, write: () => Promise<T>): Promise<T> {
    if (this.#fullError !== undefined) await this.#recover();
    this.#bytesUntilCheck -= bytes;
    if (this.#bytesUntilCheck <= 0) this.#check();
    if (this.#firstCheck !== undefined) await this.#firstCheck;
    try {
      return await write();
    } catch (error) {
      if (isBrokerFailure(error, 'full')) this.#fullError = error;
      throw error;
    }
  }

  /** Runs a small write on which freeing space depends, and removes as much ballast as it needs. */
  async spend<T>(write: () => Promise<T>): Promise<T> {
    for (let attempt = 0; ; attempt++) {
      const releaseCount = this.#releaseCount;
      try {
        return await write();
      } catch (error) {
        if (!isBrokerFailure(error, 'full') || attempt === pieceCount.max) throw error;
        this.#fullError = error;
        // If the bucket is unreachable, the refusal is still the write's outcome.
        if (releaseCount === this.#releaseCount && !(await this.#releasePiece().catch(() => false))) throw error;
      }
    }
  }

  /** Lends half of the space to one piece of work at a time, which may not give it back. @throws BrokerError `full` */
  lend(fullError: BrokerError, work: () => Promise<void>): Promise<void> {
    return this.#runExclusively(async () => {
      this.#fullError = fullError;
      await this.#resize(1 / 2);
      await work();
    });
  }

  /** Whether the server refuses even a small write after all ballast has been removed. */
  readonly isExhausted = coalesced(async (): Promise<boolean> => {
    const { stream } = this.#bucket;
    const probe = { subject: this.#subjectOf('probe'), data: new Uint8Array(probeBytes) };
    try {
      await stream.remove(await this.spend(() => stream.append(probe)));
      return false;
    } catch (error) {
      if (!isBrokerFailure(error, 'full')) throw error;
      return true;
    }
  });

  #check(): void {
    this.#bytesUntilCheck = checkAfterBytes.later;
    const checked = this.#runExclusively(() => this.#resize(1)).catch(() => {
      // The writes themselves report a server that is full or unreachable.
      this.#bytesUntilCheck = checkAfterBytes.first;
    });
    if (this.#hasChecked) return;
    this.#hasChecked = true;
    this.#firstCheck = settlesWithin(this.#context.clock, firstCheckWaitMs, checked).then(() => {
      this.#firstCheck = undefined;
    });
  }

  readonly #recover = coalesced(async (): Promise<void> => {
    const { clock } = this.#context;
    const fullError = this.#fullError;
    if (fullError === undefined) return;
    if (clock.elapsed() < this.#refillAtMs) throw fullError;
    await this.#runExclusively(async () => {
      try {
        await this.#resize(1);
        this.#fullError = undefined;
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

  async #resize(fraction: number): Promise<void> {
    const { stream } = this.#bucket;
    const { broker, address } = this.#context;
    const list = () => stream.state(this.#subjectOf('*'));
    const create = () => broker.createBucket(actorsBucket(address.cluster)).then(list);
    const state = (await list().catch(undefinedIfMissing)) ?? (await create());
    // The server reserves the space of streams that have a size limit, and `space/spaceReserve.ts` applies to those.
    if (state.maxBytes !== undefined) return;
    const { bytes, maxBytes } = await broker.accountUsage();
    // A piece must fit into one message together with its headers.
    const data = new Uint8Array(
      Math.min(pieceBytesMax, Math.floor(broker.maxPayload / 2), Math.ceil(maxBytes * pieceShareMax)),
    );
    const fittingCount = ((Number.isFinite(maxBytes) ? maxBytes : bytes) * accountShare) / data.length;
    const targetCount = Math.floor(fraction * Math.min(pieceCount.max, Math.max(pieceCount.min, fittingCount)));
    const storedSubjects = Object.keys(state.subjects);
    for (let count = storedSubjects.length; count > targetCount; count--) await this.#releasePiece();
    const subjects = Array.from({ length: targetCount }, (_, number) => this.#subjectOf(String(number)));
    const missingSubjects = subjects
      .filter((subject) => !storedSubjects.includes(subject))
      .slice(0, Math.max(0, targetCount - storedSubjects.length));
    await inParallel(missingSubjects, concurrentWrites, (subject) =>
      stream.append({ subject, data }, { lastSubjectSeq: 0 }).catch((error: unknown) => {
        // Another process has added this piece.
        if (!isBrokerFailure(error, 'conflict')) throw error;
      }),
    );
  }

  /** Writes that are refused together share one piece. Resolves with false if none is left. */
  #releasePiece(): Promise<boolean> {
    const release = async (): Promise<boolean> => {
      const piece = await this.#bucket.stream.next(0, this.#subjectOf('*'));
      if (piece === undefined) return false;
      await this.#bucket.stream.remove(piece.seq);
      this.#releaseCount++;
      return true;
    };
    this.#releasing ??= release().finally(() => {
      this.#releasing = undefined;
    });
    return this.#releasing;
  }

  /** No actor's name begins with an equals sign. */
  #subjectOf(piece: string): string {
    return this.#bucket.subjectOf(`=ballast.${piece}`);
  }
}

const ballasts = new WeakMap<Broker, Ballast>();

/** All definitions on a connection share one ballast, so that they notice a full store together. */
export const ballastOf = (context: BallastContext): Ballast => {
  const ballast = ballasts.get(context.broker) ?? new Ballast(context);
  ballasts.set(context.broker, ballast);
  return ballast;
};
