/** The cheap part of test/long/machineMutants.test.ts: a model must detect the inversion of any guard. */
// @module-tag slow
import { describe, expect, test } from 'vitest';
import { models } from './models/all.ts';
import { invertedGuards, isDetected } from './models/mutants.ts';

/** The largest models take too long to walk once per guard, so only the long tests mutate them. */
const largeModels = ['election', 'epoch', 'keyRotation', 'sampler'];

describe.each(Object.entries(models).filter(([name]) => !largeModels.includes(name)))('%s', (name, model) => {
  test('the unchanged statechart passes', () => {
    expect(isDetected(name, model, { name, machine: model.machine })).toBe(false);
  });

  test.each(invertedGuards(model.machine))('inverting $name fails', (mutant) => {
    expect(isDetected(name, model, mutant)).toBe(true);
  });
});
