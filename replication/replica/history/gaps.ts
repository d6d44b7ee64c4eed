/** Gaps in the history: the reasons why a restore may not reproduce a past state exactly. */
import { type ChangeEvent, startOf } from '../../messages/change.ts';
import { earliestStartOf } from '../../messages/lifetime.ts';

const explanations = {
  missing:
    'this computer does not have the version from that time, so an older one is used if there is any; try another computer that was online then',
  unwatched: 'a change was made while sync was not running or not watching, so its time is an estimate',
  undated: 'isochron 0.7 or earlier recorded a later change, so versions may be missing or wrongly dated',
  concurrent: 'it was a file on one computer and a folder on another, so the folder is used',
  behind: 'this computer has not caught up with the other computers; sync it first',
  tooEarly: 'no version is that old, so the oldest known version is used',
} as const;
export type GapCause = keyof typeof explanations;

export interface HistoryGap {
  readonly cause: GapCause;
  /** The cause in plain language. */
  readonly text: string;
  /** The affected files and directories. The empty path is the whole folder. */
  readonly paths: readonly string[];
}

export class GapList {
  readonly #pathsByCause = new Map<GapCause, Set<string>>();

  add(cause: GapCause, path: string): void {
    this.#pathsByCause.set(cause, (this.#pathsByCause.get(cause) ?? new Set<string>()).add(path));
  }

  list(): readonly HistoryGap[] {
    return [...this.#pathsByCause].map(([cause, paths]) => ({ cause, text: explanations[cause], paths: [...paths] }));
  }
}

/** Until when a state is proven to have lasted, and why nothing is proven about later times. */
export interface Proof {
  readonly untilMs: number;
  readonly gap: GapCause;
}

/**
 * Returns what a version proves about the state before it.
 * @param isKnown whether that state includes the version with this start time
 */
export const proofFrom = (successor: ChangeEvent, isKnown: (sinceMs: number) => boolean): Proof => {
  const { lifetime } = successor;
  if (lifetime === undefined) return { untilMs: Number.MIN_SAFE_INTEGER, gap: 'undated' };
  if (lifetime.predecessors.every(isKnown)) return { untilMs: earliestStartOf(lifetime), gap: 'unwatched' };
  const { firstUnsent } = lifetime;
  const untilMs = firstUnsent?.predecessors.every(isKnown) ? firstUnsent.sinceMs : Number.MIN_SAFE_INTEGER;
  return { untilMs: Math.min(untilMs, startOf(successor)), gap: 'missing' };
};
