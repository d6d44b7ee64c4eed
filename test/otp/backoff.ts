/** Additional cases 94 to 97: restart backoff, which OTP does not have. */
import assert from 'node:assert/strict';
import type { Cases } from './case.ts';

export const backoff: Cases = {
  'backoff_doubles: The restart delay doubles with every failure, up to its maximum.': async (h) => {
    const options = { backoff: { minMs: 10, maxMs: 40, jitter: 0, resetAfterMs: 60_000 } };
    const run = await h.start({ intensity: 100, children: [h.child('a', options)] });
    run.plan('a', { start: 'fail' });
    const { clock } = run.stage.world;
    const startMs = clock.elapsed();
    run.do('a', 'crash');
    await run.until('the fourth backoff', () => run.waits('a').length >= 4);
    assert.deepEqual(run.waits('a').slice(0, 4), [10, 20, 40, 40]);
    // In virtual time, the elapsed time is exactly the sum of the delays.
    if (h.isInline) assert.equal(clock.elapsed() - startMs, 10 + 20 + 40);
  },
  'backoff_jitter: Jitter stays within its bounds and spreads out the restarts of many children.': async (h) => {
    const count = h.isInline ? 200 : 4;
    const options = { backoff: { minMs: 300_000, maxMs: 300_000, jitter: 0.5, resetAfterMs: 600_000 } };
    const run = await h.start(h.pool(options, { intensity: count }));
    await run.startMany(count);
    const names = Array.from({ length: count }, (_, index) => `many-${index + 1}`);
    for (const name of names) run.do(name, 'crash');
    await run.until('all children to be in backoff', () => names.every((name) => run.waits(name).length === 1));
    const waits = names.flatMap((name) => run.waits(name));
    assert.ok(
      waits.every((ms) => ms > 150_000 && ms <= 300_000),
      waits.join(', '),
    );
    assert.equal(new Set(waits).size, count);
  },
  'backoff_reset: The delay is reset after a child has run for long enough.': async (h) => {
    const resetAfterMs = 50;
    const options = { backoff: { minMs: 1, maxMs: 1_000, jitter: 0, resetAfterMs } };
    const run = await h.start({ intensity: 100, children: [h.child('a', options)] });
    run.plan('a', { start: 'fail', times: 2 });
    run.do('a', 'crash');
    await run.running('a', 4);
    await run.stage.pass(resetAfterMs + 1);
    run.do('a', 'crash');
    await run.running('a', 5);
    assert.deepEqual(run.waits('a'), [1, 2, 4, 1]);
  },
  'backoff_cancelled: A pending restart is cancelled when the child is terminated or its supervisor stops.': async (
    h,
  ) => {
    const options = { backoff: { minMs: 300_000, maxMs: 300_000, jitter: 0, resetAfterMs: 600_000 } };
    const run = await h.start({ children: [h.child('a', options), h.child('b')] });
    const waits = (): boolean => run.status('a') === 'restarting';
    run.do('a', 'crash');
    await run.until('the child to be in backoff', waits);
    await run.terminate('a');
    assert.equal(run.status('a'), 'failed');
    await run.restart('a');
    run.do('a', 'crash');
    await run.until('the child to be in backoff again', waits);
    await run.stop();
    assert.deepEqual(run.orders(), ['start a', 'start b', 'start a', 'stop b']);
  },
};
