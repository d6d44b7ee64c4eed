/**
 * Decides which dead letters make way when a log is full. A dead letter says in its field `eviction` whether it may be
 * discarded. Without that field it is the only copy of its event, so it stays until an operator resends or removes it.
 */
import { CborItem } from './cborItem.ts';

/**
 * `first` is for an event that its receiver ignored. `early` is the same, but the receiver may not have been ready, so the
 * letter stays for a day. Releases up to 0.11 never evict it. `allowed` is for an event whose caller was told of the
 * failure, and can send it again.
 */
export type Eviction = 'first' | 'early' | 'allowed';

const earlyProtectionMs = 24 * 3_600_000;

/** Returns how a dead letter may be evicted, and from what time on. */
const readEviction = (data: Uint8Array): { kind: 'first' | 'allowed'; fromMs: number } | undefined => {
  try {
    const letter = new CborItem(data);
    const kind = letter.field('eviction')?.decode();
    if (kind === 'early') return { kind: 'first', fromMs: Number(letter.field('atMs')?.decode()) + earlyProtectionMs };
    return kind === 'first' || kind === 'allowed' ? { kind, fromMs: Number.NEGATIVE_INFINITY } : undefined;
  } catch {
    // A damaged dead letter stays, so that listing it reports the damage.
    return undefined;
  }
};

/** Returns undefined if the dead letter may not be evicted at this time. */
export const evictionOf = (data: Uint8Array, nowMs: number): 'first' | 'allowed' | undefined => {
  const eviction = readEviction(data);
  return eviction !== undefined && eviction.fromMs <= nowMs ? eviction.kind : undefined;
};

export const isIgnoredEvent = (data: Uint8Array): boolean => readEviction(data)?.kind === 'first';

interface Candidate {
  readonly actor: string;
  readonly fromMs: number;
}

/** Entries of dead letters that others have removed stay in the index, so it is rebuilt when it exceeds this size. */
const candidatesMax = 200_000;

/** An index of the dead letters that may be evicted. A log fills it only once it is full, and reads each letter once. */
export class EvictionCandidates {
  /** The number of the newest dead letter that the index has seen. */
  lastNumber = 0;
  /** The oldest dead letter comes first. */
  readonly #byNumber = { first: new Map<number, Candidate>(), allowed: new Map<number, Candidate>() };

  add(number: number, actor: string, data: Uint8Array): void {
    const eviction = readEviction(data);
    this.lastNumber = Math.max(this.lastNumber, number);
    if (eviction !== undefined) this.#byNumber[eviction.kind].set(number, { actor, fromMs: eviction.fromMs });
  }

  /** Empties the index if it has grown too large, or if the log has been replaced by one with lower numbers. */
  resetIfOutdated(lastNumberOfLog: number): void {
    const { first, allowed } = this.#byNumber;
    if (this.lastNumber <= lastNumberOfLog && first.size + allowed.size <= candidatesMax) return;
    first.clear();
    allowed.clear();
    this.lastNumber = 0;
  }

  /**
   * Removes and returns the number of the dead letter that makes way for `newLetter`. An ignored event that is itself
   * evictable displaces only other ignored events.
   * @param actor restricts the choice to this actor's dead letters
   */
  take(newLetter: Uint8Array, actor: string | undefined, nowMs: number): number | undefined {
    const { first, allowed } = this.#byNumber;
    for (const candidates of evictionOf(newLetter, nowMs) === 'first' ? [first] : [first, allowed])
      for (const [number, candidate] of candidates) {
        if (candidate.fromMs > nowMs || (actor !== undefined && candidate.actor !== actor)) continue;
        candidates.delete(number);
        return number;
      }
    return undefined;
  }
}
