/**
 * A deleted record is replaced by a tombstone, which has to stay for a while. nats-server does not record on disk that a
 * message was replaced (`viaLimits` in `filestore.go`), so after a crash it serves the newest one that was not explicitly
 * removed. Without the tombstone, that is the deleted record.
 *
 * Compaction rewrites the stream as `secureErasure.ts` describes, which makes the server delete its older files. The
 * copies of the tombstones then hide nothing, and are removed.
 */
import { type Broker, BrokerError, type StoredMessage, type Stream } from '../broker.ts';
import { splitWithToken } from '../tokens.ts';
import { removeAll } from './readAll.ts';
import { capacityOf } from './secureErasure.ts';

/** It lets a scan of headers count the tombstones. */
export const tombstoneHeader = 'Isochron-Deleted';
export const tombstoneHeaders = { [tombstoneHeader]: 'true' };

/** The placeholder of a new record counts too. */
export const isTombstone = ({ subject, data }: StoredMessage): boolean =>
  data.length === 0 && splitWithToken(subject).at(-2) === 'of';

/** @param fillerSeq the end of the filler, before which the compaction has left no message */
export const removeTombstones = async (stream: Stream, copies: readonly number[], fillerSeq: number): Promise<void> => {
  if (copies.length === 0) return;
  if ((await stream.state()).firstSeq < fillerSeq)
    throw new BrokerError('unavailable', 'the compaction has not moved all older messages');
  await removeAll(stream, copies);
};

/** Fewer tombstones are not worth the filler of a compaction, unless space is limited. */
const tombstonesMin = 5_000;
const tombstoneBytes = 250;
/** Tombstones take at most about this share of a size limit. */
const limitShare = 1 / 20;

/** Requests a compaction once a stream has as many new tombstones as it had messages, so its cost per deletion is constant. */
export class TombstoneCounter {
  readonly #stream: Stream;
  readonly #broker: Broker;
  readonly #compact: () => void;
  #count = 0;
  #threshold: Promise<number> | undefined;

  constructor(broker: Broker, stream: Stream, compact: () => void) {
    this.#stream = stream;
    this.#broker = broker;
    this.#compact = compact;
  }

  add(count: number): void {
    if (count === 0) return;
    this.#count += count;
    this.#threshold ??= this.#measure();
    this.#threshold.then(
      (threshold) => {
        if (this.#count < threshold) return;
        this.#count = 0;
        this.#compact();
      },
      // The next deletion measures again, and commits report an unreachable stream.
      () => this.remeasure(),
    );
  }

  /** Called after a compaction, when the stream holds only live records. */
  remeasure(): void {
    this.#threshold = undefined;
  }

  async #measure(): Promise<number> {
    const { messages } = await this.#stream.state();
    const fitting = ((await capacityOf(this.#broker, this.#stream)) * limitShare) / tombstoneBytes;
    return Math.min(Math.max(tombstonesMin, messages - this.#count), fitting);
  }
}
