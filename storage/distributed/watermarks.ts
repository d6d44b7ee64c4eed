/**
 * Detects lost data with watermarks (marks for short). A stream cannot tell that it was deleted or rolled back, so the
 * highest acknowledged sequence number of each stream is also kept in two other places: in the memory of the writer,
 * and in a key-value bucket. A stream that ends before its mark has lost data, and must not be used.
 *
 * A mark tracks a source, which is a stream or one of its subjects. A loss is not stored but detected by each check, so
 * it ends when an operator restores the stream. To accept a loss, the operator starts a new generation of the mark,
 * which supersedes the marks that processes hold in memory.
 *
 * Trade-off: marks are saved at most every five seconds. A rollback goes unnoticed if its writer has died too, and
 * either it covers less than that time or the bucket was rolled back with the stream.
 */
import { z } from 'zod';
import { fromUtf8, utf8 } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import { delay, settlesWithin } from '../../timing/waiting.ts';
import { type Broker, isBrokerFailure, undefinedIfMissing } from '../broker.ts';
import { type FailureReporter, retry } from '../retry.ts';
import { Bucket, escapeKeyPart } from './bucket.ts';
import { leaderStepDownMs, waitForLeaderStepDown } from './deposedLeader.ts';
import { type ActorAddress, actorsBucket } from './layout.ts';
import { currentView } from './provenRead.ts';

export class StorageLostError extends IsochronError {
  readonly source: string;
  readonly stream: string;
  /** A description of the data loss, without the recovery advice. */
  readonly summary: string;

  constructor(source: string, expectedSeq: number, foundSeq: number | undefined) {
    const [stream = '', subject] = source.split(' ');
    const location = subject === undefined ? `the stream ${stream}` : `the subject ${subject} of the stream ${stream}`;
    const damage = foundSeq === undefined ? 'was deleted' : `was rolled back to the sequence number ${foundSeq}`;
    const remedy =
      'Restore the stream or a backup (isochron restore), or continue without the lost data (isochron accept-loss)';
    super('STORAGE_LOST', 409, `${location} ${damage}, and acknowledged data is missing. ${remedy}`, {
      details: { stream, expected: expectedSeq, found: foundSeq ?? 0 },
    });
    this.source = source;
    this.stream = stream;
    this.summary = `${location} ${damage}`;
  }
}

export interface WatermarksOptions {
  readonly broker: Broker;
  readonly address: ActorAddress;
  readonly clock: Clock;
  readonly reporter?: FailureReporter;
}

export type Watermark = readonly [generation: number, seq: number];
const watermarksSchema = z.record(z.string(), z.tuple([z.int(), z.int()]));
const noWatermark: Watermark = [0, 0];
const isHigherWatermark = ([generation, seq]: Watermark, [baseGeneration, baseSeq]: Watermark = noWatermark): boolean =>
  generation > baseGeneration || (generation === baseGeneration && seq > baseSeq);

const keyPrefix = 'watermarks.';
const saveIntervalMs = 5_000;
/** A running writer normally saves a new watermark, or one that was lost with the bucket, within this time. */
export const watermarkLagMs = saveIntervalMs + 3_000;
const saveTimeoutMs = 5_000;
/** How long `close` waits for the last save, so that an unreachable server cannot delay a shutdown. */
const closeTimeoutMs = 500;
/**
 * In a nats-server 2.9 cluster, a replica that lacks messages can become the leader. Data loss is therefore reported
 * only after trying this many leader changes.
 */
const leaderChangesMax = 8;

/** How long the check for a stream's existence is retried. Electing a stream leader takes less time. */
const existsTimeoutMs = 10_000;

/** Returns whether a stream exists, or undefined if the server gives no definite answer in time. */
export const streamExists = ({ broker, clock }: WatermarksOptions, name: string): Promise<boolean | undefined> =>
  retry(() => broker.stream(name).state().catch(undefinedIfMissing), { clock, withinMs: existsTimeoutMs }).then(
    (state) => state !== undefined,
    // The stream is left as it is, and the next operation on it reports the failure.
    () => undefined,
  );

/**
 * The high-water marks of one definition (a named kind of actor). Each tracks a source, written as `<stream>` or
 * `<stream> <subject>`.
 */
export class Watermarks {
  readonly #options: WatermarksOptions;
  readonly #bucket: Bucket;
  readonly #key: string;
  readonly #marks = new Map<string, Watermark>();
  readonly #losses = new Map<string, StorageLostError>();
  readonly #pendingSeqReads = new Map<string, Promise<number | undefined>>();
  #nextRefresh: Promise<void> | undefined;
  #lastSave: Promise<void> = Promise.resolve();
  readonly #timeout: Timeout;
  #saveAtMs = 0;
  #isStopped = false;

  constructor(options: WatermarksOptions) {
    this.#options = options;
    this.#timeout = new Timeout(options.clock);
    this.#bucket = new Bucket(options.broker, actorsBucket(options.address.cluster));
    this.#key = keyPrefix + escapeKeyPart(options.address.name);
  }

  get sources(): readonly string[] {
    return [...this.#marks.keys()];
  }

  /** Whether an operator has ever chosen to continue without lost data. */
  get hasBeenReset(): boolean {
    return [...this.#marks.values()].some(([generation]) => generation > 0);
  }

  acknowledgedSeq(source: string): number {
    const [, seq] = this.#marks.get(source) ?? noWatermark;
    return seq;
  }

  /**
   * Returns the watermark's generation. It increases when an operator chooses to continue without lost data, after
   * which sequence numbers may repeat.
   */
  generationOf(source: string): number {
    const [generation] = this.#marks.get(source) ?? noWatermark;
    return generation;
  }

  /** Returns the data-loss error from the last `verify` of this stream or subject, if any. */
  knownDataLoss(source: string): StorageLostError | undefined {
    return this.#losses.get(source);
  }

  /** Replaces a source's watermark with one that was read from storage, if that one is higher. */
  adopt(source: string, mark: Watermark = noWatermark): void {
    if (isHigherWatermark(mark, this.#marks.get(source))) this.#marks.set(source, mark);
  }

  /** Raises a source's watermark to the sequence number of an acknowledged write, and schedules a save. */
  raise(source: string, seq: number): void {
    if (seq <= this.acknowledgedSeq(source)) return;
    this.#marks.set(source, [this.generationOf(source), seq]);
    this.#scheduleSave();
  }

  /** Reads the marks that other processes have saved. Calls in the same turn share one read. */
  refresh(): Promise<void> {
    this.#nextRefresh ??= Promise.resolve().then(async () => {
      this.#nextRefresh = undefined;
      const unsavedSources = this.#merge((await this.#bucket.get(this.#key).catch(undefinedIfMissing))?.value);
      // If the bucket is lost after another stream, no operator could otherwise see and accept the first loss.
      if (unsavedSources.some((source) => this.#losses.has(source))) await this.#save();
    });
    return this.#nextRefresh;
  }

  /** Whether a stream may be passed to `createStream`. A deleted one stays missing, so that it can be restored. */
  async mayCreate(stream: string): Promise<boolean> {
    await this.refresh();
    return this.acknowledgedSeq(stream) === 0 || (await streamExists(this.#options, stream)) === true;
  }

  /**
   * Checks a source against its watermark. Returns its last sequence number, or undefined if it does not exist and may
   * be created.
   * @throws StorageLostError, BrokerError
   */
  async verify(source: string): Promise<number | undefined> {
    await this.refresh();
    return this.verifyWithoutRefresh(source);
  }

  /** Like `verify`, for a caller that has just called `refresh`. */
  async verifyWithoutRefresh(source: string): Promise<number | undefined> {
    const { broker, reporter } = this.#options;
    // Read the watermark before the stream. In the other order, a write in between would look like lost data.
    const [generation, expectedSeq] = this.#marks.get(source) ?? noWatermark;
    let foundSeq = await this.#readLastSeqCoalesced(source);
    if ((foundSeq ?? 0) < expectedSeq && !this.#losses.has(source)) {
      // Save the watermark so that other processes detect the loss too. On a server without a quorum, the save throws,
      // which prevents a false report.
      await this.#save();
      await waitForLeaderStepDown(this.#options);
      foundSeq = await this.#readLastSeq(source, { needsProof: true });
      if ((foundSeq ?? 0) < expectedSeq && !broker.fencesSubjects)
        foundSeq = await this.#rereadAfterLeaderChanges(source, expectedSeq);
    }
    if (generation !== this.generationOf(source)) return this.verifyWithoutRefresh(source);
    if ((foundSeq ?? 0) >= expectedSeq) {
      if (this.#losses.delete(source) && this.#losses.size === 0) reporter?.succeeded('verify');
      return foundSeq;
    }
    const loss = new StorageLostError(source, expectedSeq, foundSeq);
    this.#losses.set(source, loss);
    reporter?.failed('verify', loss);
    throw loss;
  }

  /** Checks every tracked stream and subject, and returns an error for each one that has lost data. */
  async findLosses(): Promise<readonly StorageLostError[]> {
    await this.refresh();
    const find = (source: string) =>
      this.verifyWithoutRefresh(source).then(
        () => [],
        (error: unknown) => (error instanceof StorageLostError ? [error] : Promise.reject(error)),
      );
    return (await Promise.all(this.sources.map(find))).flat();
  }

  /**
   * Resets these watermarks to 0 in a new generation, so that their streams can be used again despite any lost data.
   */
  async reset(sources: readonly string[]): Promise<void> {
    await this.refresh();
    // The generation is at least the current time, so that it also exceeds generations that were lost with the bucket.
    const nowMs = Math.floor(this.#options.clock.now());
    for (const source of sources) this.#marks.set(source, [Math.max(this.generationOf(source) + 1, nowMs), 0]);
    await this.#save();
  }

  /** Saves watermarks that mark these streams as having held data, unless they have a watermark already. */
  async markAsUsed(streams: readonly string[]): Promise<void> {
    await this.refresh();
    for (const stream of streams) this.adopt(stream, [this.generationOf(stream), 1]);
    await this.#save();
  }

  /** Saves any unsaved watermarks, and stops the periodic saves. */
  async close(): Promise<void> {
    const pendingSave = this.#timeout.isPending ? this.#saveInBackground() : this.#lastSave;
    this.stop();
    await settlesWithin(this.#options.clock, closeTimeoutMs, pendingSave);
  }

  /** Stops the periodic saves, without a final one. */
  stop(): void {
    this.#isStopped = true;
    this.#timeout.cancel();
  }

  /** Forces leader changes until a leader has `expectedSeq`, and returns the last sequence number that it has read. */
  async #rereadAfterLeaderChanges(source: string, expectedSeq: number): Promise<number | undefined> {
    const { broker, clock } = this.#options;
    const stream = broker.stream(source.split(' ')[0] ?? '');
    for (let leaderChanges = 1; ; leaderChanges++) {
      // If the step-down is denied, the same leader answers again and the loss is reported, so the error can be
      // ignored.
      await stream.stepDown?.().catch(() => undefined);
      await delay(clock, leaderStepDownMs);
      const foundSeq = await this.#readLastSeqCoalesced(source);
      if ((foundSeq ?? 0) >= expectedSeq || leaderChanges === leaderChangesMax || this.#isStopped) return foundSeq;
    }
  }

  /**
   * Reads a source's last sequence number. Concurrent calls share one read, because many shards are claimed at once.
   */
  #readLastSeqCoalesced(source: string): Promise<number | undefined> {
    const pendingRead =
      this.#pendingSeqReads.get(source) ??
      Promise.resolve().then(() => {
        this.#pendingSeqReads.delete(source);
        return this.#readLastSeq(source);
      });
    this.#pendingSeqReads.set(source, pendingRead);
    return pendingRead;
  }

  /** Returns undefined if the source does not exist. With `needsProof`, the read rules out a stale reply. */
  async #readLastSeq(source: string, { needsProof = false } = {}): Promise<number | undefined> {
    const [name = '', subject] = source.split(' ');
    const stream = this.#options.broker.stream(name);
    const view = needsProof ? await currentView(stream, this.#options.clock).catch(undefinedIfMissing) : stream;
    if (subject === undefined) return (await view?.state().catch(undefinedIfMissing))?.lastSeq;
    return (await view?.last(subject).catch(undefinedIfMissing))?.seq;
  }

  /** Merges the stored watermarks into this process's own, and returns the sources whose stored ones are lower. */
  #merge(data: Uint8Array | undefined): readonly string[] {
    const storedWatermarks = data?.length ? watermarksSchema.parse(JSON.parse(fromUtf8(data))) : {};
    for (const [source, mark] of Object.entries(storedWatermarks)) this.adopt(source, mark);
    return [...this.#marks].flatMap(([source, mark]) =>
      isHigherWatermark(mark, storedWatermarks[source]) ? [source] : [],
    );
  }

  #scheduleSave(): void {
    const { clock } = this.#options;
    if (this.#isStopped || this.#timeout.isPending) return;
    this.#timeout.start(Math.max(0, this.#saveAtMs - clock.elapsed()), () => {
      this.#saveAtMs = clock.elapsed() + saveIntervalMs;
      void this.#saveInBackground();
    });
  }

  #saveInBackground(): Promise<void> {
    const { reporter } = this.#options;
    return this.#save().then(
      () => reporter?.succeeded('watermark'),
      (error: unknown) => {
        if (!this.#isStopped) reporter?.failed('watermark', error);
        this.#scheduleSave();
      },
    );
  }

  /** Merges this process's marks into the stored ones by compare-and-set. Saves run one at a time. */
  #save(): Promise<void> {
    const { broker, address, clock } = this.#options;
    const attempt = async (): Promise<void> => {
      const entry = await this.#bucket.get(this.#key).catch(async (error: unknown) => {
        // Rethrow any error but a missing bucket.
        undefinedIfMissing(error);
        await broker.createBucket(actorsBucket(address.cluster));
        return undefined;
      });
      if (this.#merge(entry?.value).length === 0) return;
      await this.#bucket.put(this.#key, utf8(JSON.stringify(Object.fromEntries(this.#marks))), entry?.revision ?? 0);
    };
    const options = {
      clock,
      withinMs: saveTimeoutMs,
      isTransient: (error: unknown) => isBrokerFailure(error, 'conflict'),
    };
    const saved = this.#lastSave.then(() => retry(attempt, options));
    // The caller receives the error through `saved`.
    this.#lastSave = saved.catch(() => undefined);
    return saved;
  }
}

/** Returns a `Watermarks` for each definition that has stored marks, by name. Each is empty until its `refresh`. */
export const loadAllWatermarks = async (
  broker: Broker,
  cluster: string,
  clock: WatermarksOptions['clock'],
): Promise<ReadonlyMap<string, Watermarks>> => {
  const bucket = new Bucket(broker, actorsBucket(cluster));
  const prefix = bucket.subjectOf(keyPrefix);
  const { subjects = {} } = (await bucket.stream.state(`${prefix}>`).catch(undefinedIfMissing)) ?? {};
  const names = Object.keys(subjects).map((subject) =>
    subject.slice(prefix.length).replaceAll(escapeKeyPart(':'), ':'),
  );
  return new Map(names.map((name) => [name, new Watermarks({ broker, address: { cluster, name }, clock })]));
};

/** Returns the names of the streams that must exist, because they have acknowledged data. */
export const listUsedStreams = async (broker: Broker, cluster: string, clock: Clock): Promise<readonly string[]> => {
  const all = [...(await loadAllWatermarks(broker, cluster, clock)).values()];
  await Promise.all(all.map((watermarks) => watermarks.refresh()));
  return all.flatMap((watermarks) =>
    watermarks.sources.filter((source) => !source.includes(' ') && watermarks.acknowledgedSeq(source) > 0),
  );
};
