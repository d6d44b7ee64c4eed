/** A network partition. Each side must elect its own leader, and the simulation must report a side that does not. */
// @module-tag slow
import { expect, test } from 'vitest';
import { parseScenario, runScenario } from '../../../simulation/index.ts';

const partitioned = (loss: number) =>
  parseScenario({
    seed: 7,
    preset: 'lab',
    validators: 4,
    devices: 2,
    durationMs: 100_000,
    network: { loss },
    faults: [
      {
        type: 'partition',
        atMs: 20_000,
        forMs: 40_000,
        groups: [
          ['validator-1', 'validator-2', 'device-1'],
          ['validator-3', 'validator-4', 'device-2'],
        ],
      },
    ],
  });

test('each side of a partition has one leader, and there is a single leader after it heals', async () => {
  expect((await runScenario(partitioned(0))).violations).toEqual([]);
});

test('the simulation reports connected validators that have no common leader', async () => {
  const { violations } = await runScenario(partitioned(1));
  expect(violations.map(({ promise }) => promise)).toContain(
    'some time after a partition there is one head among the validators that reach each other',
  );
});
