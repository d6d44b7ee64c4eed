/** OTP cases 41 to 55: strategies, restart intensity and escalation. */
import assert from 'node:assert/strict';
import type { Cases } from './case.ts';
import { atOnce, type Group, type Harness, type Run } from './harness.ts';

/** Crashes a child and waits for its next incarnation. */
const crash = async (run: Run, name: string, next: number): Promise<void> => {
  run.do(name, 'crash');
  await run.running(name, next);
};

/** Makes every restart of a child fail, until its supervisor exceeds the restart intensity and exits. */
const escalates = async (h: Harness, options: Group): Promise<Run> => {
  const run = await h.start({ intensity: 4, children: h.children('a', 'b'), ...options });
  run.plan('a', { start: 'fail' });
  run.do('a', 'crash');
  assert.equal(await run.ended(), 'exit group shutdown');
  // That is the first start plus four retries.
  assert.equal(run.times('start a'), 5);
  return run;
};

export const strategies: Cases = {
  'multiple_restarts: Crashes that are further apart than the period never cause an escalation.': async (h) => {
    const periodMs = 60;
    const run = await h.start({ intensity: 1, periodMs, children: h.children('a') });
    for (const next of [2, 3, 4, 5]) {
      await crash(run, 'a', next);
      await run.stage.pass(periodMs + 1);
    }
    assert.equal(run.status('group'), 'running');
  },
  'one_for_one: Only the crashed child is restarted, and the third crash exceeds an intensity of 2.': async (h) => {
    const run = await h.start({ intensity: 2, children: h.children('a', 'b') });
    await crash(run, 'a', 2);
    assert.equal(run.up(), 'a2 b1');
    await crash(run, 'a', 3);
    assert.equal(run.up(), 'a3 b1');
    run.do('a', 'crash');
    assert.equal(await run.ended(), 'exit group shutdown');
  },
  'one_for_one_escalation: A child whose restart always fails exceeds the intensity, and its supervisor and sibling exit.':
    async (h) => {
      const run = await escalates(h, {});
      assert.equal(run.orders().at(-1), 'stop b');
    },
  'one_for_all: All children are stopped in reverse order and started in order, and they share one restart intensity.':
    async (h) => {
      const run = await h.start({ strategy: 'one_for_all', intensity: 2, children: h.children('a', 'b', 'c') });
      run.do('b', 'crash');
      await run.running('c', 2);
      assert.deepEqual(run.orders().slice(3), ['stop c', 'stop a', 'start a', 'start b', 'start c']);
      assert.equal(run.up(), 'a2 b2 c2');
      run.do('a', 'crash');
      await run.running('c', 3);
      assert.equal(run.up(), 'a3 b3 c3');
      run.do('c', 'crash');
      assert.equal(await run.ended(), 'exit group shutdown');
    },
  'one_for_all_escalation: A restart that always fails makes a one_for_all supervisor exit.': async (h) => {
    const run = await escalates(h, { strategy: 'one_for_all' });
    assert.equal(run.times('start b'), 1);
  },
  'one_for_all_other_child_fails_restart: If a sibling fails to start during a group restart, the whole group is stopped and retried.':
    async (h) => {
      const run = await h.start({ strategy: 'one_for_all', children: h.children('a', 'b', 'c') });
      run.plan('b', { start: 'fail', times: 1 });
      run.do('a', 'crash');
      await run.running('c', 2);
      assert.deepEqual(run.orders().slice(3), [
        'stop c',
        'stop b',
        'start a',
        'start b',
        'stop a',
        'start a',
        'start b',
        'start c',
      ]);
      assert.equal(run.up(), 'a3 b3 c2');
    },
  'simple_one_for_one: Only the crashed dynamic child is restarted, and the third crash exceeds an intensity of 2.':
    async (h) => {
      const run = await h.start(h.pool({}, { intensity: 2 }));
      await run.startOne();
      await run.startOne();
      await crash(run, 'many-1', 2);
      await crash(run, 'many-2', 2);
      assert.equal(run.up(), 'many-12 many-22');
      run.do('many-1', 'crash');
      assert.equal(await run.ended(), 'exit group shutdown');
    },
  'simple_one_for_one_shutdown: A dynamic supervisor stops its children in parallel.': async (h) => {
    const run = await h.start(h.pool({ shutdown: 1_000 }));
    for (let n = 1; n <= 4; n++) {
      await run.startOne();
      run.do(`many-${n}`, 'deaf');
    }
    await run.stop();
    // Sequential stops would alternate with the kills.
    const ends = run.orders().slice(4);
    assert.equal(ends.length, 8);
    assert.ok(ends.slice(0, 4).every((order) => order.startsWith('stop many')));
    assert.ok(ends.slice(4).every((order) => order.startsWith('kill many')));
  },
  "simple_one_for_one_extra: A dynamic child gets the template's input or its own, including after a crash.": async (
    h,
  ) => {
    const run = await h.start(h.pool({ input: { extra: 'of all' } }));
    await run.startOne();
    await run.startOne({ name: 'own', input: { extra: 'of one' } });
    assert.deepEqual(await run.context('many-1'), { count: 0, extra: 'of all' });
    await crash(run, 'own', 2);
    assert.deepEqual(await run.context('own'), { count: 0, extra: 'of one' });
  },
  'simple_one_for_one_escalation: A dynamic child whose restart always fails exceeds the intensity, and its supervisor and siblings exit.':
    async (h) => {
      const run = await h.start(h.pool({}, { intensity: 4 }));
      await run.startOne();
      await run.startOne();
      run.plan('many', { start: 'fail' });
      run.do('many-1', 'crash');
      assert.equal(await run.ended(), 'exit group shutdown');
      assert.equal(run.times('start many-1'), 5);
      assert.equal(run.times('stop many-2'), 1);
    },
  // OTP compares heap sizes. This case checks that the specification, the child and its mailbox are gone.
  'simple_one_for_one_corruption: An exited temporary dynamic child leaves nothing behind in its supervisor.': async (
    h,
  ) => {
    const run = await h.start(h.pool({ restart: 'temporary', input: { extra: 'x'.repeat(10_000) } }));
    await run.startOne();
    run.do('many-1', 'crash');
    await run.waitForLine('forget many-1');
    assert.deepEqual(run.counts(), [0, 0, 0, 0]);
    assert.throws(() => run.system.explain('many-1'), { code: 'NOT_FOUND' });
    assert.equal(run.ref('many-1').send({ type: 'count' }), false);
    const supervisorContext = JSON.stringify(await run.context('group'));
    assert.ok(!supervisorContext.includes('many-1'), supervisorContext);
  },
  'simple_one_for_one_restart_ignore: A dynamic child that declines to restart is removed.': async (h) => {
    const run = await h.start(h.pool());
    await run.startOne();
    run.plan('many', { start: 'decline', times: 1 });
    run.do('many-1', 'crash');
    await run.waitForLine('forget many-1');
    assert.deepEqual(run.counts(), [0, 0, 0, 0]);
    assert.equal(run.status('group'), 'running');
  },
  'rest_for_one: The crashed child and those after it are restarted, and those before it are unaffected.': async (
    h,
  ) => {
    const run = await h.start({ strategy: 'rest_for_one', intensity: 2, children: h.children('a', 'b', 'c') });
    run.do('b', 'crash');
    await run.running('c', 2);
    assert.equal(run.up(), 'a1 b2 c2');
    assert.deepEqual(run.orders().slice(3), ['stop c', 'start b', 'start c']);
    await crash(run, 'c', 3);
    assert.equal(run.up(), 'a1 b2 c3');
    run.do('a', 'crash');
    assert.equal(await run.ended(), 'exit group shutdown');
  },
  'rest_for_one_escalation: A restart that always fails makes a rest_for_one supervisor exit.': async (h) => {
    const children = [h.child('b'), h.child('a', { backoff: atOnce }), h.child('c')];
    const run = await escalates(h, { strategy: 'rest_for_one', children });
    assert.equal(run.times('start c'), 1);
    assert.equal(run.orders().at(-1), 'stop b');
  },
  'rest_for_one_other_child_fails_restart: If a later child fails to start during a group restart, only it and those after it are retried.':
    async (h) => {
      const run = await h.start({ strategy: 'rest_for_one', children: h.children('a', 'b', 'c') });
      run.plan('b', { start: 'fail', times: 1 });
      run.do('a', 'crash');
      await run.running('c', 2);
      assert.deepEqual(run.orders().slice(3), ['stop c', 'stop b', 'start a', 'start b', 'start b', 'start c']);
      assert.equal(run.up(), 'a2 b3 c2');
    },
};
