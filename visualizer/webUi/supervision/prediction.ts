/** The node's prediction of what a crash would do, which is the reply behind `isochron explain`. */
import type { VerbReply } from '../../../protocol/verbs.ts';

export type Prediction = VerbReply<'supervisor.explain'>;
export type Consequence = 'would restart' | 'would stop';

/** Returns what the crash would do to each affected child, by id. */
export const consequencesOf = (prediction: Prediction | undefined): ReadonlyMap<string, Consequence> =>
  new Map<string, Consequence>([
    ...(prediction?.stops ?? []).map((id) => [id, 'would stop'] as const),
    ...(prediction?.restarts ?? []).map((id) => [id, 'would restart'] as const),
  ]);
