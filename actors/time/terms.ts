/**
 * Election terms: the highest term that a node knows, and the limit on how far others may be ahead of it. A validator
 * persists a term before claiming it. The highest term is read once and cached, because every beacon needs it and a
 * failing disk must not stop a follower.
 *
 * A term is round · 256 + rank, where the rank identifies the validator and each election advances the round.
 *
 * Term growth is rate-limited by a token bucket, called the credit. It gains one round every `answerTimeoutMs` and
 * holds at most a day's worth plus 8. Each jump of the term consumes as many rounds as it skips. A limit that grew
 * without bound would accept the maximum term, 2³² − 1, after a year, and a per-message margin would accept many small
 * jumps. The credit uses the monotonic clock, so setting the wall clock back cannot lock out other nodes. The term is
 * stored with a timestamp, so the limit also applies to a node that was off for a week.
 *
 * Once a validator has led with a term beyond the limit, the credit grows past its maximum. Otherwise a node that
 * missed the one message within the limit would reject every later leader. A term that others merely report is allowed
 * two rounds less, because a leader claims the round after it and the others must have credit for that round.
 *
 * Trade-off: a malicious validator can still raise the term as fast as the credit allows, and exhausts all terms in 388
 * days with the `field` preset. Remove such a validator from the membership.
 */
import type { Member } from '../../protocol/membership/types.ts';
import { rankOf, roundOf } from '../../protocol/messages.ts';
import { type Refusal, refuse } from '../../runtime/core/definition/define.ts';
import { memo } from '../../runtime/world/memory.ts';
import { tryStore } from '../tryStore.ts';
import type { NodeActorWorld } from '../world.ts';

/** Initial token-bucket balance: how many rounds a peer's term may be ahead of this node's. */
export const initialRoundCredit = 8;
/** Capacity of the token bucket that limits term growth, expressed as refill time: one day of continuous elections. */
const creditAccrualMaxMs = 86_400_000;

/**
 * Returns the current credit, which is the number of rounds by which a peer's term may be ahead. It grows by one round
 * every `answerTimeoutMs`, and every term increase consumes some. A malicious validator therefore cannot exhaust the
 * terms with one huge jump or with many small ones.
 * @param remainingCredit the credit that remained `sinceMs` ago
 */
export const roundCredit = (remainingCredit: number, sinceMs: number, answerTimeoutMs: number): number =>
  Math.min(
    initialRoundCredit + creditAccrualMaxMs / answerTimeoutMs,
    remainingCredit + Math.max(0, sinceMs) / answerTimeoutMs,
  );

/** Checks whether elections can have advanced from `currentTerm` to `term`. */
export const isPlausibleTerm = (term: number, currentTerm: number, credit: number): boolean =>
  roundOf(term) <= roundOf(currentTerm) + Math.floor(credit);

type ReportingWorld = Pick<NodeActorWorld, 'log' | 'metrics'>;
type TermWorld = Pick<NodeActorWorld, 'store' | 'memory' | 'clock' | 'config'>;

const termKey = 'election.term';

/**
 * The persisted term and token-bucket balance (`credit`). `atMs` is wall-clock time, so that the bucket also refills
 * while the node is powered off.
 */
interface StoredTerm {
  readonly term: number;
  readonly atMs: number;
  readonly credit: number;
}

interface TermState {
  readonly term: number;
  /** The persisted term. It lags behind `term` while the disk is full. */
  readonly storedTerm: number;
  /** The token-bucket balance at `atMs`: the number of election rounds by which a peer's term may be ahead. */
  readonly credit: number;
  /** When `credit` was computed. It is monotonic time, so that setting the wall clock back does not stop its growth. */
  readonly atMs: number;
  /** Whether the credit may exceed its cap. It is set when a validator's term is rejected as too far ahead. */
  readonly isLimitLifted: boolean;
}

const termState = memo('election.terms', ({ store, clock, config }: Omit<TermWorld, 'memory'>): TermState => {
  const storedTerm = store.get(termKey) as Partial<StoredTerm> | undefined;
  const { term = 0, atMs = config.genesisMs, credit = initialRoundCredit } = storedTerm ?? {};
  // A clock that was reset says nothing about the downtime, in which any number of elections may have happened.
  const wasClockReset = clock.now() < Math.max(atMs, config.genesisMs) - creditAccrualMaxMs;
  const downtimeMs = wasClockReset ? creditAccrualMaxMs : clock.now() - atMs;
  const currentCredit = roundCredit(credit, downtimeMs, config.parameters.answerTimeoutMs);
  return { term, storedTerm: term, credit: currentCredit, atMs: clock.elapsed(), isLimitLifted: false };
});

/** Returns the token-bucket balance, capped at the capacity that all nodes share. */
const cappedCredit = ({ clock, config }: TermWorld, { credit, atMs }: TermState): number =>
  roundCredit(credit, clock.elapsed() - atMs, config.parameters.answerTimeoutMs);

const availableCredit = (world: TermWorld, state: TermState): number => {
  const { clock, config } = world;
  const { credit, atMs, isLimitLifted } = state;
  return isLimitLifted
    ? credit + (clock.elapsed() - atMs) / config.parameters.answerTimeoutMs
    : cappedCredit(world, state);
};

/** Returns the highest term that this node has used or seen, or 0 if there is none. */
export const knownTerm = (world: TermWorld): number => termState.of(world).term;

/** Checks whether the highest known term would survive a restart. */
export const isTermStored = (world: TermWorld): boolean => termState.of(world).storedTerm === knownTerm(world);

/**
 * Rejects a term that the member may not claim, that elections cannot have reached yet, or that is older than
 * `minTerm`.
 */
export const checkClaimedTerm = (
  world: TermWorld,
  { role, rank }: Pick<Member, 'role' | 'rank'>,
  term: number,
  minTerm = 0,
): Refusal | undefined => {
  if (role !== 'validator') return refuse('not_a_validator');
  if (rankOf(term) !== rank) return refuse('wrong_rank');
  const state = termState.of(world);
  if (isPlausibleTerm(term, state.term, availableCredit(world, state)))
    return term < minTerm ? refuse('stale_term') : undefined;
  // The term is too far ahead, perhaps because this node missed earlier elections. Remove the cap on the credit, so
  // that the node eventually accepts the term instead of rejecting every future leader.
  if (!state.isLimitLifted)
    termState.set(world, {
      ...state,
      credit: availableCredit(world, state),
      atMs: world.clock.elapsed(),
      isLimitLifted: true,
    });
  return refuse('implausible_term');
};

/**
 * Safety margin, in election rounds, for a term that is only known second-hand. One round covers this validator's own
 * claim of the next term, and the other covers small differences between the nodes' rate limits.
 */
const creditMarginRounds = 2;

/**
 * Checks whether this validator may claim the term that follows a term reported by a peer. The new term must be within
 * the other nodes' limit on term growth. Otherwise one false report could create a leader that all nodes reject.
 */
export const canClaimNextTerm = (world: TermWorld, term: number): boolean => {
  const state = termState.of(world);
  return isPlausibleTerm(term, state.term, Math.max(0, cappedCredit(world, state) - creditMarginRounds));
};

/**
 * Persists a term that this validator is about to claim.
 * @throws StoreError if the write fails, in which case the term must not be claimed
 */
export const claimTerm = (world: TermWorld, term: number): void => {
  persistTerm(world, advanceToTerm(world, term));
};

/** Records a term claimed by another validator, and persists it if possible. An older term is ignored. */
export const recordTerm = (world: TermWorld & ReportingWorld, term: number): void => {
  const nextState = advanceToTerm(world, term);
  termState.set(world, nextState);
  if (nextState.term > nextState.storedTerm) tryStore(world, () => persistTerm(world, nextState));
};

const advanceToTerm = (world: TermWorld, term: number): TermState => {
  const state = termState.of(world);
  if (term <= state.term) return state;
  const credit = Math.max(0, availableCredit(world, state) - (roundOf(term) - roundOf(state.term)));
  return { ...state, term, credit, atMs: world.clock.elapsed(), isLimitLifted: false };
};

const persistTerm = (world: TermWorld, { term, credit, atMs }: TermState): void => {
  const { store, clock } = world;
  store.put(termKey, { term, atMs: Math.floor(clock.now()), credit });
  termState.set(world, { term, storedTerm: term, credit, atMs, isLimitLifted: false });
};
