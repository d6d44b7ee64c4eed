/** Additional cases 98 to 103: the ways in which threads and processes exit, which OTP's processes do not have. */
import assert from 'node:assert/strict';
import { isAlive } from '../support/alive.ts';
import { until } from '../support/until.ts';
import type { Cases } from './case.ts';
import { boom, type Harness, type Options, type Run } from './harness.ts';

/** Asserts that only `a` was restarted, with the given reason. */
const restartedAs = async (run: Run, reason: string): Promise<void> => {
  await run.running('a', 2);
  assert.equal(run.times(`a ${reason} → restart`), 1);
  assert.equal(run.up(), 'a2 b1');
};

const startWithSibling = (h: Harness, options: Options = {}): Promise<Run> =>
  h.start({ children: [h.child('a', options), h.child('b')] });

/** This timeout is shorter than in other cases, because the case waits for it to expire. */
const hungMs = 2_000;

export const ends: Cases = {
  // A process gets SIGKILL. Other children are killed by command, because a signal would kill the test runner.
  'killed_child: A killed child is restarted, and its exit reason names the signal.': async (h) => {
    const run = await startWithSibling(h);
    if (h.isolation === 'process') run.do('a', 'killSelf');
    else await run.kill('a');
    await restartedAs(run, 'killed(SIGKILL)');
  },
  // An inline child has no messages in flight. It crashes, and later messages are queued for its next incarnation.
  'exit_with_pending_messages: Each message to an exiting child is handled once or becomes a dead letter, and the fatal one is not redelivered.':
    async (h) => {
      const run = await startWithSibling(h);
      run.do('a', h.isInline ? 'crash' : 'exit3');
      for (let n = 0; n < 3; n++) run.send('a', { type: 'count' });
      await restartedAs(run, h.isInline ? boom : 'error(EXIT_3): ended with code 3');
      const { count } = (await run.context('a')) as { readonly count: number };
      const { letters } = run.system.deadLetters({ id: 'a' });
      const died = letters.filter(({ reason }) => reason === 'crashed').map(({ event }) => event as { type: string });
      assert.equal(died[0]?.type, 'do');
      // When a process exits without a report, it is unknown which messages it had started to handle.
      if (h.isolation !== 'process') assert.equal(died.length, 1);
      assert.equal(count + letters.length, 4);
    },
};

/** Cases for threads and processes only, because they would terminate or block the test runner if run inline. */
export const isolatedOnly: Cases = {
  'hung_child: A hung child is killed and restarted, and the message that it hung on becomes a dead letter.': async (
    h,
  ) => {
    const run = await startWithSibling(h, { hungAfterMs: hungMs });
    run.do('a', 'hang');
    await restartedAs(run, 'hung: node-1/a in up, event do');
    assert.equal(run.lines('unit_hung').length, 1);
    const { letters } = run.system.deadLetters({ id: 'a' });
    assert.deepEqual(
      letters.map(({ event, reason }) => [(event as { type: string }).type, reason]),
      [['do', 'crashed']],
    );
  },
  'out_of_memory: A child that runs out of memory is restarted without affecting the others.': async (h) => {
    const run = await startWithSibling(h, { heapMb: 32 });
    run.do('a', 'fill');
    await restartedAs(run, 'outOfMemory');
  },
  'exit_code_0: An unannounced exit with code 0 is abnormal, so even a transient child is restarted.': async (h) => {
    const run = await startWithSibling(h, { restart: 'transient' });
    run.do('a', 'exit0');
    await run.running('a', 2);
    const [line] = run.lines('unit_exited');
    assert.match(String(line?.fields.reason), /^error\(UNEXPECTED_EXIT\): ended with code 0/);
    assert.equal(run.up(), 'a2 b1');
  },
  'grandchild_reaped: A subprocess does not outlive the child that spawned it.': async (h) => {
    const run = await startWithSibling(h);
    run.do('a', 'spawn');
    await run.until('the process to be spawned', () => run.lines('spawned').length > 0);
    const pid = Number(run.lines('spawned')[0]?.fields.pid);
    assert.ok(isAlive(pid));
    await run.kill('a');
    await restartedAs(run, 'killed(SIGKILL)');
    await until('the spawned process to exit', () => !isAlive(pid) || undefined);
  },
};
