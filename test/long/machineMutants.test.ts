/**
 * Mutation testing of the statecharts. Each model must detect every mutant, which shows that every transition is
 * needed. A twentieth of the mutants is tested, and `LONG_SCALE=20` tests all of them.
 */
import { describe, expect, test } from 'vitest';
import { models } from '../machines/models/all.ts';
import { isDetected, mutantsOf } from '../machines/models/mutants.ts';
import { scaled } from './scale.ts';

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
  epoch: [
    // A transition to another state enters that state even without `reenter`.
    ...['unsynchronized', 'progressing'].flatMap((state) =>
      ['timeReply.received', 'udpBeacon.verified', 'beacon.sent'].map(
        (event) => `clock.${state}.on.${event}#0 does not reenter`,
      ),
    ),
    // An `always` transition returns immediately if the node was ever synchronised.
    'counter.ticking.on.udpBeacon.verified#0 leads to waiting',
    // The `always` transitions between `idle` and `leading` choose the right one of the two.
    'calibration.measuring.after.answerTimeout#0 leads to leading',
    'calibration.askingAll.after.answerTimeout#0 leads to leading',
    // An `always` transition returns immediately if the node still lacks the configuration.
    'configuration.fetching.after.refetchInterval#0 leads to current',
  ],
  // The event is ignored anyway. The model cannot observe the root's invoke, which starts before the first event.
  keyRotation: ['active.on.channel.measured#0 is missing', ' lacks its invoke 0'],
  // These are invokes of the root too.
  election: [' lacks its invoke 0'],
  sampler: [' lacks its invoke 0'],
  // With an empty queue, selectingSigners moves to idle anyway. Without a target, it evaluates its guards again too.
  mat: [
    'rotating.always#0 is missing',
    'selectingSigners.always#3 has no target',
    'selectingSigners.always#4 has no target',
  ],
};

describe.each(Object.entries(models))('%s', (name, model) => {
  test('the model detects every tested mutant', () => {
    const mutants = mutantsOf(model.machine);
    expect(mutants.length).toBeGreaterThan(10);
    const sample = mutants.filter((_, index) => index % 20 < scaled(1));
    const skipped = mutants.filter((mutant) => !sample.includes(mutant)).map((mutant) => mutant.name);
    const undetected = sample.filter((mutant) => !isDetected(name, model, mutant)).map((mutant) => mutant.name);
    expect(undetected).toEqual((equal[name] ?? []).filter((equivalent) => !skipped.includes(equivalent)));
  });
});
