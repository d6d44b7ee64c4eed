/** Generates a covering array greedily: a few combinations in which every wanted pair of values occurs. */
import { createSeededRandom } from '../../../runtime/world/random.ts';

/** @param sizes the number of values of each factor */
export const pairwise = (
  sizes: readonly number[],
  isWanted: (first: number, second: number) => boolean,
): number[][] => {
  const random = createSeededRandom(1);
  const values = sizes.flatMap((size, factor) => Array.from({ length: size }, (_, index) => ({ factor, index })));
  const isPair = (a: number, b: number): boolean => a !== b && isWanted(Math.min(a, b), Math.max(a, b));
  const uncovered = new Map(values.map((a) => [a, new Set(values.filter((b) => isPair(a.factor, b.factor)))]));
  const combinations: number[][] = [];
  for (const [first, partners] of uncovered)
    for (const second of partners) {
      const chosen = [first, second];
      for (const factor of sizes.keys()) {
        if (factor === first.factor || factor === second.factor) continue;
        const scored = values
          .filter((value) => value.factor === factor)
          .map((value) => ({
            value,
            gain: chosen.filter((partner) => uncovered.get(value)?.has(partner)).length + random.fraction(),
          }));
        chosen.push(scored.reduce((best, candidate) => (candidate.gain > best.gain ? candidate : best)).value);
      }
      for (const a of chosen) for (const b of chosen) uncovered.get(a)?.delete(b);
      combinations.push(chosen.sort((a, b) => a.factor - b.factor).map(({ index }) => index));
    }
  return combinations;
};
