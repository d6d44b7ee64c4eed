/** Actor restarts in the timeline and in the web UI's warnings. */
import { expect, test } from 'vitest';
import { Timeline } from '../../../cluster/status/timeline.ts';
import { actorProblemOf } from '../../../protocol/supervisor/problems.ts';
import type { TreeNode } from '../../../protocol/supervisor/verbs.ts';
import { buildActorRows } from '../../../visualizer/webUi/tree/rows.ts';
import { childOf, nodeOf, viewOf } from '../../support/cluster/clusterViews.ts';

const killed = { restarts: 1, lastExit: { type: 'killed', detail: 'killed(SIGKILL)' }, killedBy: 'alice' } as const;
const viewWith = (...actors: Partial<TreeNode>[]) => {
  const children = actors.map((actor, i) => childOf(`validator-1/actor-${i}`, actor));
  return viewOf([nodeOf('validator-1', { tree: childOf('validator-1', { children }) })]);
};

test('the timeline reports each killed or crashed actor once, but not the siblings restarted with it', () => {
  const timeline = new Timeline();
  const after = viewWith(
    killed,
    { restarts: 1, lastExit: { type: 'error', detail: 'error(CRASH): no route' } },
    { restarts: 1, lastExit: { type: 'shutdown' } },
  );
  for (const view of [viewWith({}, {}, {}), after, after]) timeline.add(view);
  expect(timeline.changes.map(({ text }) => text)).toEqual([
    'validator-1/actor-1 was restarted: error(CRASH): no route',
    'validator-1/actor-0 was restarted after a manual kill by alice',
  ]);
});

test("a restart between the server's last poll and the browser's first one is reported", () => {
  const [server, browser] = [new Timeline(), new Timeline()];
  server.add(viewWith({}));
  browser.prependHistory(server.history);
  browser.add(viewWith(killed));
  expect(browser.changes).toHaveLength(1);
});

test('the notice of a deliberate kill names the operator and expires after a minute', () => {
  const noticeAfter = (uptimeMs: number) => actorProblemOf(childOf('a/b', { ...killed, uptimeMs }))?.text;
  expect([5_000, 61_000].map(noticeAfter)).toEqual(['was restarted after a manual kill by alice', undefined]);
});

test("a node's restart count includes the restarts of its actors", () => {
  expect(buildActorRows(viewWith({ restarts: 2 }, killed)).find(({ id }) => id === 'validator-1')?.restarts).toBe(3);
});
