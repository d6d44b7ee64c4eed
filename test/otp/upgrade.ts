/** OTP cases 83 to 93: changing rules at run time, ordering, scale, log reports and listing children. */

import assert from 'node:assert/strict';
import { renderLog } from '../../cli/commands/cluster/logs.ts';
import { createLog } from '../../runtime/observability/log/log.ts';
import { defineSupervisor } from '../../runtime/supervisor/defineSupervisor.ts';
import { type SupervisorDefinition, supervisor } from '../../runtime/supervisor/tree.ts';
import type { UncheckedLog } from '../../runtime/world/world.ts';
import { unpainted } from '../support/terminal.ts';
import type { Cases } from './case.ts';
import { group, type Harness, type Run } from './harness.ts';

/** Asserts that a change is rejected with `code` and has no effect. */
const expectChangeRejected = async (run: Run, definition: SupervisorDefinition, code: string): Promise<void> => {
  const rules = await run.rules();
  const up = run.up();
  assert.throws(() => run.system.changeChildren('group', definition), { code });
  assert.deepEqual(await run.rules(), rules);
  assert.equal(run.up(), up);
};

// ── Reports ─────────────────────────────────────────────────────────────────

/** Maximum length of a log line. Longer fields are truncated. */
const lineMax = 10_000;

/** Returns the log lines of a crash whose message is very long and contains control characters. */
const reported = async (h: Harness): Promise<readonly string[]> => {
  const run = await h.start({ children: h.children('a') });
  run.do('a', 'long');
  await run.running('a', 2);
  const written: string[] = [];
  const log = createLog({
    node: 'node-1',
    clock: run.stage.world.clock,
    destination: { write: (line) => written.push(line) },
  });
  const crashLines = [...run.lines('actor_crashed'), ...run.lines('unit_exited')];
  assert.equal(crashLines.length, 2);
  for (const { level, action, fields } of crashLines) (log as unknown as UncheckedLog)[level](action, fields);
  return written;
};

// ── Listing children ────────────────────────────────────────────────────────

const listed = (run: Run): readonly string[] =>
  run.system.whichChildren('group').map(({ id, kind, status }) => `${id} ${kind} ${status}`);

export const upgrade: Cases = {
  'code_change: A change adds new children without starting them and keeps omitted ones running. An invalid change has no effect.':
    async (h) => {
      const run = await h.start({ intensity: 1, children: h.children('a', 'b') });
      const children = [h.child('c'), h.child('b', { shutdown: 'kill' })];
      run.change({ intensity: 3, strategy: 'rest_for_one', children });
      assert.deepEqual(run.counts(), [3, 2, 0, 3]);
      assert.equal(run.status('c'), 'stopped');
      assert.equal(run.up(), 'b1 a1');
      const { strategy, intensity } = await run.rules();
      assert.deepEqual([strategy, intensity], ['rest_for_one', 3]);
      await expectChangeRejected(run, { ...group(), intensity: -1 }, 'DEFINITION_INVALID');
      await expectChangeRejected(run, { ...group(), children: [...children, ...children] }, 'DEFINITION_INVALID');
      await run.restart('c');
      await run.stop();
      assert.deepEqual(run.orders().slice(2), ['start c', 'stop a', 'kill b', 'stop c']);
    },
  'code_change_map: A change resets omitted options to their defaults, and a running child uses its new definition from its next start.':
    async (h) => {
      const run = await h.start({ intensity: 7, strategy: 'one_for_all', children: h.children('a', 'b') });
      const next = { name: 'group', strategy: 'one_for_one' } as const;
      const children = [h.child('a', { input: { extra: 'new' } })];
      run.system.changeChildren('group', defineSupervisor({ ...next, children }));
      const { strategy, intensity, periodMs } = await run.rules();
      assert.deepEqual([strategy, intensity, periodMs], ['one_for_one', 5, 10_000]);
      assert.deepEqual(await run.context('a'), { count: 0, extra: '' });
      run.do('a', 'crash');
      await run.running('a', 2);
      assert.deepEqual(await run.context('a'), { count: 0, extra: 'new' });
      assert.equal(run.up(), 'a2 b1');
    },
  'code_change_simple: After a template change, existing dynamic children follow the new rules with their old input, and new ones use the new template.':
    async (h) => {
      const run = await h.start(h.pool({ input: { extra: 'old' } }));
      await run.startOne();
      run.change(h.pool({ input: { extra: 'new' } }, { intensity: 0 }));
      await run.startOne();
      assert.deepEqual(await run.context('many-1'), { count: 0, extra: 'old' });
      assert.deepEqual(await run.context('many-2'), { count: 0, extra: 'new' });
      run.change(h.pool({ input: { extra: 'new' }, restart: 'temporary' }, { intensity: 0 }));
      run.do('many-2', 'crash');
      await run.until('many-2 to be removed', () => run.counts()[0] === 1);
      run.change(h.pool({ input: { extra: 'new' } }, { intensity: 1 }));
      run.do('many-1', 'crash');
      await run.running('many-1', 2);
      assert.deepEqual(await run.context('many-1'), { count: 0, extra: 'old' });
      run.do('many-1', 'crash');
      assert.equal(await run.ended(), 'exit group shutdown');
    },
  'code_change_simple_map: A change to or from `dynamic`, or to an invalid template, is rejected without effect.':
    async (h) => {
      const run = await h.start(h.pool({ input: { extra: 'old' } }));
      await run.startOne();
      await expectChangeRejected(run, group({ strategy: 'one_for_all' }), 'NOT_ALLOWED');
      await expectChangeRejected(
        run,
        { ...group(h.pool()), template: h.child('many', { shutdown: -1 }) },
        'DEFINITION_INVALID',
      );
      await run.startOne();
      assert.deepEqual(await run.context('many-2'), { count: 0, extra: 'old' });
      const secondRun = await h.start({ children: h.children('a') });
      await expectChangeRejected(secondRun, group(h.pool()), 'NOT_ALLOWED');
    },
  'order_of_children: Children start in list order and stop in reverse order, including in a group restart.': async (
    h,
  ) => {
    const run = await h.start({ strategy: 'rest_for_one', children: h.children('a', 'b', 'c') });
    run.do('a', 'crash');
    await run.running('c', 2);
    await run.stop();
    const starts = ['start a', 'start b', 'start c'];
    assert.deepEqual(run.orders(), [...starts, 'stop c', 'stop b', ...starts, 'stop c', 'stop b', 'stop a']);
  },
  // This counts decisions instead of measuring time. decide.cost.test.ts covers the cost of one decision.
  'scale_start_stop_many_children: The work to start and stop a child is independent of the number of children.':
    async (h) => {
      const decides = async (count: number): Promise<void> => {
        const names = Array.from({ length: count }, (_, index) => `child-${index}`);
        const run = await h.start({ children: names.map((name) => h.named(name)) });
        assert.deepEqual(run.counts(), [count, count, 0, count]);
        await run.stop();
        const stops = names.map((name) => `stop ${name}`).reverse();
        assert.deepEqual(run.orders(), [...names.map((name) => `start ${name}`), ...stops]);
        // There is one decision for the supervisor's start and stop, and one for each child's.
        assert.equal(run.decisions, 2 + 2 * count);
      };
      await decides(h.many);
      await decides(Math.ceil(h.many / 8));
    },
  'format_log_1: A crash report is one line of bounded length, whatever the error message is.': async (h) => {
    for (const line of await reported(h)) {
      assert.equal(line.indexOf('\n'), line.length - 1);
      assert.ok(line.length < lineMax, `${line.length} characters`);
      assert.match(line, /first line\\nsecond line/);
      assert.equal(typeof JSON.parse(line).action, 'string');
    }
  },
  'format_log_2: A rendered crash report is one line without terminal control characters.': async (h) => {
    for (const line of await reported(h)) {
      const shown = renderLog(line, unpainted);
      assert.match(shown, /first line/);
      assert.match(shown, /^[^\p{Cc}]+$/u);
      assert.ok(shown.length < lineMax, `${shown.length} characters`);
    }
  },
  'already_started_outside_supervisor: Adding a child whose name is taken elsewhere fails with that id and affects neither supervisor.':
    async (h) => {
      const run = await h.start({ children: h.children('b') });
      await run.startChild(h.child('a'), 'otp');
      const { message } = await run.fails(run.system.startChild('group', h.child('a')), 'ALREADY_PRESENT');
      assert.match(message, /'node-1\/a'/);
      assert.deepEqual(run.counts(), [1, 1, 0, 1]);
      assert.equal(run.up('otp'), 'group1 a1');
    },
  'which_children, which_child: Children are listed in reverse start order with their kind and status, and a deleted child is not found.':
    async (h) => {
      const inner = supervisor(group({ name: 'inner' }));
      const run = await h.start({ children: [h.child('a'), inner, h.child('b')] });
      assert.deepEqual(listed(run), [
        'node-1/b worker running',
        'node-1/inner supervisor running',
        'node-1/a worker running',
      ]);
      await run.terminate('a');
      assert.equal(listed(run).at(-1), 'node-1/a worker stopped');
      assert.equal(run.node('a')?.pid, null);
      await run.wait(run.system.deleteChild('a'));
      assert.equal(listed(run).length, 2);
      assert.throws(() => run.system.explain('a'), { code: 'NOT_FOUND' });
    },
  'which_children_simple_one_for_one: Dynamic children are listed by id, and an unknown supervisor is not found.':
    async (h) => {
      const run = await h.start(h.pool());
      const { id } = await run.startOne();
      await run.startOne({ name: 'own' });
      assert.equal(id, 'node-1/many-1');
      assert.deepEqual(listed(run), ['node-1/own worker running', 'node-1/many-1 worker running']);
      assert.throws(() => run.system.whichChildren('own'), { code: 'UNIT_STATE' });
      assert.throws(() => run.system.whichChildren('stranger'), { code: 'NOT_FOUND' });
    },
};
