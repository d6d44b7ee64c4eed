/**
 * Compares keyed actors, a singleton and durable jobs with a plain model, in generated scenarios that reuse their keys.
 * A failure prints a short call of `runScenario`, which can become a test. `test/long/lives.test.ts` runs more seeds.
 */
import { describe, expect, test } from 'vitest';
import { storageKinds } from '../../support/durable/deployment.ts';
import { runScenario } from '../../support/durable/lives/driver.ts';
import { runScenarioAtLimits } from '../../support/durable/lives/limits/driver.ts';
import type { Step } from '../../support/durable/lives/scenario.ts';
import { checkSeed, checkSeedAtLimits } from '../../support/durable/lives/seeds.ts';

const seeds = Array.from({ length: 24 }, (_, index) => index + 1);

describe.each(storageKinds)('on %s', (kind) => {
  test.each(seeds)('every call and read fits the model, with seed %i', async (seed) =>
    expect(await checkSeed(kind, seed)).toBe(''),
  );

  test.each(seeds.slice(0, 8))('nothing that was acknowledged is lost at a limit, with seed %i', async (seed) =>
    expect(await checkSeedAtLimits(kind, seed)).toBe(''),
  );

  test('an event whose dead letter does not fit into the record fails, even if the actor is evicted', async () => {
    const steps = (['start', 'grow', 'spawn'] as const).map(
      (type) => ({ type: 'send', to: 'a', event: { type, paddingBytes: 550_000 }, count: 1, thenMs: 100 }) as const,
    );
    expect(await runScenarioAtLimits(kind, { idleMs: 100, evicts: true, latencyMs: 0, steps })).toEqual([]);
  });

  test.each<[string, Step[]]>([
    [
      'a listener receives the state that a stopping child has committed last',
      [
        { type: 'restart', child: 'account', thenMs: 0 },
        { type: 'send', to: 'b', event: { type: 'add', amount: 4 }, thenMs: 0 },
      ],
    ],
    [
      'a singleton that is killed during a commit handles its event once',
      [
        { type: 'slow', forMs: 3_000, thenMs: 0 },
        { type: 'send', to: 'singleton', event: { type: 'add', amount: 2 }, thenMs: 1_000 },
        { type: 'kill', child: 'till', thenMs: 0 },
      ],
    ],
    [
      'a history that is being deleted shows no state that never existed',
      [
        { type: 'burst', to: 'a', count: 25, noteBytes: 12_000, thenMs: 3_000 },
        { type: 'slow', forMs: 30, thenMs: 10 },
        { type: 'send', to: 'a', event: { type: 'order', calls: [], fails: true }, thenMs: 10 },
        { type: 'forget', to: 'a', thenMs: 10, observes: true },
      ],
    ],
  ])('%s', async (_, steps) =>
    expect(await runScenario(kind, { idleMs: 100, evicts: false, latencyMs: 0, steps })).toEqual([]),
  );
});
