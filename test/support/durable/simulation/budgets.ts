/** Some runs have a memory budget for no actor at all, or for two, so that actors are evicted at every opportunity. */
const budgetsBySeed = [1, undefined, undefined, 40_000, undefined, undefined, undefined, undefined, undefined];

export const tinyBudgetOf = (seed: number): number | undefined => budgetsBySeed[seed % budgetsBySeed.length];
