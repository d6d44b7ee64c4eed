/**
 * The rule of conservation: an event that was acknowledged has taken effect once, or is a dead letter. An event that
 * cannot be kept fails its caller, and has no effect. The run ends only when nothing is pending any more.
 */
import type { Period } from '../linearize.ts';
import type { Ledger } from './application.ts';
import type { EventPlan, Target } from './scenario.ts';

export interface Call {
  readonly n: number;
  readonly to: Target;
  readonly type: EventPlan['type'];
  readonly startMs: number;
  /** When the last attempt ended. */
  endMs: number;
  /** The outcome of each attempt. */
  readonly outcomes: ('handled' | 'refused' | 'failed' | 'unknown')[];
  /** The life in which the event's handler first threw. It is null if the key had no actor. */
  failedIn?: number | null;
  wasResent?: boolean;
  /** Whether the caller also waits for the final state, and so has no outcome if the actor is deleted first. */
  readonly waits: boolean;
  /** How often the listener has received the event that this one emits. */
  heardCount: number;
}

export interface Run {
  readonly calls: readonly Call[];
  /** The last committed state of each life. */
  readonly lives: readonly (Ledger & { readonly of: Target })[];
  /** The numbers of the events that were dead letters at the end. */
  readonly letters: ReadonlySet<number>;
  /** The periods in which a deletion may have erased an actor's newest state before anybody saw it. */
  readonly deletions: readonly (Period & { readonly of: Target })[];
  /** Whether a fault may have kept a listener from receiving the events of this period. */
  isDisturbed(period: Period): boolean;
}

/** These events take effect later, or end as dead letters, and a deletion erases both on purpose. */
const delayedTypes: readonly Call['type'][] = ['later', 'invoke', 'spawn'];

/** Whether a deletion or a final state may have ended the event's work on purpose. */
const mayBeErased = ({ to, type, startMs, endMs }: Call, { deletions, calls }: Run): boolean => {
  const isDelayed = delayedTypes.includes(type);
  const stopsChild = (other: Call): boolean =>
    other.to === to && other.type === 'close' && other.endMs > startMs && !other.outcomes.includes('refused');
  // An outbox outlives its actor.
  if (type === 'forward') return false;
  if (type === 'spawn' && calls.some(stopsChild)) return true;
  return deletions.some((one) => one.of === to && one.endMs > startMs && (isDelayed || one.startMs < endMs));
};

/** Whether a resent dead letter has reached the life that it belongs to. */
const isOwnLife = (call: Call, bornOf: number | null, { calls, lives }: Run): boolean => {
  const founder = calls[bornOf ?? -1];
  // A dead letter that finds no actor continues an earlier life, which the actor's context does not show.
  if (call.failedIn === bornOf || founder?.wasResent === true) return true;
  if (call.failedIn !== null) return false;
  const isBetween = (other: Call | undefined): boolean =>
    other !== undefined && founder !== undefined && other.startMs > call.endMs && other.endMs < founder.startMs;
  return !lives.some((life) => life.of === call.to && life.bornOf !== bornOf && isBetween(calls[life.bornOf ?? -1]));
};

const findViolation = (call: Call, run: Run): string | undefined => {
  const { n, outcomes, type, heardCount } = call;
  const lives = run.lives.filter(({ applied }) => applied.includes(n));
  const isAcknowledged = outcomes.includes('handled');
  const isErased = mayBeErased(call, run);
  // A deletion or an expiry frees the id of a request.
  if (lives.length > outcomes.length + Number(call.wasResent === true && outcomes.length > 1))
    return 'took effect in several lives';
  if (lives.some(({ applied }) => applied.indexOf(n) !== applied.lastIndexOf(n))) return 'took effect twice';
  if (heardCount > lives.length && !isErased) return 'was emitted without taking effect';
  if (lives.length > 0 && !isAcknowledged && !outcomes.includes('unknown') && call.wasResent !== true)
    return 'took effect, although its caller was told otherwise';
  if (call.failedIn !== undefined && lives.some(({ bornOf }) => !isOwnLife(call, bornOf, run)))
    return 'was resent to another life';
  if (outcomes.includes('unknown') && !run.isDisturbed(call) && !call.waits) return 'had no outcome without a fault';
  if (!isAcknowledged || isErased) return undefined;
  if (lives.length === 0 && !run.letters.has(n))
    return 'was acknowledged, but neither took effect nor is a dead letter';
  if (type === 'add' && heardCount === 0 && !run.isDisturbed(call)) return 'was acknowledged, but not emitted';
  return undefined;
};

export const findViolations = (run: Run): readonly string[] =>
  run.calls.flatMap((call) => {
    const violation = findViolation(call, run);
    return violation === undefined ? [] : `${violation}: ${JSON.stringify(call)}`;
  });
