/** Tests how `--wait` reads the supervision tree. */
import { expect, it } from 'vitest';
import { hasStarted } from '../../../../cli/commands/actors/startProgress.ts';
import type { TreeNode } from '../../../../protocol/supervisor/verbs.ts';

const child: TreeNode = {
  id: 'device-1',
  actor: 'device-1',
  state: 'running',
  status: 'running',
  restarts: 0,
  incarnation: 2,
  mailbox: 0,
  uptimeMs: 0,
  isolation: 'process',
  pid: 1,
  lastExit: { type: 'error', detail: 'invalid JSON' },
  children: [],
};

it.each<[string, Partial<TreeNode>, boolean]>([
  ['the previous incarnation', { incarnation: 1 }, false],
  ['the backoff after an earlier failure', { incarnation: 1, status: 'restarting' }, false],
  ['a node whose actors are not up yet', { state: 'starting' }, false],
  ['a node that is up after an earlier failure', {}, true],
  ['an actor in a state called starting', { id: 'device-1/epoch', state: 'starting' }, true],
  ['an actor that has finished', { status: 'stopped', lastExit: { type: 'normal' } }, true],
])('%s', (_, fields, expected) => {
  expect(hasStarted({ ...child, ...fields }, 2)).toBe(expected);
});

it.each<Partial<TreeNode>>([{ status: 'restarting' }, { status: 'failed' }, { incarnation: 3 }])(
  "%o fails with the child's error",
  (fields) => {
    expect(() => hasStarted({ ...child, ...fields }, 2)).toThrow('device-1 failed to start: invalid JSON');
  },
);
