/**
 * Collapses the routine steps in an actor's history, so that heartbeats and cycles do not push an incident out of view.
 * The web UI and `isochron inspect` both use this rule:
 *
 * - A step is routine if the same step occurs at least four times. A state change that is not routine is an incident.
 * - Between two incidents, each routine step is shown once, with a count.
 * - The last lap of a cycle is shown in full, because it leads to the incident or to the current state.
 */

const repeatsMin = 4;

/** What makes two steps the same. */
export interface StepIdentity {
  /** Steps with equal keys are repeats. The key covers the event, and the states before and after it. */
  readonly key: string;
  /** Whether the step changed the actor's state or status. */
  readonly isChange: boolean;
}

export type Counted<Row> = Row & {
  /** The number of steps that the row represents. */
  readonly count: number;
};

/**
 * Replaces repeated rows with the first of them, even if they alternate with other rows. Keeping the first row keeps a
 * live list steady, because only the count changes.
 * @param identify returns undefined for a row that must not be collapsed, which then counts as an incident
 * @param isPinned whether a row must stay visible, because it is selected
 */
export const collapseRepeats = <Row extends object>(
  rows: readonly Row[],
  identify: (row: Row, index: number) => StepIdentity | undefined,
  isPinned: (row: Row) => boolean = () => false,
): readonly Counted<Row>[] => {
  const identities = rows.map(identify);
  const totals = new Map<string | undefined, number>();
  for (const identity of identities) totals.set(identity?.key, (totals.get(identity?.key) ?? 0) + 1);
  const openGroups = new Map<string, number[]>();
  const groups = identities.map((identity, index) => {
    if (identity === undefined || (identity.isChange && (totals.get(identity.key) ?? 0) < repeatsMin)) {
      openGroups.clear();
      return [index];
    }
    const group = openGroups.get(identity.key) ?? [];
    group.push(index);
    openGroups.set(identity.key, group);
    return group;
  });
  return rows.flatMap((row, index): Counted<Row>[] => {
    const group = groups[index] ?? [];
    const keepsLast = identities[index]?.isChange === true;
    if (group.length < repeatsMin || (keepsLast && index === group.at(-1))) return [{ ...row, count: 1 }];
    if (index === group[0]) return [{ ...row, count: group.length - (keepsLast ? 1 : 0) }];
    return isPinned(row) ? [{ ...row, count: 1 }] : [];
  });
};

/** The fields that the steps of the web UI and of `actor.history` have in common. */
interface HistoryEntry {
  readonly event?: { readonly type: string } | undefined;
  readonly snapshot: { readonly value?: unknown; readonly status?: string | undefined; readonly error?: unknown };
}

const outcomeOf = (step: HistoryEntry | undefined): string =>
  JSON.stringify([step?.snapshot.value, step?.snapshot.status, step?.snapshot.error]);

/** @param details anything else that the caller displays, and that must be equal in repeats */
export const identifyStep = (
  step: HistoryEntry,
  previous: HistoryEntry | undefined,
  details?: unknown,
): StepIdentity => {
  const before = outcomeOf(previous);
  const after = outcomeOf(step);
  return { key: JSON.stringify([before, step.event?.type, after, details]), isChange: before !== after };
};
