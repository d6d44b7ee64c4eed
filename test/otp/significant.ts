/** OTP cases 58 to 71: significant children, whose exit may shut down their supervisor. */
import assert from 'node:assert/strict';
import type { AutoShutdown, Restart } from '../../runtime/supervisor/model.ts';
import { type ChildDefinition, supervisor } from '../../runtime/supervisor/tree.ts';
import type { Cases } from './case.ts';
import type { ChildName } from './child.ts';
import { type Group, group, type Harness, type Options, type Run, expectDefinitionError } from './harness.ts';

const modes: readonly AutoShutdown[] = ['never', 'any', 'all'];

/** Defines a temporary nested supervisor, whose exit does not affect the one under test. */
const below = (options: Group & { readonly name: string }): ChildDefinition =>
  supervisor(group(options), { restart: 'temporary' });

/** Defines one supervisor for each `autoShutdown` mode, each with two children that are not significant. */
const ofEachMode = (h: Harness, restart: Restart): readonly ChildDefinition[] =>
  modes.map((mode) =>
    below({
      name: mode,
      autoShutdown: mode,
      children: [h.named(`${mode}-1`, { restart }), h.named(`${mode}-2`, { restart })],
    }),
  );

/** Asserts that a child's exit has shut down its supervisor. */
const endsGroup = async (run: Run, child: string, name: string, reason = 'normal'): Promise<void> => {
  await run.waitForLine(`exit ${name} shutdown`);
  assert.equal(run.times(`${child} ${reason} → end group`), 1);
  assert.equal(run.status(name), 'gone');
};

const exitsWithoutEffect = async (run: Run, child: string, name: string): Promise<void> => {
  run.finish(child);
  await run.waitForLine(`${child} normal → stay down`);
  assert.equal(run.status(name), 'running');
};

// ── Changing the mode at run time ───────────────────────────────────────────

const names: readonly ChildName[] = ['a', 'b', 'c'];

const inMode = (h: Harness, autoShutdown: AutoShutdown): Group => ({
  autoShutdown,
  children: names.map((name) => h.child(name, { restart: 'transient', significant: autoShutdown !== 'never' })),
});

/**
 * Each row lists the children that exit without effect before and after the change, and the child whose exit then shuts
 * the group down.
 */
const upgrades: readonly (readonly [
  from: AutoShutdown,
  to: AutoShutdown,
  before: string,
  after: string,
  last?: string,
])[] = [
  ['never', 'any', 'a', '', 'b'],
  ['any', 'never', '', 'abc'],
  ['never', 'all', 'a', 'b', 'c'],
  ['all', 'never', 'a', 'bc'],
  ['any', 'all', '', 'ab', 'c'],
  ['all', 'any', 'a', '', 'b'],
];

const upgraded = ([from, to, before, after, last]: (typeof upgrades)[number]): readonly [string, Cases[string]] => [
  `significant_upgrade_${from}_${to}: Existing children follow a change of autoShutdown at run time.`,
  async (h) => {
    const run = await h.start(inMode(h, from));
    for (const name of before) await exitsWithoutEffect(run, name, 'group');
    run.change(inMode(h, to));
    assert.equal((await run.rules()).autoShutdown, to);
    for (const name of after) await exitsWithoutEffect(run, name, 'group');
    if (last === undefined) return;
    run.finish(last);
    await endsGroup(run, last, 'group');
  },
];

export const significant: Cases = {
  'nonsignificant_temporary: Temporary children that are not significant never shut down their supervisor.': async (
    h,
  ) => {
    const run = await h.start({ children: ofEachMode(h, 'temporary') });
    for (const mode of modes) {
      run.finish(`${mode}-1`);
      run.do(`${mode}-2`, 'crash');
    }
    for (const mode of modes) await run.until(`${mode} to have no children`, () => run.counts(mode)[0] === 0);
    assert.equal(run.up(), 'never1 any1 all1');
  },
  'nonsignificant_transient: Transient children that are not significant never shut down their supervisor.': async (
    h,
  ) => {
    const run = await h.start({ children: ofEachMode(h, 'transient') });
    for (const mode of modes) {
      run.finish(`${mode}-1`);
      run.do(`${mode}-2`, 'crash');
    }
    for (const mode of modes) {
      await run.running(`${mode}-2`, 2);
      await run.waitForLine(`${mode}-1 normal → stay down`);
      assert.deepEqual(run.counts(mode), [2, 1, 0, 2]);
    }
    assert.equal(run.up(), 'never1 any1 all1');
  },
  'significant_temporary: Any exit of the first (`any`) or last (`all`) significant temporary child shuts down its supervisor, but a terminate command does not.':
    async (h) => {
      const significant = { restart: 'temporary', significant: true } as const;
      const ofMode = (name: string, autoShutdown: AutoShutdown) =>
        below({ name, autoShutdown, children: [h.named(`${name}-1`, significant), h.named(`${name}-2`, significant)] });
      const run = await h.start({ children: [ofMode('any', 'any'), ofMode('all', 'all'), ofMode('told', 'any')] });
      run.do('any-1', 'crash');
      await endsGroup(run, 'any-1', 'any', 'error(CRASH): boom');
      assert.equal(run.times('stop any-2'), 1);
      await exitsWithoutEffect(run, 'all-1', 'all');
      run.finish('all-2');
      await endsGroup(run, 'all-2', 'all');
      await run.terminate('told-1');
      await run.terminate('told-2');
      assert.equal(run.up(), 'told1');
    },
  'significant_transient: A significant transient child is restarted after a crash, and only its normal exit shuts down its supervisor.':
    async (h) => {
      const significant = { restart: 'transient', significant: true } as const;
      const ofMode = (name: 'any' | 'all') =>
        below({
          name,
          autoShutdown: name,
          children: [h.named(`${name}-1`, significant), h.named(`${name}-2`, significant)],
        });
      const run = await h.start({ children: [ofMode('any'), ofMode('all')] });
      run.do('any-1', 'crash');
      await run.running('any-1', 2);
      run.finish('any-1');
      await endsGroup(run, 'any-1', 'any');
      await exitsWithoutEffect(run, 'all-1', 'all');
      run.do('all-2', 'crash');
      await run.running('all-2', 2);
      run.finish('all-2');
      await endsGroup(run, 'all-2', 'all');
    },
  'significant_simple: A dynamic supervisor rejects autoShutdown and significant children.': async (h) => {
    for (const autoShutdown of ['any', 'all'] as const)
      expectDefinitionError(() => group(h.pool({ restart: 'transient' }, { autoShutdown })), /autoShutdown/);
    expectDefinitionError(() => group(h.pool({ restart: 'transient', significant: true })), /a dynamic child cannot be significant/);
    const run = await h.start(h.pool({ restart: 'transient' }, { autoShutdown: 'never' }));
    await run.startOne();
    await exitsWithoutEffect(run, 'many-1', 'group');
  },
  'significant_bystander: Significant children that are stopped by a group restart do not shut down their supervisor.':
    async (h) => {
      const ofStrategy = (name: string, strategy: Group['strategy'] & string) =>
        below({
          name,
          strategy,
          autoShutdown: 'any',
          children: [
            h.named(`${name}-1`),
            h.named(`${name}-2`, { restart: 'temporary', significant: true }),
            h.named(`${name}-3`, { restart: 'transient', significant: true }),
          ],
        });
      const run = await h.start({ children: [ofStrategy('all', 'one_for_all'), ofStrategy('rest', 'rest_for_one')] });
      for (const name of ['all', 'rest']) {
        run.do(`${name}-1`, 'crash');
        await run.running(`${name}-3`, 2);
        assert.equal(run.up(name), `${name}-12 ${name}-32`);
        assert.deepEqual(run.counts(name), [2, 2, 0, 2]);
      }
      assert.equal(run.up(), 'all1 rest1');
    },
  'significant_escalation: An automatic shutdown propagates upwards only if that supervisor is itself significant.':
    async (h) => {
      const chain = (name: string, options: Options) => {
        const child = h.named(`${name}-child`, { restart: 'temporary', significant: true });
        const lower = group({ name: `${name}-lower`, autoShutdown: 'any', children: [child] });
        return below({ name, autoShutdown: 'any', children: [supervisor(lower, options)] });
      };
      const significant = { restart: 'transient', significant: true } as const;
      const run = await h.start({
        children: [chain('chained', significant), chain('apart', { restart: 'transient' })],
      });
      run.finish('chained-child');
      await run.waitForLine('exit chained-lower shutdown');
      await endsGroup(run, 'chained-lower', 'chained', 'shutdown');
      run.finish('apart-child');
      await run.waitForLine('exit apart-lower shutdown');
      assert.deepEqual(run.counts('apart'), [1, 0, 1, 0]);
      assert.equal(run.up(), 'apart1');
    },
  ...Object.fromEntries(upgrades.map(upgraded)),
  'significant_upgrade_child: A running child can become significant, and an invalid combination is rejected without effect.':
    async (h) => {
      const transient = (name: ChildName, significant: boolean) => h.child(name, { restart: 'transient', significant });
      const flags = { autoShutdown: 'any' } as const;
      const run = await h.start({ ...flags, children: [transient('a', false), transient('b', false)] });
      const permanent = h.child('a', { significant: true });
      const wrong = { ...group(flags), children: [permanent] };
      assert.throws(() => run.system.changeChildren('group', wrong), { code: 'DEFINITION_INVALID' });
      assert.equal((await run.rulesOf('a'))?.significant, false);
      assert.equal(run.up(), 'a1 b1');
      run.change({ ...flags, children: [transient('a', false), transient('b', true)] });
      await exitsWithoutEffect(run, 'a', 'group');
      run.finish('b');
      await endsGroup(run, 'b', 'group');
    },
};
