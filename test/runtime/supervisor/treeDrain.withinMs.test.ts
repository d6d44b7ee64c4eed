/** How long `system.stop` lets tasks and jobs run. */

import { describe, expect, test } from 'vitest';
import { defineJob, delay, jobs, keyed, singleton } from '../../../index.ts';
import { createDeployment, storageKinds } from '../../support/durable/deployment.ts';
import type { Untyped } from '../../support/durable/randomMachines.ts';
import { type Attempt, defineOrder } from '../../support/durable/runningWork/order.ts';

const roles = storageKinds.flatMap((kind) => ['keyed actor', 'singleton', 'pool'].map((role) => [kind, role] as const));

describe.each(roles)('on %s, the work of a %s', (kind, role) => {
  test.each([
    ['finishes within 80% of withinMs', { withinMs: 20_000 }, {}, 15_000, 15_000],
    ['ends after 80% of withinMs', { withinMs: 20_000 }, {}, 30_000, 16_000],
    ['ends after 80% of its own shutdown option', { withinMs: 20_000 }, { shutdown: 5_000 }, 15_000, 4_000],
    ['ends after four seconds without withinMs', {}, {}, 15_000, 4_000],
  ])('%s', async (_, stopOptions, options, ms, expectedMs) => {
    const { clock, start, settle } = createDeployment(kind);
    const attempts: Attempt[] = [];
    const order = defineOrder({ attempts, getClock: () => clock });
    const job = defineJob({
      name: 'ship',
      run: async (_input, signal) => {
        const attempt = { id: 1, process: 'one', startMs: clock.now() };
        attempts.push(attempt);
        await delay(clock, ms, signal).finally(() => Object.assign(attempt, { endMs: clock.now() }));
      },
    });
    const pool = jobs(job, { ...options, keepMs: 60_000, isolation: 'inline' });
    const { system } = await start([
      role === 'pool' ? pool : (role === 'singleton' ? singleton : keyed)(order, options),
    ]);
    if (role === 'pool') await settle(system.pool(job).submit(null, { id: 'a' }));
    else
      await settle(
        (system.actor(order, role === 'singleton' ? undefined! : 'a') as Untyped).send({ type: 'charge', id: 1, ms }),
      );
    await clock.runUntil(() => attempts.length > 0, 5_000);
    const startMs = clock.now();
    expect(await settle(system.stop(stopOptions))).toEqual({ type: 'shutdown' });
    expect(((attempts[0]?.endMs ?? 0) - startMs) / 1_000).toBeCloseTo(expectedMs / 1_000, 0);
  });
});
