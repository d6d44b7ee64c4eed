/** Decides which active states the view follows, because the regions of a parallel state may not fit in it together. */

export interface FollowedStates {
  /** The paths of the active atomic states, most important first. */
  readonly paths: readonly string[];
  /** When the region of the first state last changed its state. */
  readonly movedAtMs: number;
}

export const noFollowedStates: FollowedStates = { paths: [], movedAtMs: Number.NEGATIVE_INFINITY };

/** The view stays with a region for this long after its last change, so that it does not swing between busy regions. */
const holdMs = 3_000;

const sharedDepth = (a: string, b: string): number => {
  const keys = b.split('.');
  return a.split('.').findIndex((key, i) => key !== keys[i]);
};

/** Puts the states of the region that is moving first. */
export const followStates = (previous: FollowedStates, active: readonly string[], nowMs: number): FollowedStates => {
  const [lead] = previous.paths;
  if (lead === undefined) return { ...previous, paths: active };
  const kept = previous.paths.filter((path) => active.includes(path));
  const entered = active
    .filter((path) => !kept.includes(path))
    .sort((a, b) => sharedDepth(b, lead) - sharedDepth(a, lead));
  const isLeadReplaced = kept[0] !== lead || (entered.length > 0 && nowMs - previous.movedAtMs >= holdMs);
  if (isLeadReplaced) return { paths: [...entered, ...kept], movedAtMs: nowMs };
  return { ...previous, paths: [lead, ...entered, ...kept.slice(1)] };
};
