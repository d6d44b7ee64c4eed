/** OTP cases 72 to 82: counting children, removing their specifications, and staying responsive in a restart loop. */
import assert from 'node:assert/strict';
import type { Restart } from '../../runtime/supervisor/model.ts';
import { type ChildDefinition, supervisor } from '../../runtime/supervisor/tree.ts';
import type { Cases } from './case.ts';
import { atOnce, type Group, group, type Harness, type Run } from './harness.ts';

/** A backoff that is longer than any case, so that a crashed child stays in `restarting`. */
const longBackoff = { minMs: 300_000, maxMs: 300_000, jitter: 0, resetAfterMs: 600_000 };

// ── Removing specifications ─────────────────────────────────────────────────

const endings = ['killed', 'finished', 'crashed', 'terminated'] as const;

const exitActions: Readonly<Record<(typeof endings)[number], (run: Run, name: string) => unknown>> = {
  killed: (run, name) => run.kill(name),
  finished: (run, name) => run.finish(name),
  crashed: (run, name) => run.do(name, 'crash'),
  terminated: (run, name) => run.terminate(name),
};

// ── A restart that keeps failing ────────────────────────────────────────────

/** A short backoff, so that a case sees several retries. */
const shortBackoff = { minMs: 20, maxMs: 20, jitter: 0, resetAfterMs: 60_000 };

/** Crashes a child, and waits until a restart has failed and the child is in backoff. */
const hangs = async (run: Run, name: string): Promise<void> => {
  const starts = run.times(`start ${name}`);
  run.do(name, 'crash');
  const again = (): boolean => run.times(`start ${name}`) > starts && run.status(name) === 'restarting';
  await run.until(`the restart of ${name} to be retried`, again);
};

const outcomeCodes = async (run: Run, pendingReplies: readonly Promise<unknown>[]): Promise<readonly string[]> => {
  const settled = await run.wait(Promise.allSettled(pendingReplies));
  return settled.map((result) => (result.status === 'rejected' ? (result.reason as { code: string }).code : 'done'));
};

const hangingLoop = async (h: Harness, options: Group, behind: readonly string[] = []): Promise<void> => {
  const run = await h.start({ intensity: 1_000_000, ...options });
  const { system } = run;
  run.plan('a', { start: 'fail' });
  await hangs(run, 'a');
  // Send all commands before the next retry.
  const pendingReplies = [system.startChild('group', h.child('a')), system.restartChild('a'), system.deleteChild('a')];
  assert.equal(run.counts()[0], 2);
  const terminated = system.terminateChild('a');
  assert.deepEqual(await outcomeCodes(run, pendingReplies), ['ALREADY_PRESENT', 'RESTARTING', 'RESTARTING']);
  await run.wait(terminated);
  await run.stage.pass(100);
  for (const name of behind) assert.equal(run.status(name), 'stopped', `${name} was to start with a`);
  const starts = run.times('start a');
  await run.fails(system.restartChild('a'), 'CHILD_NOT_STARTED');
  assert.equal(run.times('start a'), starts + 1);
  run.unplan('a');
  await run.restart('a');
  await run.running('a', starts + 2);
  run.plan('a', { start: 'fail' });
  await hangs(run, 'a');
  await run.stop();
};

export const bookkeeping: Cases = {
  'count_children: Dynamic children are counted as they are added and removed.': async (h) => {
    const count = Math.ceil(h.many / 4);
    const run = await h.start(h.pool());
    await run.startMany(count);
    assert.deepEqual(run.counts(), [count, count, 0, count]);
    await run.terminate('many-1');
    assert.deepEqual(run.counts(), [count - 1, count - 1, 0, count - 1]);
  },
  'count_children_supervisor: Supervisors and workers are counted separately, including stopped ones.': async (h) => {
    const inner = supervisor(group({ name: 'inner', children: h.children('c') }));
    const run = await h.start({ children: [inner, ...h.children('a', 'b')] });
    assert.deepEqual(run.counts(), [3, 3, 1, 2]);
    await run.terminate('inner');
    assert.deepEqual(run.counts(), [3, 2, 1, 2]);
    await run.wait(run.system.deleteChild('inner'));
    assert.deepEqual(run.counts(), [2, 2, 0, 2]);
  },
  'count_restarting_children: A child in backoff counts as a specification but not as active.': async (h) => {
    const run = await h.start(h.pool({ backoff: longBackoff }));
    await run.startMany(2);
    run.do('many-1', 'crash');
    await run.until('the child to be in backoff', () => run.status('many-1') === 'restarting');
    assert.deepEqual(run.counts(), [2, 1, 0, 2]);
  },
  // OTP's callback module corresponds to a definition, which is identified by its name.
  'get_callback_module: The definition of every running child can be queried.': async (h) => {
    const run = await h.start({ children: [h.child('a', { name: 'other' })] });
    assert.equal(run.node('group')?.actor, 'supervisor');
    assert.equal(run.node('other')?.actor, 'a');
    const { operator, world } = run.stage;
    const { name } = world.identity;
    const pendingReply = operator.ask(name, 'actor.definition', { id: `${name}/other` });
    const { actor, definition } = (await run.wait(pendingReply)) as {
      actor: string;
      definition: { initial: string };
    };
    assert.deepEqual([actor, definition.initial], ['a', 'up']);
  },
  // OTP compares the supervisors' memory use. This case looks for each child's input instead.
  'do_not_save_start_parameters_for_temporary_children: The input of a temporary child is discarded, while that of other children is kept for their next start.':
    async (h) => {
      const run = await h.start();
      const restarts: readonly Restart[] = ['permanent', 'transient', 'temporary'];
      for (const restart of restarts) await run.startChild(h.named(restart, { restart, input: { extra: restart } }));
      for (const restart of restarts) run.finish(restart);
      await run.running('permanent', 2);
      await run.waitForLine('transient normal → stay down');
      await run.waitForLine('forget temporary');
      await run.restart('transient');
      for (const name of ['permanent', 'transient'])
        assert.deepEqual(await run.context(name), { count: 0, extra: name });
      await run.fails(run.system.restartChild('temporary'), 'NOT_FOUND');
      assert.equal(await run.rulesOf('temporary'), undefined);
      assert.ok(!JSON.stringify(await run.context('group')).includes('"temporary"'));
    },
  'do_not_save_child_specs_for_temporary_children: The specification of a temporary child is removed after any exit, with any strategy.':
    async (h) => {
      const strategies = { one: 'one_for_one', all: 'one_for_all', rest: 'rest_for_one' } as const;
      const below = ([name, strategy]: readonly [string, Group['strategy'] & string]): ChildDefinition => {
        const children = endings.map((ending) => h.named(`${name}-${ending}`, { restart: 'temporary' }));
        return supervisor(group({ name, strategy, children }));
      };
      const run = await h.start({ children: Object.entries(strategies).map(below) });
      const names = Object.keys(strategies);
      for (const name of names) for (const ending of endings) await exitActions[ending](run, `${name}-${ending}`);
      for (const name of names) await run.until(`${name} to have no children`, () => run.counts(name)[0] === 0);
      assert.equal(run.history.filter((line) => line.startsWith('forget')).length, names.length * endings.length);
      assert.ok(!run.history.some((line) => line.includes('→ restart')));
    },
  // This counts decisions instead of measuring time. decide.cost.test.ts covers the cost of one decision.
  'simple_one_for_one_scale_many_temporary_children: The work per temporary dynamic child is independent of the number of siblings.':
    async (h) => {
      const decisionsFor = async (count: number): Promise<number> => {
        const run = await h.start(h.pool({ restart: 'temporary' }));
        const { decisions } = run;
        await run.startMany(count);
        for (let n = 1; n <= count; n++) run.finish(`many-${n}`);
        await run.until('all children to be removed', () => run.counts()[0] === 0);
        return (run.decisions - decisions) / count;
      };
      assert.equal(await decisionsFor(h.many), await decisionsFor(Math.ceil(h.many / 8)));
    },
  // Every child has a cluster-wide id, so no name needs to be registered.
  'simple_global_supervisor: A reference stays valid when its child or the supervisor is killed.': async (h) => {
    const inner = group({ name: 'inner', children: h.children('a') });
    const run = await h.start({ children: [supervisor(inner, { backoff: atOnce })] });
    const ref = run.ref('a');
    await run.kill('a');
    await run.running('a', 2);
    await run.kill('inner');
    await run.running('inner', 2);
    await run.running('a', 1);
    assert.equal(ref.send({ type: 'count' }), true);
    assert.deepEqual((await run.wait(ref.snapshot())).context, { count: 1, extra: '' });
  },
  'hanging_restart_loop: In a restart loop, the supervisor stays responsive, the child can be terminated, and the supervisor can be stopped.':
    (h) => hangingLoop(h, { children: [h.child('b'), h.child('a', { backoff: shortBackoff })] }),
  'hanging_restart_loop_rest_for_one: With rest_for_one, the children waiting for a looping restart stay down when that child is terminated.':
    (h) =>
      hangingLoop(h, { strategy: 'rest_for_one', children: [h.child('a', { backoff: shortBackoff }), h.child('b')] }, [
        'b',
      ]),
  'hanging_restart_loop_simple: A dynamic child in a restart loop can be terminated and is then removed.': async (
    h,
  ) => {
    const run = await h.start(h.pool({ backoff: shortBackoff }, { intensity: 1_000_000 }));
    const { system } = run;
    await run.startMany(3);
    run.plan('many', { start: 'fail' });
    await hangs(run, 'many-1');
    const again = run.startOne({ name: 'many-1' });
    const pendingReplies = [again, system.restartChild('many-1'), system.deleteChild('many-1')];
    assert.deepEqual(await outcomeCodes(run, pendingReplies), ['ALREADY_PRESENT', 'NOT_ALLOWED', 'NOT_ALLOWED']);
    await run.terminate('many-1');
    assert.deepEqual(run.counts(), [2, 2, 0, 2]);
    await hangs(run, 'many-2');
    await run.stop();
  },
};
