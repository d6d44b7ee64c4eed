/** OTP cases 1 to 15: starting, declining to start, failing to start, and child specifications. */
import assert from 'node:assert/strict';
import { actor, type ChildDefinition, supervisor } from '../../runtime/supervisor/tree.ts';
import type { Cases } from './case.ts';
import { children } from './child.ts';
import { expectDefinitionError, group } from './harness.ts';

export const start: Cases = {
  'sup_start_normal: A supervisor starts and stops with `shutdown`, with or without children.': async (h) => {
    const empty = await h.start();
    assert.deepEqual(empty.counts(), [0, 0, 0, 0]);
    await empty.stop();
    const run = await h.start({ children: h.children('a', 'b') });
    assert.deepEqual(run.counts(), [2, 2, 0, 2]);
    await run.stop();
  },
  // A supervisor is data and has no `init` that could decline, so here all its children decline instead.
  'sup_start_ignore_init: A declined start is not a failure and causes no exit.': async (h) => {
    const inner = group({ name: 'inner', children: h.children('a') });
    const run = await h.start({ children: [supervisor(inner)] }, { a: { start: 'decline' } });
    assert.equal(run.status('inner'), 'running');
    assert.deepEqual(run.counts('inner'), [1, 0, 0, 1]);
    assert.ok(!run.history.some((line) => line.includes('→') || line.startsWith('exit')));
  },
  'sup_start_ignore_child: A permanent child that declines keeps its specification and does not run.': async (h) => {
    const run = await h.start({ children: h.children('a', 'b') }, { a: { start: 'decline' } });
    assert.deepEqual(run.counts(), [2, 1, 0, 2]);
    assert.equal(run.status('a'), 'stopped');
    assert.equal(run.up(), 'b1');
  },
  'sup_start_ignore_temporary_child: A temporary child that declines is removed.': async (h) => {
    const shy = h.child('a', { restart: 'temporary' });
    const run = await h.start({ children: [shy, h.child('b')] }, { a: { start: 'decline' } });
    assert.deepEqual(run.counts(), [1, 1, 0, 1]);
    assert.equal(run.status('a'), 'gone');
  },
  'sup_start_ignore_temporary_child_start_child: An added temporary child that declines is removed without an error.':
    async (h) => {
      const run = await h.start({ children: h.children('b') }, { a: { start: 'decline' } });
      await run.startChild(h.child('a', { restart: 'temporary' }));
      assert.deepEqual(run.counts(), [1, 1, 0, 1]);
    },
  'sup_start_ignore_temporary_child_start_child_simple: A temporary dynamic child that declines is removed.': async (
    h,
  ) => {
    const run = await h.start(h.pool({ restart: 'temporary' }), { many: { start: 'decline', times: 1 } });
    await run.startOne();
    assert.deepEqual(run.counts(), [0, 0, 0, 0]);
    await run.startOne();
    assert.deepEqual(run.counts(), [1, 1, 0, 1]);
  },
  'sup_start_ignore_permanent_child_start_child_simple: A permanent dynamic child that declines is removed, and the supervisor stops cleanly.':
    async (h) => {
      const run = await h.start(h.pool(), { many: { start: 'decline' } });
      await run.startOne();
      assert.deepEqual(run.counts(), [0, 0, 0, 0]);
      await run.stop();
    },
  // OTP runs `init` and checks its result. Here the definition is validated before anything runs.
  'sup_start_error_return: An invalid supervisor definition is rejected, and nothing starts.': async (h) => {
    const run = await h.open();
    const junk = { kind: 'supervisor', definition: 'junk', options: {} } as unknown as ChildDefinition;
    await run.fails(run.system.startChild('otp', junk), 'DEFINITION_INVALID');
    assert.deepEqual(run.counts('otp'), [0, 0, 0, 0]);
  },
  // The second child throws, rather than the supervisor. The stack trace is in the log, not in the error.
  'sup_start_fail: When a child throws on startup, the caller gets the error and the children already started are stopped.':
    async (h) => {
      const run = await h.open({ b: { start: 'fail' } });
      const definition = group({ children: h.children('a', 'b', 'c') });
      const { reason } = await run.fails(run.start(definition), 'CHILD_NOT_STARTED');
      assert.deepEqual({ ...reason, at: undefined }, { type: 'error', code: 'CRASH', message: 'boom', at: undefined });
      assert.deepEqual(run.orders(), ['start a', 'start b', 'stop a']);
      assert.equal(run.status('group'), 'gone');
    },
  'sup_start_child_returns_error: An added child that fails to start is removed, and the caller gets the reason.':
    async (h) => {
      const run = await h.start({ children: h.children('b') }, { a: { start: 'fail' } });
      const { message } = await run.fails(run.startChild(h.child('a')), 'CHILD_NOT_STARTED');
      assert.match(message, /boom/);
      assert.deepEqual(run.counts(), [1, 1, 0, 1]);
      assert.equal(run.up(), 'b1');
    },
  'sup_start_restart_child_returns_error: A child that was terminated and fails to start again keeps its specification and stays down.':
    async (h) => {
      const run = await h.start({ children: h.children('a') });
      await run.terminate('a');
      run.plan('a', { start: 'fail', times: 1 });
      await run.fails(run.restart('a'), 'CHILD_NOT_STARTED');
      assert.deepEqual(run.counts(), [1, 0, 0, 1]);
      assert.equal(run.status('a'), 'failed');
      await run.restart('a');
      assert.equal(run.status('a'), 'running');
    },
  'sup_start_child_returns_error_simple: A dynamic child that fails to start is removed, and the caller gets the reason.':
    async (h) => {
      const run = await h.start(h.pool(), { many: { start: 'fail' } });
      await run.fails(run.startOne(), 'CHILD_NOT_STARTED');
      assert.deepEqual(run.counts(), [0, 0, 0, 0]);
    },
  'sup_start_map: Omitted options get their defaults and can be read back, and an unknown id is not found.': async (
    h,
  ) => {
    const { isolation } = h;
    const plain = actor(children.a, { isolation });
    const run = await h.start({ children: [plain, supervisor(group({ name: 'inner' }))] });
    const worker = await run.rulesOf('a');
    assert.deepEqual([worker?.restart, worker?.shutdown, worker?.kind], ['permanent', 5_000, 'worker']);
    assert.deepEqual([worker?.significant, worker?.isolation], [false, isolation]);
    const inner = await run.rulesOf('inner');
    assert.deepEqual([inner?.restart, inner?.shutdown, inner?.kind], ['permanent', 'infinity', 'supervisor']);
    await run.fails(run.system.terminateChild('nobody'), 'NOT_FOUND');
  },
  // Ids replace pids, and stay the same across restarts.
  'sup_start_map_simple: A dynamic child can be looked up by its id.': async (h) => {
    const run = await h.start(h.pool({ restart: 'transient' }));
    const { id } = await run.startOne();
    const node = run.node(id.replace(/^.*\//, ''));
    assert.deepEqual([node?.actor, node?.status, node?.isolation], ['many', 'running', h.isolation]);
    const { template } = group(h.pool({ restart: 'transient' }));
    assert.deepEqual(template?.options.restart, 'transient');
    assert.equal(run.status('many-0'), 'gone');
  },
  'sup_start_map_faulty_specs: An incomplete or malformed specification is rejected, and so is an unknown field.':
    async (h) => {
      const { a } = children;
      const nameless = { kind: 'actor', definition: { ...a, name: undefined }, options: {} } as unknown;
      expectDefinitionError(() => group({ children: [nameless as ChildDefinition] }), /children\[0\]\.name/);
      const machineless = { kind: 'actor', definition: { ...a, machine: undefined }, options: {} } as unknown;
      expectDefinitionError(() => group({ children: [machineless as ChildDefinition] }), /children\[0\]\.machine/);
      for (const junk of ['junk', 7, null, {}])
        expectDefinitionError(() => group({ children: [junk as unknown as ChildDefinition] }), /must be created with/);
      const unknown = h.child('a', { colour: 'red' } as object);
      expectDefinitionError(() => group({ children: [unknown] }), /colour is not an option/);
    },
};
