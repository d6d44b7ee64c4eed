/**
 * A Bloom filter of the tokens (encoded actor keys) in a shard. It lets the shard's owner create a new record without
 * first asking the server whether the record exists. Building the filter requires a listing of subjects, so it is built
 * only after misses (reads of absent records) have cost as much as that listing.
 */
import { crc32 } from 'node:zlib';
import type { Stream } from '../broker.ts';
import { hashSlotCount } from '../distributed/layout.ts';
import type { LayoutContext } from '../distributed/layoutContext.ts';
import { listSubjects } from '../distributed/provenRead.ts';
import type { LogTail } from './logTail.ts';
import type { ShardNames } from './names.ts';
import { streamPairNumbers, tokenFromSubject } from './names.ts';

/** A read costs about as much as listing this many subjects. */
const readCostInListedSubjects = 32;
const missesBeforeBuildMin = 16;
/** The server's page size for subject listings. Longer listings are not used, because paging could skip a subject. */
const listedSubjectsMax = 100_000;
/** Bits per token in a new filter (3% false positives), and the minimum before the filter is rebuilt (12%). */
const bitsPerToken = { first: 32, min: 8 };
const filterCapacityMin = 8_192;

interface TokenFilterOptions {
  readonly stream: Stream;
  readonly names: ShardNames;
  readonly tail: LogTail;
  readonly context: Pick<LayoutContext, 'clock' | 'reporter' | 'watermarks'>;
  /** Rejects if the record stream has lost a checkpoint. */
  readonly verify: () => Promise<void>;
}

export class TokenFilter {
  readonly #options: TokenFilterOptions;
  #state: 'absent' | 'building' | 'ready' = 'absent';
  #bits = new Uint8Array();
  #setBitCount = 0;
  #missCount = 0;
  #missThresholdForBuild = missesBeforeBuildMin;

  constructor(options: TokenFilterOptions) {
    this.#options = options;
  }

  mayContain(token: string): boolean {
    return this.#state !== 'ready' || this.#isBitSet(this.#bitIndex(token));
  }

  /** Must be called with every token that is committed. */
  add(token: string): void {
    if (this.#bits.length === 0) return;
    const bit = this.#bitIndex(token);
    if (this.#isBitSet(bit)) return;
    this.#bits[bit >> 3] = (this.#bits[bit >> 3] ?? 0) | (1 << (bit & 7));
    this.#setBitCount++;
  }

  /** Reports that the server was asked for a record that does not exist. */
  noteMiss(): void {
    const { reporter } = this.#options.context;
    const isSaturated = this.#setBitCount * bitsPerToken.min > 8 * this.#bits.length;
    const needsBuild = this.#state === 'absent' || (this.#state === 'ready' && isSaturated);
    if (++this.#missCount < this.#missThresholdForBuild || !needsBuild) return;
    this.#state = 'building';
    this.#missThresholdForBuild = 2 * this.#missCount;
    this.#build().then(
      (isComplete) => {
        this.#state = isComplete ? 'ready' : 'absent';
        reporter.succeeded('list');
      },
      (error: unknown) => {
        this.#state = 'absent';
        reporter.failed('list', error);
      },
    );
  }

  /** Fills the filter from a listing of subjects. Returns false if the listing would be too long. */
  async #build(): Promise<boolean> {
    const { stream, names, tail, context, verify } = this.#options;
    const { subjectCount } = await stream.state();
    const tokensPerSlot = Math.ceil((subjectCount * streamPairNumbers.length) / hashSlotCount);
    const tokenCount = tokensPerSlot * names.recordFilters.length;
    if (tokenCount > this.#missCount * readCostInListedSubjects || tokensPerSlot > listedSubjectsMax / 2) return false;
    this.#bits = new Uint8Array((Math.max(filterCapacityMin, tokenCount + tail.changes.size) * bitsPerToken.first) / 8);
    this.#setBitCount = 0;
    // No token is missed: each is in the log's tail, or in the listing below, or is added by a later commit.
    for (const token of tail.changes.keys()) this.add(token);
    const checkpointSeq = context.watermarks.acknowledgedSeq(names.checkpointSource);
    await verify();
    for (const filter of names.recordFilters) {
      const subjects = await listSubjects(stream, context.clock, filter, checkpointSeq);
      if (subjects.length >= listedSubjectsMax) return false;
      for (const subject of subjects) this.add(tokenFromSubject(subject));
    }
    await verify();
    return true;
  }

  /**
   * Hashes a token to a bit index. The checksum's lowest bits are dropped, because they select the shard and vary
   * little.
   */
  #bitIndex(token: string): number {
    return Math.floor(crc32(token) / hashSlotCount) % (8 * this.#bits.length);
  }

  #isBitSet(bit: number): boolean {
    return ((this.#bits[bit >> 3] ?? 0) & (1 << (bit & 7))) !== 0;
  }
}
