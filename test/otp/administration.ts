/** OTP cases 23 to 28: supervisor commands and the validation of specifications. */
import assert from 'node:assert/strict';
import { type ChildDefinition, supervisor } from '../../runtime/supervisor/tree.ts';
import type { Cases } from './case.ts';
import { expectDefinitionError, type Group, group, type Options } from './harness.ts';

export const administration: Cases = {
  // OTP also tests hibernation here, which has no equivalent, because nothing runs between two events.
  'child_adm: Children can be added, terminated, restarted, deleted, listed and counted, and each rejected command gives its reason.':
    async (h) => {
      const run = await h.start({ children: h.children('a') });
      const { system } = run;
      await run.startChild(h.child('b'));
      await run.fails(system.startChild('group', h.child('b')), 'ALREADY_STARTED');
      await run.fails(system.restartChild('b'), 'RUNNING');
      await run.fails(system.deleteChild('b'), 'RUNNING');
      await run.terminate('b');
      await run.terminate('b');
      await run.fails(system.startChild('group', h.child('b')), 'ALREADY_PRESENT');
      assert.deepEqual(run.counts(), [2, 1, 0, 2]);
      assert.deepEqual(
        system.whichChildren('group').map(({ name, status }) => `${name} ${status}`),
        ['b stopped', 'a running'],
      );
      await run.restart('b');
      assert.equal(run.up(), 'a1 b2');
      await run.terminate('b');
      await run.wait(system.deleteChild('b'));
      assert.deepEqual(run.counts(), [1, 1, 0, 1]);
      for (const command of ['terminateChild', 'restartChild', 'deleteChild'] as const)
        await run.fails(system[command]('b'), 'NOT_FOUND');
      await run.stop();
      assert.throws(() => system.whichChildren('group'), { code: 'NOT_FOUND' });
      await run.fails(system.startChild('group', h.child('b')), 'NOT_FOUND');
    },
  // Ids replace pids. Ids are flat, so a child of another supervisor is terminated by its own supervisor, and an
  // unknown id is not found.
  'child_adm_simple: A terminated dynamic child is removed and cannot be restarted or deleted. Children of other supervisors are unaffected.':
    async (h) => {
      const run = await h.start(h.pool());
      await run.startChild(h.child('a'), 'otp');
      await run.startOne();
      await run.startOne();
      await run.fails(run.system.restartChild('many-1'), 'NOT_ALLOWED');
      await run.fails(run.system.deleteChild('many-1'), 'NOT_ALLOWED');
      await run.terminate('many-1');
      await run.fails(run.system.terminateChild('many-1'), 'NOT_FOUND');
      await run.fails(run.system.terminateChild('stranger'), 'NOT_FOUND');
      assert.equal(run.up(), 'many-21');
      assert.equal(run.status('a'), 'running');
    },
  // A start returns a reference. OTP's extra return value corresponds to the machine's context.
  "extra_return: A child's input is visible in its context after the first start and after a restart.": async (h) => {
    const run = await h.start();
    const child = h.child('a', { input: { extra: 'more' } });
    await run.startChild(child);
    assert.deepEqual(await run.context('a'), { count: 0, extra: 'more' });
    await run.terminate('a');
    await run.restart('a');
    assert.deepEqual(await run.context('a'), { count: 0, extra: 'more' });
  },
  'child_specs: A specification with an invalid option, no definition or a duplicate name is rejected, even at run time.':
    async (h) => {
      const run = await h.start({ children: h.children('a') });
      const wrong: readonly (readonly [options: object, fault: RegExp])[] = [
        [{ restart: 'prestart' }, /child\.restart/],
        [{ shutdown: 'brutal' }, /child\.shutdown/],
        [{ shutdown: -1 }, /child\.shutdown/],
        [{ shutdown: Number.NaN }, /child\.shutdown/],
        [{ isolation: 'planet' }, /child\.isolation/],
        [{ name: 'no name' }, /child\.name/],
        [{ backoff: { minMs: 5, maxMs: 1, jitter: 0, resetAfterMs: 0 } }, /child\.backoff/],
        [{ mailbox: { capacity: 0 } }, /child\.mailbox\.capacity/],
      ];
      for (const [options, fault] of wrong) {
        const error = await run.fails(
          run.system.startChild('group', h.child('b', options as Options)),
          'DEFINITION_INVALID',
        );
        assert.match(error.message, fault);
      }
      await run.fails(run.system.startChild('group', { kind: 'actor' } as ChildDefinition), 'DEFINITION_INVALID');
      expectDefinitionError(() => group({ children: h.children('a', 'a') }), /name 'a', which is already used/);
      expectDefinitionError(() => group({ ...h.pool(), children: h.children('a') }), /children must be empty/);
      assert.equal(run.up(), 'a1');
      assert.deepEqual(run.orders(), ['start a']);
    },
  'child_specs_map: All faults are reported together, and a significant child is rejected if it is permanent, dynamic or without autoShutdown.':
    async (h) => {
      const significant = (restart: Options['restart'], more: Group): void => {
        group({ children: [h.child('a', { significant: true, ...(restart && { restart }) })], ...more });
      };
      for (const autoShutdown of ['any', 'all'] as const) {
        expectDefinitionError(() => significant(undefined, { autoShutdown }), /a permanent child is always restarted/);
        expectDefinitionError(
          () => significant('permanent', { autoShutdown }),
          /a permanent child is always restarted/,
        );
        significant('transient', { autoShutdown });
        significant('temporary', { autoShutdown });
      }
      expectDefinitionError(() => significant('transient', {}), /needs a supervisor with autoShutdown/);
      expectDefinitionError(
        () => significant('temporary', { autoShutdown: 'never' }),
        /needs a supervisor with autoShutdown/,
      );
      const pool = h.pool({ restart: 'transient', significant: true }, { autoShutdown: 'any' });
      expectDefinitionError(() => group(pool), /a dynamic child cannot be significant/);
      const many = h.child('a', { restart: 'sometimes', shutdown: -1 } as object);
      expectDefinitionError(() => group({ children: [many] }), /restart.*; .*shutdown/);
    },
  'sup_flags: An invalid strategy, intensity, period or autoShutdown is rejected, and so is an unknown field.': async (
    h,
  ) => {
    const wrong: readonly (readonly [flags: object, fault: RegExp])[] = [
      [{ strategy: 'none_for_one' }, /strategy/],
      [{ intensity: -1 }, /intensity/],
      [{ intensity: 1.5 }, /intensity/],
      [{ intensity: 'five' }, /intensity/],
      [{ periodMs: 0 }, /periodMs/],
      [{ periodMs: Number.NaN }, /periodMs/],
      [{ autoShutdown: 'sometimes' }, /autoShutdown/],
      [{ name: '' }, /name/],
      [{ colour: 'red' }, /colour is not an option/],
    ];
    for (const [flags, fault] of wrong) expectDefinitionError(() => group(flags as Group), fault);
    const inner = group({ name: 'inner', children: h.children('a') });
    const run = await h.start({ children: [supervisor(inner)] });
    assert.equal(run.up('inner'), 'a1');
  },
};
