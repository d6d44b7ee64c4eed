/** Collapses repeated events, so that heartbeats do not push a state change out of view. */

/** An event is collapsed into one row only if it occurs at least this many times. */
const repeatsMin = 4;

export type Counted<Row> = Row & {
  /** The number of events that the row represents. */
  readonly count: number;
};

/**
 * Replaces the rows that share a key with the first of them, even if they alternate with other rows. Keeping the first
 * row rather than the last keeps the list steady, because only the count changes.
 * @param keyOf returns undefined for a state change, across which nothing is collapsed
 * @param isPinned whether a row must stay visible, because it is selected
 */
export const collapseRepeats = <Row extends object>(
  rows: readonly Row[],
  keyOf: (row: Row) => string | undefined,
  isPinned: (row: Row) => boolean,
): readonly Counted<Row>[] => {
  const groups = new Map<string, { readonly first: Row; count: number }>();
  const rowsWithGroups = rows.map((row) => {
    const key = keyOf(row);
    if (key === undefined) {
      groups.clear();
      return { row, group: undefined };
    }
    const group = groups.get(key) ?? { first: row, count: 0 };
    group.count += 1;
    groups.set(key, group);
    return { row, group };
  });
  return rowsWithGroups.flatMap(({ row, group }): Counted<Row>[] => {
    if (group === undefined || group.count < repeatsMin) return [{ ...row, count: 1 }];
    if (row === group.first) return [{ ...row, count: group.count }];
    return isPinned(row) ? [{ ...row, count: 1 }] : [];
  });
};
