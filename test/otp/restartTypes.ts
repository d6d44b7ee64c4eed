/** OTP cases 29 to 40: how each restart type reacts to each kind of exit. */
import assert from 'node:assert/strict';
import type { Restart } from '../../runtime/supervisor/model.ts';
import { supervisor } from '../../runtime/supervisor/tree.ts';
import type { Cases } from './case.ts';
import { atOnce, boom, group, type Harness, type Run } from './harness.ts';

/** Makes a child exit, and returns the expected text of its exit reason. */
type Ending = (run: Run, name: string) => Promise<string>;

const finishes: Ending = async (run, name) => {
  run.finish(name);
  return 'normal';
};

const crashes: Ending = async (run, name) => {
  run.do(name, 'crash');
  return boom;
};

/** Starts a child next to a bystander, makes it exit, and waits for the supervisor's report. */
const endsAs = async (h: Harness, restart: Restart, end: Ending): Promise<{ run: Run; line: string }> => {
  const run = await h.start({ children: [h.child('a', { restart }), h.child('b')] });
  const line = `a ${await end(run, 'a')} → `;
  await run.until('the report', () => run.history.some((entry) => entry.startsWith(line)));
  return { run, line };
};

const restarted = async (h: Harness, end: Ending): Promise<void> => {
  const { run, line } = await endsAs(h, 'permanent', end);
  await run.running('a', 2);
  assert.equal(run.times(`${line}restart`), 1);
  assert.equal(run.up(), 'a2 b1');
};

const transientRestarted = async (h: Harness, end: Ending): Promise<void> => {
  const { run, line } = await endsAs(h, 'transient', end);
  await run.running('a', 2);
  assert.equal(run.times(`${line}restart`), 1);
};

const staysDown = async (h: Harness, restart: Restart, end: Ending, specs: number): Promise<void> => {
  const { run, line } = await endsAs(h, restart, end);
  await run.until('the child to stop', () => run.counts()[1] === 1);
  assert.equal(run.times(`${line}stay down`), 1);
  assert.equal(run.times('start a'), 1);
  assert.deepEqual(run.counts(), [specs, 1, 0, specs]);
  assert.equal(run.up(), 'b1');
};

/**
 * Makes a nested supervisor exceed its restart intensity, which is the only way for a child to exit with `shutdown` by
 * itself.
 */
const givesUp = async (h: Harness, restart: Restart): Promise<Run> => {
  const inner = group({ name: 'inner', intensity: 0, children: h.children('a') });
  const run = await h.start({ children: [supervisor(inner, { restart, backoff: atOnce }), h.child('b')] });
  run.do('a', 'crash');
  const line = `inner shutdown → ${restart === 'permanent' ? 'restart' : 'stay down'}`;
  await run.waitForLine(line);
  return run;
};

export const restartTypes: Cases = {
  'external_start_no_progress_log: Starting a child by command is not logged, but its crash is.': async (h) => {
    const run = await h.start();
    const { lines } = run.stage;
    const before = lines.length;
    await run.startChild(h.child('a'));
    // `loop_busy` is caused by load on the machine, not by the child.
    const logLines = lines.slice(before).filter(({ action, level }) => level !== 'debug' && action !== 'loop_busy');
    assert.deepEqual(logLines, []);
    run.do('a', 'crash');
    await run.running('a', 2);
    const [line] = run.lines('unit_exited');
    const { stack, ...fields } = line?.fields ?? {};
    assert.deepEqual(fields, { unit: 'node-1/a', reason: boom, next: 'restart' });
    assert.match(String(stack), /^Error: boom\n {4}at /);
    assert.equal(line?.level, 'warn');
    assert.equal(run.lines('actor_crashed').length, 1);
  },
  'permanent_normal: A permanent child is restarted after a normal exit.': (h) => restarted(h, finishes),
  'transient_normal: A transient child stays down after a normal exit and keeps its specification.': (h) =>
    staysDown(h, 'transient', finishes, 2),
  'temporary_normal: A temporary child is removed after a normal exit.': (h) => staysDown(h, 'temporary', finishes, 1),
  'permanent_shutdown: A permanent child is restarted after it exits with `shutdown`.': async (h) => {
    const run = await givesUp(h, 'permanent');
    await run.running('inner', 2);
    await run.running('a', 1);
    assert.equal(run.times('start a'), 2);
    assert.equal(run.times('start b'), 1);
  },
  'transient_shutdown: A transient child stays down after it exits with `shutdown` and keeps its specification.':
    async (h) => {
      const run = await givesUp(h, 'transient');
      assert.deepEqual(run.counts(), [2, 1, 1, 1]);
      assert.equal(run.status('inner'), 'stopped');
    },
  'temporary_shutdown: A temporary child is removed after it exits with `shutdown`.': async (h) => {
    const run = await givesUp(h, 'temporary');
    assert.deepEqual(run.counts(), [1, 1, 0, 1]);
    assert.equal(run.status('a'), 'gone');
  },
  // A tree replaces OTP's application. The error contains the reason, and the log contains the path.
  'faulty_application_shutdown: When a deeply nested child fails to start, the caller gets the original reason and the log names the child.':
    async (h) => {
      const run = await h.open({ b: { start: 'fail' } });
      const inner = group({ name: 'inner', children: h.children('a', 'b') });
      const { reason } = await run.fails(run.start(group({ children: [supervisor(inner)] })), 'CHILD_NOT_STARTED');
      assert.equal(reason?.type === 'error' && reason.message, 'boom');
      const exitedChildren = run.lines('unit_exited').map(({ fields }) => fields.unit);
      assert.deepEqual(exitedChildren, ['node-1/b', 'node-1/inner', 'node-1/group']);
    },
  'permanent_abnormal: A permanent child that crashes is restarted.': (h) => restarted(h, crashes),
  'transient_abnormal: A transient child that crashes is restarted.': (h) => transientRestarted(h, crashes),
  'temporary_abnormal: A temporary child that crashes is removed.': (h) => staysDown(h, 'temporary', crashes, 1),
  'temporary_bystander: A temporary child that is stopped by a group restart is not restarted.': async (h) => {
    for (const strategy of ['one_for_all', 'rest_for_one'] as const) {
      const run = await h.start({ strategy, children: [h.child('a'), h.child('b', { restart: 'temporary' })] });
      run.do('a', 'crash');
      await run.running('a', 2);
      assert.deepEqual(run.orders(), ['start a', 'start b', 'stop b', 'start a']);
      assert.deepEqual(run.counts(), [1, 1, 0, 1]);
    }
  },
};
