/**
 * Mutation testing of the statecharts. Each model must detect every mutant, which shows that every transition is
 * needed.
 */
import { describe, expect, test } from 'vitest';
import { models } from '../machines/models/all.ts';
import { isDetected, mutantsOf } from '../machines/models/mutants.ts';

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
    'counter.ticking.on.udpBeacon.verified#0 leads to waiting',
    'configuration.fetching.after.refetchInterval#0 leads to current',
  ],
  // The event is ignored anyway.
  keyRotation: ['active.on.channel.measured#0 is missing'],
  // With an empty queue, selectingSigners moves to idle anyway. Without a target, it evaluates its guards again too.
  mat: [
    'rotating.always#0 is missing',
    'selectingSigners.always#3 has no target',
    'selectingSigners.always#4 has no target',
  ],
};

describe.each(Object.entries(models))('%s', (name, model) => {
  test('the model detects every mutant', () => {
    const mutants = mutantsOf(model.machine);
    expect(mutants.length).toBeGreaterThan(10);
    const undetected = mutants.filter((mutant) => !isDetected(name, model, mutant)).map((mutant) => mutant.name);
    expect(undetected).toEqual(equal[name] ?? []);
  });
});
