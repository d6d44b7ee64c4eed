// @module-tag slow
import { expect, it, onTestFinished } from 'vitest';
import { SimulationPool } from '../../simulation/pool.ts';
import { parseScenario } from '../../simulation/scenario.ts';

it('a queued task gets a new thread after the only thread has crashed', async () => {
  const crashingModule = "await new Promise(() => setImmediate(() => { throw new Error('uncaught'); }));";
  const pool = new SimulationPool(1, `data:text/javascript,${encodeURIComponent(crashingModule)}`);
  onTestFinished(() => pool.close());
  const task = { type: 'run', scenario: parseScenario({}), shrink: false } as const;

  const outcomes = await Promise.allSettled([pool.run(task), pool.run(task)]);

  expect(outcomes).toMatchObject([{ reason: { message: 'uncaught' } }, { reason: { message: 'uncaught' } }]);
});
