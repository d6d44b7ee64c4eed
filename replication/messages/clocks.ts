/**
 * Vector clocks and hybrid logical clocks, which together decide which version of a synced file wins. A `region` is the
 * name of a replica.
 */
import { ownValue } from '../../protocol/ownValue.ts';

// ── Vector clocks (Fidge and Mattern, 1988)

/** For each replica, its latest change in a version's causal history. A missing replica counts as 0. */
export type VectorClock = Readonly<Record<string, number>>;

export const counterOf = (clock: VectorClock, region: string): number => ownValue(clock, region) ?? 0;

/** The causal order of two versions. `concurrent` means that neither author had seen the other version. */
type CausalOrder = 'before' | 'after' | 'equal' | 'concurrent';

/**
 * Advances the clock for a change in `region`. `counterMin` is a lower bound for the new counter, so that a replica
 * that has lost its database never reuses a value.
 */
export const incrementClock = (clock: VectorClock, region: string, counterMin = 0): VectorClock => ({
  ...clock,
  [region]: Math.max(counterOf(clock, region) + 1, counterMin),
});

/** Returns the pointwise maximum of two clocks. */
export const mergeClocks = (left: VectorClock, right: VectorClock): VectorClock => {
  const merged: Record<string, number> = { ...left };
  for (const [region, count] of Object.entries(right)) merged[region] = Math.max(counterOf(merged, region), count);
  return merged;
};

/** Whether `left` dominates or equals `right`. */
export const dominatesOrEquals = (left: VectorClock, right: VectorClock): boolean => {
  for (const region in right) if (counterOf(left, region) < counterOf(right, region)) return false;
  return true;
};

export const compareClocks = (left: VectorClock, right: VectorClock): CausalOrder => {
  const isAfter = dominatesOrEquals(left, right);
  const isBefore = dominatesOrEquals(right, left);
  if (isAfter) return isBefore ? 'equal' : 'after';
  return isBefore ? 'before' : 'concurrent';
};

// ── Hybrid logical clocks

/**
 * A hybrid logical timestamp (Kulkarni et al., 2014). It stays close to wall-clock time but always exceeds its causal
 * predecessors, so a change never looks older than its base version, even if clocks are wrong.
 */

export interface HybridTime {
  /** The highest wall-clock time seen, in Unix ms. */
  readonly ms: number;
  /** Orders changes within the same millisecond. */
  readonly count: number;
  /** Breaks ties between replicas. */
  readonly region: string;
}

/**
 * Returns a negative number if `left` is earlier. The order is total, so the result is 0 only for identical timestamps.
 */
export const compareTimes = (left: HybridTime, right: HybridTime): number => {
  if (left.ms !== right.ms) return left.ms - right.ms;
  if (left.count !== right.count) return left.count - right.count;
  if (left.region === right.region) return 0;
  return left.region < right.region ? -1 : 1;
};

/** Returns the timestamp for a change in `region` that follows `previous`. */
export const nextTime = (previous: HybridTime | undefined, region: string, nowMs: number): HybridTime => {
  const ms = Math.floor(nowMs);
  if (previous === undefined || ms > previous.ms) return { ms, count: 0, region };
  return { ms: previous.ms, count: previous.count + 1, region };
};

/** Returns the later of two timestamps. */
export const laterTime = (left: HybridTime | undefined, right: HybridTime): HybridTime =>
  left === undefined || compareTimes(left, right) < 0 ? right : left;
