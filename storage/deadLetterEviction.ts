/**
 * Decides which dead letters make way when a log is full. A dead letter says in its field `eviction` whether it may be
 * discarded. Without that field it is the only copy of its event, so it stays until an operator resends or removes it.
 */
import { CborItem } from './cborItem.ts';

/**
 * `first` is for an event that its receiver ignored. `allowed` is for an event whose caller was told of the failure, and
 * can send it again.
 */
export type Eviction = 'first' | 'allowed';

export const evictionOf = (data: Uint8Array): Eviction | undefined => {
  try {
    const eviction = new CborItem(data).field('eviction')?.decode();
    return eviction === 'first' || eviction === 'allowed' ? eviction : undefined;
  } catch {
    // A damaged dead letter stays, so that listing it reports the damage.
    return undefined;
  }
};

/** Entries of dead letters that others have removed stay in the index, so it is rebuilt when it exceeds this size. */
const candidatesMax = 200_000;

/** An index of the dead letters that may be evicted. A log fills it only once it is full, and reads each letter once. */
export class EvictionCandidates {
  /** The number of the newest dead letter that the index has seen. */
  lastNumber = 0;
  /** The actor of each dead letter, oldest letter first. */
  readonly #actorsByNumber = { first: new Map<number, string>(), allowed: new Map<number, string>() };

  add(number: number, actor: string, data: Uint8Array): void {
    const eviction = evictionOf(data);
    this.lastNumber = Math.max(this.lastNumber, number);
    if (eviction !== undefined) this.#actorsByNumber[eviction].set(number, actor);
  }

  /** Empties the index if it has grown too large, or if the log has been replaced by one with lower numbers. */
  resetIfOutdated(lastNumberOfLog: number): void {
    const { first, allowed } = this.#actorsByNumber;
    if (this.lastNumber <= lastNumberOfLog && first.size + allowed.size <= candidatesMax) return;
    first.clear();
    allowed.clear();
    this.lastNumber = 0;
  }

  /**
   * Removes and returns the number of the dead letter that makes way for `newLetter`. An ignored event displaces only
   * other ignored events.
   * @param actor restricts the choice to this actor's dead letters
   */
  take(newLetter: Uint8Array, actor: string | undefined): number | undefined {
    const { first, allowed } = this.#actorsByNumber;
    for (const candidates of evictionOf(newLetter) === 'first' ? [first] : [first, allowed])
      for (const [number, owner] of candidates) {
        if (actor !== undefined && owner !== actor) continue;
        candidates.delete(number);
        return number;
      }
    return undefined;
  }
}
