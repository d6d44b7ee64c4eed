/**
 * The change feed of one definition (change data capture). It turns the scans of a `RecordFollower` into batches, and
 * pauses a scan while the consumer is busy.
 *
 * There is one way to recover from anything that makes a cursor useless: a *pass* lists all actors under a new id, after
 * which the consumer deletes its rows with another id. No deletion therefore has to be retained for the feed.
 */
import type { RecordFollower, RecordSource } from '../../../../storage/actorStorage.ts';
import { BrokerError } from '../../../../storage/broker.ts';
import { isStoreError } from '../../../../storage/errors.ts';
import { type FailureReporter, retry } from '../../../../storage/retry.ts';
import { isPageToken } from '../../../../storage/tokens.ts';
import { deferred, markHandled } from '../../../../timing/promises.ts';
import { sleepUnlessAborted } from '../../../../timing/waiting.ts';
import type { AnyDefinition } from '../../../core/definition/define.ts';
import { findBlockingFinding } from '../../../core/evolution/findings.ts';
import { publicView } from '../../../core/machine/view.ts';
import type { ActorChange, ChangeBatch, ChangesOptions } from '../../../core/messaging/changes.ts';
import type { World } from '../../../world/world.ts';
import { keyOf, tryDecodeRecord } from '../../record.ts';
import { ChangeCursor } from './changeCursor.ts';
import { scanSlicesOf } from './scanSlices.ts';
import { matchRecord, storedView } from './storedActor.ts';

const batchBytesMax = 4_000_000;

interface FeedOptions extends ChangesOptions {
  readonly definition: AnyDefinition;
  readonly follow: NonNullable<RecordSource['follow']>;
  readonly world: Pick<World, 'clock' | 'random'>;
  readonly reporter: FailureReporter;
}

/** Lost data, an unfinished restore and a damaged file need an operator, so the consumer must learn of them. */
const isTransient = (error: unknown): boolean =>
  error instanceof BrokerError
    ? error.kind !== 'rejected'
    : isStoreError(error, 'STORE_FULL') || isStoreError(error, 'STORE_FAILED');

const toChange = (definition: AnyDefinition, id: string, data: Uint8Array): ActorChange => {
  const record = tryDecodeRecord(data);
  if (record === undefined) return { id, status: 'unreadable', key: keyOf(id) };
  const match = matchRecord(definition, id, record);
  if (findBlockingFinding(match.findings) !== undefined) return { id, status: 'unreadable', key: record.key };
  const view = storedView(definition, id, record, match);
  // A record can outlive its actor, for example with undelivered events.
  if (view === undefined) return { id, status: 'deleted' };
  return { id, status: match.done === undefined ? 'active' : 'done', key: record.key, view: publicView(view) };
};

export class ChangeFeed {
  readonly #options: FeedOptions;
  readonly #limit: number;
  readonly #cursor: ChangeCursor;
  readonly #pending: ActorChange[] = [];
  #pendingBytes = 0;
  #wasLastBatchCurrent = false;
  /** A condition variable, on which the scan and the consumer wait for each other. */
  #progress = deferred<void>();

  /** @throws DefinitionError if the cursor is malformed */
  constructor(options: FeedOptions) {
    this.#options = options;
    this.#limit = options.limit ?? 500;
    this.#cursor = new ChangeCursor(options.definition, options.world.random, options.after);
  }

  /** @param exited aborts when the actors' supervised child exits, with the error that the consumer then receives */
  async *batches(exited: AbortSignal): AsyncGenerator<ChangeBatch> {
    const { follow, world, everyMs = 500, signal } = this.#options;
    const returned = new AbortController();
    const ended = AbortSignal.any([returned.signal, exited, ...(signal ? [signal] : [])]);
    ended.addEventListener('abort', () => this.#notify(), { once: true });
    try {
      for (let follower: RecordFollower | undefined; !ended.aborted; ) {
        follower ??= follow(this.#cursor.fields, world.random);
        const position = yield* this.#scanInBatches(follower, ended);
        if (ended.aborted) break;
        if (position === undefined) {
          this.#cursor.startPass();
          this.#pending.length = 0;
          follower = undefined;
          continue;
        }
        const endsPass = this.#cursor.advanceTo(position);
        if (endsPass || !this.#wasLastBatchCurrent || this.#pending.length > 0)
          yield this.#takeBatch(follower, { isCurrent: true, endsPass });
        await sleepUnlessAborted(world.clock, everyMs, ended);
      }
      if (!signal?.aborted) exited.throwIfAborted();
    } finally {
      returned.abort();
    }
  }

  /** Runs one scan, and yields its full batches. Returns the scan's result, and leaves its last batch pending. */
  async *#scanInBatches(follower: RecordFollower, ended: AbortSignal): AsyncGenerator<ChangeBatch, unknown> {
    let isScanning = true;
    const scan = this.#scan(follower, ended).finally(() => {
      isScanning = false;
      this.#notify();
    });
    markHandled(scan);
    // Concurrent scans of several streams can each add one change to a full batch.
    while (!ended.aborted && (isScanning || this.#pending.length > this.#limit)) {
      if (this.#isFull) yield this.#takeBatch(follower, { isCurrent: false, endsPass: false });
      else await this.#progress.promise;
    }
    return ended.aborted ? undefined : scan;
  }

  #scan(follower: RecordFollower, ended: AbortSignal): Promise<unknown> {
    const { definition, world, reporter } = this.#options;
    const add = (id: string, data?: Uint8Array): void => {
      if (isPageToken(id)) return;
      this.#pending.push(data === undefined ? { id, status: 'deleted' } : toChange(definition, id, data));
      this.#pendingBytes += data?.length ?? 0;
      if (this.#isFull) this.#notify();
    };
    const waitForConsumer = async (): Promise<void> => {
      while (this.#isFull && !ended.aborted) await this.#progress.promise;
      ended.throwIfAborted();
    };
    const slices = scanSlicesOf(world.clock);
    const turns = { enter: () => (this.#isFull || ended.aborted ? waitForConsumer() : slices.enter()) };
    const options = { clock: world.clock, reporter, operation: 'changes', isTransient, isWanted: () => !ended.aborted };
    return retry(() => follower.scan({ set: add, remove: add }, turns), options);
  }

  get #isFull(): boolean {
    return this.#pending.length >= this.#limit || this.#pendingBytes >= batchBytesMax;
  }

  #notify(): void {
    this.#progress.resolve();
    this.#progress = deferred();
  }

  #takeBatch({ horizon }: RecordFollower, flags: Pick<ChangeBatch, 'isCurrent' | 'endsPass'>): ChangeBatch {
    const changes = this.#pending.splice(0, this.#limit);
    this.#pendingBytes = 0;
    this.#wasLastBatchCurrent = flags.isCurrent;
    this.#notify();
    return { changes, ...flags, ...this.#cursor.afterBatch(changes, horizon) };
  }
}
