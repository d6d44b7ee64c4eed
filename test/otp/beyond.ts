/**
 * The cases that go beyond OTP. Those from 104 on cover late messages, bus outages, stored states and duplicate names.
 */
import assert from 'node:assert/strict';
import { supervisor } from '../../runtime/supervisor/tree.ts';
import { backoff } from './backoff.ts';
import type { Cases } from './case.ts';
import type { Behaviour, ChildName } from './child.ts';
import { ends } from './exits.ts';
import { expectDefinitionError, group, type Run } from './harness.ts';

/** Makes a child send a request, and returns a function that replies to it. */
const askedBy = async (run: Run, name: string): Promise<() => void> => {
  const requests: (() => void)[] = [];
  const { operator } = run.stage;
  operator.answer('epoch.get', () => {
    run.stage.happened();
    return new Promise((resolve) => requests.push(() => resolve({ epoch: 3 })));
  });
  run.do(name, 'ask');
  await run.until("the child's request", () => requests.length === 1);
  return () => requests[0]?.();
};

const cut = (run: Run, connected: boolean): void =>
  run.stage.hub.setConnected(run.stage.world.identity.name, connected);

const readCount = async (run: Run, name: string): Promise<number> =>
  ((await run.context(name)) as { readonly count: number }).count;

export const beyond: Cases = {
  ...backoff,
  ...ends,
  'stale_incarnation: A reply to an exited incarnation is dropped and counted, and does not reach the next one.':
    async (h) => {
      const run = await h.start({ children: h.children('a', 'b') });
      const answer = await askedBy(run, 'a');
      run.do('a', 'crash');
      await run.running('a', 2);
      answer();
      await run.until('the late reply to be counted', () => run.counted('late_messages_total') === 1);
      assert.equal(await readCount(run, 'a'), 0);
    },
  'bus_lost_during_restart: A child restarts during a bus outage and uses the bus once it is back.': async (h) => {
    const run = await h.start({ children: h.children('a', 'b') });
    cut(run, false);
    run.do('a', 'crash');
    await run.running('a', 2);
    cut(run, true);
    const answer = await askedBy(run, 'a');
    answer();
    await run.wait(run.ref('a').waitFor(({ context }) => context.count === 1));
    assert.equal(run.up(), 'a2 b1');
  },
  'bus_lost_during_shutdown: A shutdown completes during a bus outage, even with a request in flight.': async (h) => {
    const run = await h.start({ children: h.children('a', 'b') });
    await askedBy(run, 'a');
    cut(run, false);
    await run.stop();
    assert.deepEqual(run.orders().slice(2), ['stop b', 'stop a']);
    assert.ok(!run.history.some((line) => line.includes('→')));
  },
  'snapshot_rejected_by_version: A child whose state cannot be migrated does not start, and its state is kept for a rollback.':
    async (h) => {
      const durableChild = (version: 'lasting' | 'changed') => h.child(version, { name: 'kept' });
      const run = await h.start({ children: [durableChild('lasting')] });
      run.send('kept', { type: 'count' });
      assert.equal(await readCount(run, 'kept'), 1);
      await run.terminate('kept');
      await run.restart('kept');
      assert.equal(await readCount(run, 'kept'), 1);
      run.change({ children: [durableChild('changed')] });
      await run.terminate('kept');
      await assert.rejects(run.restart('kept'), /of version 1, not 2/);
      run.change({ children: [durableChild('lasting')] });
      await run.restart('kept');
      assert.equal(await readCount(run, 'kept'), 1);
    },
  'one_name_twice: Only one of two supervisors gets a contested name, and the other can use it once it is free.':
    async (h) => {
      const pair = (left: readonly ChildName[], right: readonly ChildName[]) => [
        supervisor(group({ name: 'left', children: h.children(...left) })),
        supervisor(group({ name: 'right', children: h.children(...right) })),
      ];
      expectDefinitionError(() => group({ children: pair(['a'], ['a']) }), /name 'a', which is already used/);
      const run = await h.start({ children: pair([], []) });
      const claims = ['left', 'right'].map((parent) => run.system.startChild(parent, h.child('a')));
      const settled = await run.wait(Promise.allSettled(claims));
      assert.deepEqual(
        settled.map((result) => (result.status === 'rejected' ? (result.reason as { code: string }).code : 'started')),
        ['started', 'ALREADY_PRESENT'],
      );
      await run.terminate('a');
      await run.wait(run.system.deleteChild('a'));
      await run.startChild(h.child('a'), 'right');
      assert.deepEqual([run.up('left'), run.up('right')], ['', 'a1']);
    },
  // The unhandled rejection is omitted for inline children, because it would reach the test runner.
  // test/runtime/core/instance/attribution.integration.test.ts covers it in a separate process.
  'async_crash: An exception in a timer, a rejection or an unhandled rejection restarts only the child that caused it.':
    async (h) => {
      const run = await h.start({ children: h.children('a', 'b') });
      const deeds: readonly Behaviour[] = ['crashLater', 'reject', ...(h.isInline ? [] : ['stray' as const])];
      for (const [index, deed] of deeds.entries()) {
        run.do('a', deed);
        await run.running('a', index + 2);
      }
      assert.equal(run.times('a error(CRASH): boom → restart'), deeds.length);
      assert.equal(run.up(), `a${deeds.length + 1} b1`);
    },
};
