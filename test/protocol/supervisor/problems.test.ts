/** Tests which actors are reported as having a problem, and why. */
import { expect, it } from 'vitest';
import { healthReportOf } from '../../../cluster/status/health.ts';
import { asApplicationRoot } from '../../../cluster/status/view.ts';
import type { ProgramEnvelope } from '../../../protocol/programs/reports.ts';
import { actorProblemOf, missingWorkerWarnings, problemsOf } from '../../../protocol/supervisor/problems.ts';
import { actorWarnings, clusterWarnings } from '../../../visualizer/webUi/overview/warnings.ts';
import { buildRows } from '../../../visualizer/webUi/programs/runs.ts';
import { buildActorRows } from '../../../visualizer/webUi/tree/rows.ts';
import { childOf, nodeOf, silentNode, treeOf, viewOf } from '../../support/cluster/clusterViews.ts';

const crash = { type: 'error', detail: 'error(CRASH): no route' } as const;

it('reports the worst problem of each actor, ranking down above blocked, behind and restarted', () => {
  const actors = [
    childOf('a/failed', { status: 'failed', lastExit: crash, mailbox: 500 }),
    childOf('a/hangs', { mailbox: 1, oldestMs: 12_000 }),
    childOf('a/behind', { mailbox: 101, restarts: 1, lastExit: crash }),
    childOf('a/restarted', { restarts: 3, uptimeMs: 4_000, lastExit: crash }),
  ];
  expect(actors.map((actor) => actorProblemOf(actor))).toEqual([
    { rank: 4, text: 'has failed and will not be restarted: error(CRASH): no route' },
    { rank: 3, text: 'is blocked: 1 message queued', sinceMs: 12_000 },
    { rank: 2, text: 'is behind: 101 messages queued' },
    { rank: 1, text: 'was restarted 3 times: error(CRASH): no route', sinceMs: 4_000 },
  ]);
});

it('reports a restarting actor, but not its application', () => {
  const children = [childOf('shop/poller', { status: 'restarting' })];
  const root = asApplicationRoot(childOf('shop', { actor: 'node', status: 'restarting', children }));
  expect(root.status).toBe('running');
  expect(problemsOf([root]).map(({ text }) => text)).toEqual(['shop/poller is down and restarting']);
});

it('reports a growing mailbox before it is large', () => {
  const actor = childOf('a/b', { mailbox: 30 });
  expect([actorProblemOf(actor), actorProblemOf(actor, 20)]).toEqual([undefined, undefined]);
  expect(actorProblemOf(actor, 5)?.text).toBe('cannot keep up: 30 messages queued, up from 5 a minute ago');
});

it('ignores intentional exits and old restarts', () => {
  expect(actorProblemOf(childOf('a/b', { status: 'stopped' }))).toBeUndefined();
  expect(actorProblemOf(childOf('a/b', { restarts: 1, lastExit: { type: 'shutdown' } }))).toBeUndefined();
  expect(actorProblemOf(childOf('a/b', { restarts: 1, uptimeMs: 3_600_000, lastExit: crash }))).toBeUndefined();
});

it('the web UI lists cluster problems before actor problems, each linked to the relevant statechart', () => {
  const stopped = { ...silentNode('device-1'), process: childOf('device-1', { status: 'stopped' }) };
  const mat = childOf('validator-1/mat', { restarts: 2, lastExit: crash });
  const nodes = [
    nodeOf('validator-1', { tree: childOf('validator-1', { children: [mat] }) }),
    nodeOf('validator-2', { tree: treeOf('validator-2', 'leading') }),
    stopped,
  ];
  const view = viewOf(nodes);
  expect(
    clusterWarnings(view, healthReportOf(view, false), buildActorRows(view)).map(({ id, name, text }) => [
      id,
      `${name} ${text}`,
    ]),
  ).toEqual([
    ['device-1/epoch', 'device-1 is stopped'],
    ['validator-1/mat', 'validator-1/mat was restarted 2 times: error(CRASH): no route'],
  ]);
});

it('a crashed application is one warning, linked to the statechart of the failed actor', () => {
  const error = { name: 'TypeError', message: 'rows is null' };
  const actor = (number: number, status: string): ProgramEnvelope => {
    const snapshot = { value: 'busy', tags: [], status, ...(status === 'error' && { error }) };
    return { v: 1, type: '@xstate.actor', actor: `run/${number}`, name: 'jobs', atMs: 1, definition: 'jobs', snapshot };
  };
  const about = { id: 'run', name: 'worker.mjs', runtime: 'node', startedAtMs: 1 } as const;
  const run = { ...about, isConnected: false, end: { code: 1, error } };
  const concerns = actorWarnings(buildRows([run], [actor(1, 'active'), actor(2, 'error')]));
  expect(concerns.map(({ id, name, text }) => [id, `${name} ${text}`])).toEqual([
    ['run/2', 'worker.mjs ended with TypeError: rows is null'],
  ]);
});

it('warns about a pool only while no process runs its workers', () => {
  const web = childOf('web/mail', { isPool: true, storageId: 'mail', state: 'submits only' });
  const worker = childOf('worker/mail', { isPool: true, storageId: 'mail', state: '0 of 2 busy' });
  expect(missingWorkerWarnings([web, worker])).toEqual([]);
  const others = [
    { ...worker, status: 'stopped' as const },
    { ...worker, storageId: 'build' },
  ];
  expect(missingWorkerWarnings([web, ...others])).toEqual([expect.stringContaining('web/mail has no workers')]);
});
