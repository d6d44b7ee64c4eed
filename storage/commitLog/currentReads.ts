/**
 * The two proofs of the commit log. A log's head is current if its replica has applied a barrier: an empty message that
 * the reader has just appended. The head names the shard's last checkpoint, and a record is current if its replica has that.
 */
import { coalesced } from '../../bus/waiting.ts';
import { isBrokerFailure, type StoredMessage, type Stream, undefinedIfMissing } from '../broker.ts';
import { readProven } from '../shared/provenRead.ts';
import type { LayoutContext } from '../shared/shardStore.ts';
import { logsOf, type ShardNames } from './names.ts';

type ReadContext = Omit<LayoutContext, 'random'>;

/** @param fallback reads the subject from a server that cannot give a proof */
export const readCheckpointed = async (
  { broker, clock, watermarks }: ReadContext,
  { records, saved, savedSource }: ShardNames,
  subject: string,
  fallback: () => Promise<StoredMessage | undefined>,
): Promise<StoredMessage | undefined> => {
  const expected = watermarks.markOf(savedSource);
  const proven = await readProven(broker.stream(records.name), clock, {
    subjects: [subject, saved],
    isCurrent: ({ messages }) => (messages.get(saved)?.seq ?? 0) >= expected,
    onOutdated: () => watermarks.verify(savedSource),
  });
  return proven === undefined ? fallback() : proven.get(subject);
};

/** Old barriers are purged in batches of this size. */
const purgeBarriers = 64;

/** The barriers of one reader in one log stream. A single server needs none. */
export class ReadBarrier {
  readonly #context: ReadContext;
  readonly #stream: Stream;
  readonly #subject: string;
  #seq = 0;
  #count = 0;

  constructor(context: ReadContext, pair: number) {
    const { config, root } = logsOf(context.address, pair);
    this.#context = context;
    this.#stream = context.broker.stream(config.name);
    // Every release ignores this subject.
    this.#subject = `${root}.filler`;
  }

  /** Afterwards, `last` reflects every write that was acknowledged before this call. */
  readonly advance = coalesced(async (): Promise<void> => {
    const { broker } = this.#context;
    if (!broker.mayBeClustered || !broker.provesReads) return;
    try {
      this.#seq = await this.#stream.append({ subject: this.#subject, data: new Uint8Array() });
    } catch (error) {
      // A store without a single free byte must stay readable, and the read itself reports a missing stream.
      if (!isBrokerFailure(error, 'full', 'unavailable')) throw error;
      if (error.kind === 'unavailable' && (await this.#stream.state().catch(undefinedIfMissing))) throw error;
      this.#seq = 0;
      return;
    }
    if (this.#count++ % purgeBarriers === 0) await this.#stream.purge(this.#subject, this.#seq - 1);
  });

  async last(subject: string): Promise<StoredMessage | undefined> {
    const seq = this.#seq;
    if (seq === 0) return this.#stream.last(subject);
    const proven = await readProven(this.#stream, this.#context.clock, {
      subjects: [subject, this.#subject],
      isCurrent: ({ lastSeq }) => lastSeq >= seq,
      // The barrier may have been lost with its stream.
      onOutdated: this.advance,
    });
    return proven === undefined ? this.#stream.last(subject) : proven.get(subject);
  }
}
