/** Actor restarts in the timeline and in the web UI's warnings. */
import { expect, test } from 'vitest';
import { Timeline } from '../../../cluster/status/timeline.ts';
import { actorProblemOf } from '../../../protocol/supervisor/problems.ts';
import type { TreeNode } from '../../../protocol/supervisor/verbs.ts';
import { buildActorRows } from '../../../visualizer/webUi/tree/rows.ts';
import { childOf, nodeOf, silentNode, viewOf } from '../../support/cluster/clusterViews.ts';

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

test('the timeline reports each escalation once, even when a browser connects in between', () => {
  const after = (count: number) => viewWith({ escalation: { count, detail: `a/b: crash ${count}`, agoMs: 0 } });
  const [server, browser] = [new Timeline(), new Timeline()];
  for (const view of [viewWith({}), viewOf([silentNode('validator-1')]), after(1), after(1)]) server.add(view);
  browser.prependHistory(server.history);
  for (const view of [after(2), after(2)]) browser.add(view);
  expect(browser.changes.map(({ text }) => text).filter((text) => text.includes('actor-0'))).toEqual(
    [2, 1].map((count) => `validator-1/actor-0 escalated a failure of a/b: crash ${count}`),
  );
});

test("a node's restart count does not fall when it is silent or its tree forgets restarts", () => {
  const [server, browser] = [new Timeline(), new Timeline()];
  const views = [viewWith({ restarts: 5 }), viewOf([silentNode('validator-1')]), viewWith({ restarts: 5 }), viewWith()];
  const countIn = (timeline: Timeline, view: ReturnType<typeof viewOf>) =>
    buildActorRows(timeline.add(view)).find(({ id }) => id === 'validator-1')?.restarts;
  expect(views.map((view) => countIn(server, view))).toEqual([5, 5, 5, 5]);
  browser.prependHistory(server.history);
  expect(countIn(browser, viewWith(killed))).toBe(6);
});
