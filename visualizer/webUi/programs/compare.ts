/** Aligns the steps of two runs of an actor, to show where they diverge. */

/** One row of the alignment. A step that occurs in only one run has no partner. */
export interface AlignedPair<Step> {
  readonly own: Step | undefined;
  readonly other: Step | undefined;
}

/**
 * Aligns two runs by their longest common subsequence.
 * @param keyOf returns equal keys for steps that match
 */
export const alignSteps = <Step>(
  own: readonly Step[],
  other: readonly Step[],
  keyOf: (step: Step) => string,
): readonly AlignedPair<Step>[] => {
  const left = own.map(keyOf);
  const right = other.map(keyOf);
  const width = right.length + 1;
  /** The length of the longest common subsequence for each pair of suffixes. */
  const common = new Uint16Array((left.length + 1) * width);
  const commonAt = (i: number, j: number): number => common[i * width + j] ?? 0;
  for (let i = left.length - 1; i >= 0; i--) {
    for (let j = right.length - 1; j >= 0; j--) {
      common[i * width + j] =
        left[i] === right[j] ? commonAt(i + 1, j + 1) + 1 : Math.max(commonAt(i + 1, j), commonAt(i, j + 1));
    }
  }
  const pairs: AlignedPair<Step>[] = [];
  for (let i = 0, j = 0; i < left.length || j < right.length; ) {
    if (i < left.length && j < right.length && left[i] === right[j]) pairs.push({ own: own[i++], other: other[j++] });
    else if (j === right.length || (i < left.length && commonAt(i + 1, j) >= commonAt(i, j + 1)))
      pairs.push({ own: own[i++], other: undefined });
    else pairs.push({ own: undefined, other: other[j++] });
  }
  return pairs;
};
