/** Reports each committed record of a singleton, whichever process wrote it. */
import type { Clock } from '../../../timing/clock.ts';
import { consumeUntilAborted, type FailureReporter } from '../../retry.ts';
import { type Bucket, type BucketEntry, toBucketEntry } from '../bucket.ts';
import type { ActorAddress } from '../layout.ts';
import { decodeSingleton, type SingletonRecord, stateKey } from './singletonRecord.ts';

interface WatcherOptions {
  readonly address: ActorAddress;
  readonly clock: Clock;
  readonly observer: FailureReporter;
  readonly onCommitted: (record: SingletonRecord) => void;
}

export class SingletonWatcher {
  readonly #bucket: Bucket;
  readonly #options: WatcherOptions;
  #abortController = new AbortController();
  #reportedRevision = 0;

  constructor(bucket: Bucket, options: WatcherOptions) {
    this.#bucket = bucket;
    this.#options = options;
  }

  /** Watches from the start of the bucket, and ends any earlier watch. */
  start(): void {
    const { address, clock, observer } = this.#options;
    this.stop();
    this.#abortController = new AbortController();
    this.#reportedRevision = 0;
    const { signal } = this.#abortController;
    const filter = this.#bucket.subjectOf(stateKey(address));
    void consumeUntilAborted(signal, { clock, reporter: observer, operation: 'watch' }, async () => {
      for await (const message of this.#bucket.stream.follow({ from: 1, filter }, signal)) {
        try {
          this.report(toBucketEntry(message));
        } catch (error) {
          // Report the error and keep watching: a later release may have written a record that this release cannot
          // decode.
          observer.failed('watch', error);
        }
      }
    });
  }

  /** Reports a record if it is new. A consumer on a lagging replica may deliver one that is older than the last. */
  report(entry: BucketEntry | undefined): void {
    if (entry === undefined || entry.revision <= this.#reportedRevision) return;
    const record = decodeSingleton(entry);
    this.#reportedRevision = entry.revision;
    if (record !== undefined) this.#options.onCommitted(record);
  }

  stop(): void {
    this.#abortController.abort();
  }
}
