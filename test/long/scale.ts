/** Multiplies a count of seeds, faults or minutes by `LONG_SCALE`. With the default of 1, the tier takes under 45 minutes. */
const text = process.env.LONG_SCALE ?? '1';
const factor = Number(text);
if (!(factor > 0 && Number.isFinite(factor))) throw new Error(`LONG_SCALE must be a positive number, but is '${text}'`);

export const scaled = (count: number): number => Math.ceil(count * factor);
