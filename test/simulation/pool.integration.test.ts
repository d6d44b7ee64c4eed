// @module-tag slow
import { expect, it, onTestFinished } from 'vitest';
import { parseScenario } from '../../simulation/index.ts';
import { SimulationPool } from '../../simulation/pool.ts';

it.each([
  ['crashed', "await new Promise(() => setImmediate(() => { throw new Error('uncaught'); }));", 'uncaught'],
  ['exited', 'process.exit(3);', 'the simulation thread exited with code 3'],
])('a queued task gets a new thread after the only thread has %s', async (_, crashingModule, message) => {
  const pool = new SimulationPool(1, `data:text/javascript,${encodeURIComponent(crashingModule)}`);
  onTestFinished(() => pool.close());
  const task = { type: 'run', scenario: parseScenario({}), shrink: false } as const;

  const outcomes = await Promise.allSettled([pool.run(task), pool.run(task)]);

  expect(outcomes).toMatchObject([{ reason: { message } }, { reason: { message } }]);
});
