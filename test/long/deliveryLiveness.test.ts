/**
 * Tests that deliveries and resharing finish after a fault at any single protocol step, and after several random
 * faults.
 */
import { expect, test } from 'vitest';
import { errorText } from '../../protocol/errors.ts';
import {
  drawStepFaults,
  outagesMs,
  playDeliveries,
  type StepFault,
  stepEffects,
} from '../support/delivery/deliverySteps.ts';
import { scaled } from './scale.ts';

const seeds = scaled(20);

const failuresOf = async (schedules: readonly (readonly StepFault[])[]): Promise<readonly string[]> => {
  const failures: string[] = [];
  for (const faults of schedules) await playDeliveries(faults).catch((error) => failures.push(errorText(error)));
  return failures;
};

test.each(outagesMs.flatMap((outageMs) => stepEffects.map((effect) => ({ effect, outageMs }))))(
  'every step survives the fault "$effect" with an outage of $outageMs ms',
  async (fault) => {
    const steps = await playDeliveries([]);
    expect(await failuresOf(steps.map((_, step) => [{ ...fault, step }]))).toEqual([]);
  },
);

test(`deliveries finish under ${seeds} random schedules of several faults`, async () => {
  const { length } = await playDeliveries([]);
  expect(await failuresOf(Array.from({ length: seeds }, (_, i) => drawStepFaults(i + 1, length)))).toEqual([]);
});
