/** Aligns the steps of two runs of an actor, to show where they diverge. */

/** One row of the alignment. A step that occurs in only one run has no partner. */
export interface AlignedPair<Step> {
  readonly left: Step | undefined;
  readonly right: Step | undefined;
}

/**
 * Aligns two runs by their longest common subsequence.
 * @param keyOf returns equal keys for steps that match
 */
export const alignSteps = <Step>(
  left: readonly Step[],
  right: readonly Step[],
  keyOf: (step: Step) => string,
): readonly AlignedPair<Step>[] => {
  const leftKeys = left.map(keyOf);
  const rightKeys = right.map(keyOf);
  const width = rightKeys.length + 1;
  /** The length of the longest common subsequence for each pair of suffixes. */
  const lcsLengths = new Uint16Array((leftKeys.length + 1) * width);
  const lcsLengthAt = (i: number, j: number): number => lcsLengths[i * width + j] ?? 0;
  for (let i = leftKeys.length - 1; i >= 0; i--) {
    for (let j = rightKeys.length - 1; j >= 0; j--) {
      lcsLengths[i * width + j] =
        leftKeys[i] === rightKeys[j]
          ? lcsLengthAt(i + 1, j + 1) + 1
          : Math.max(lcsLengthAt(i + 1, j), lcsLengthAt(i, j + 1));
    }
  }
  const pairs: AlignedPair<Step>[] = [];
  for (let i = 0, j = 0; i < leftKeys.length || j < rightKeys.length; ) {
    if (i < leftKeys.length && j < rightKeys.length && leftKeys[i] === rightKeys[j])
      pairs.push({ left: left[i++], right: right[j++] });
    else if (j === rightKeys.length || (i < leftKeys.length && lcsLengthAt(i + 1, j) >= lcsLengthAt(i, j + 1)))
      pairs.push({ left: left[i++], right: undefined });
    else pairs.push({ left: undefined, right: right[j++] });
  }
  return pairs;
};
