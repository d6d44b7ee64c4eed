/**
 * Mutation testing of the statecharts. Each model must detect every mutant, which shows that every transition is
 * needed.
 */
import { describe, expect, test } from 'vitest';
import { models } from '../machines/models/all.ts';
import { gaps, violatedInvariants, wrongTags } from '../machines/models/check.ts';
import type { AnyModel } from '../machines/models/model.ts';
import { type Mutant, mutantsOf } from '../machines/models/mutants.ts';
import { type Walk, walk } from '../machines/models/walk.ts';

/** The equivalent mutants, which behave like the original machine. */
const equal: Readonly<Record<string, readonly string[]>> = {
  // Both events are ignored anyway. The model cannot observe the actions of a transition that is taken at the start.
  deliveries: [
    'on.delivery.changed#0 is missing',
    'idle.always#0 lacks its action 0',
    'draining.on.delivery.used#0 is missing',
  ],
  // The events are ignored anyway, and a transition to `leading` restarts its child states even without `reenter`.
  ledger: [
    'on.validator.ready#0 is missing',
    'on.recovery.authorised#0 is missing',
    'leading.on.leadership.won#0 does not reenter',
  ],
  sync: ['on.peer.returned#0 is missing'],
  // An `always` transition returns immediately if the node was ever synchronised, or still lacks the configuration.
  epoch: [
    'counter.ticking.on.beacon.paired#0 leads to waiting',
    'configuration.fetching.after.refetchInterval#0 leads to current',
  ],
  // With an empty queue, selectingSigners moves to idle anyway.
  mat: ['selectingSigners.always#2 has no target', 'selectingSigners.always#2 leads to selectingSigners'],
};

const isDetected = (name: string, model: AnyModel, { machine }: Mutant): boolean => {
  const mutated = { ...model, machine };
  let walked: Walk;
  try {
    walked = walk(mutated);
  } catch {
    // The mutant has an invalid context or an infinite transition loop, so it counts as detected.
    return true;
  }
  return [violatedInvariants(name, mutated, walked), wrongTags(mutated, walked), gaps(name, mutated, walked)].some(
    (found) => found.length > 0,
  );
};

describe.each(Object.entries(models))('%s', (name, model) => {
  test('the model detects every mutant', () => {
    const mutants = mutantsOf(model.machine);
    expect(mutants.length).toBeGreaterThan(10);
    const undetected = mutants.filter((mutant) => !isDetected(name, model, mutant)).map((mutant) => mutant.name);
    expect(undetected).toEqual(equal[name] ?? []);
  });
});
