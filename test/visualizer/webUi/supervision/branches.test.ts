/** Tests what the supervision tree shows for a real supervisor, and its layout. */
import { expect, test } from 'vitest';
import type { ClusterView } from '../../../../cluster/status/view.ts';
import { supervisor } from '../../../../index.ts';
import { problemsOf } from '../../../../protocol/supervisor/problems.ts';
import type { TreeNode } from '../../../../protocol/supervisor/verbs.ts';
import { rectsOverlap } from '../../../../visualizer/chart/geometry.ts';
import {
  type Branch,
  exitText,
  flattenBranches,
  hasCrashed,
  processTreeOf,
} from '../../../../visualizer/webUi/supervision/branches.ts';
import { layOutTree, type TreeFilter } from '../../../../visualizer/webUi/supervision/treeLayout.ts';
import { atOnce, group, Stage, supervise } from '../../../support/web/programs.ts';
import { treeNode } from '../../../support/web/trees.ts';

const rootOf = (children: readonly TreeNode[], fields: Partial<TreeNode> = {}): Branch => {
  const tree = treeNode('node-1', { supervision: { strategy: 'one_for_one' }, children, ...fields });
  const node = { name: 'node-1', role: undefined, process: undefined, epoch: undefined, election: undefined };
  const nodes = [{ ...node, tree, trouble: undefined }];
  const view: ClusterView = { cluster: 'lab', atMs: 0, host: undefined, hostFailure: undefined, nodes };
  return processTreeOf(view, 'node-1') as Branch;
};

const startLine = () => {
  const stage = new Stage();
  const children = ['a', 'b', 'c'].map((name) => stage.program(name));
  const line = group(children, { name: 'line', strategy: 'rest_for_one', intensity: 2, periodMs: 60_000 });
  const tree = supervise([
    supervisor(line, { backoff: atOnce }),
    stage.program('temp', {}, { restart: 'temporary' }),
    stage.program('other'),
  ]);
  tree.unit.start();
  const root = () =>
    rootOf(tree.unit.children(), { detachedCrashes: tree.unit.directory.detachedCrashes.list(tree.clock.elapsed()) });
  const incidents = () =>
    flattenBranches(root()).flatMap(({ name, incident }) => (incident ? `${name} ${incident}` : []));
  return { ...tree, stage, root, incidents };
};

test('a crash, the restarts that it causes and the spent budget are shown, and then fade', async () => {
  const { stage, incidents, node, clock } = startLine();
  expect(incidents()).toEqual([]);
  stage.ends('b');
  expect(incidents()).toEqual(['b crashed', 'c restarted']);
  expect(node('line').supervision).toEqual({
    strategy: 'rest_for_one',
    budget: { intensity: 2, periodMs: 60_000, remaining: 1 },
  });
  await clock.advance(61_000);
  expect(incidents()).toEqual([]);
  expect(node('line').supervision?.budget?.remaining).toBe(2);
});

test('a supervisor that exhausts its budget and the child that failed are shown as crashed, and the others as restarted', () => {
  const { stage, incidents } = startLine();
  for (let crash = 0; crash < 3; crash += 1) stage.ends('c');
  expect(incidents()).toEqual(['line crashed', 'a restarted', 'b restarted', 'c crashed']);
});

const noFilter: TreeFilter = { text: '', selectedId: undefined, extraPages: new Map() };
const crashed: Partial<TreeNode> = { uptimeMs: 5, restarts: 1, incarnation: 2, lastExit: { type: 'error' } };
const workers = (count: number, prefix = 'w') =>
  Array.from({ length: count }, (_, i) => treeNode(`node-1/${prefix}${i}`, i === 1_500 ? crashed : {}));
const namesIn = (root: Branch, filter: Partial<TreeFilter>) =>
  layOutTree(root, { ...noFilter, ...filter }, 1_000).cards.map((card) =>
    'branch' in card ? card.branch.name : `${card.hidden.length} more`,
  );

test('of 2,000 children, the first, the crashed and the selected ones have a card', () => {
  const root = rootOf(workers(2_000));
  expect(namesIn(root, { selectedId: 'node-1/w700' }).slice(-4)).toEqual(['w11', 'w700', 'w1500', '1986 more']);
  expect(namesIn(root, { extraPages: new Map([['node-1', 1]]) }).slice(-3)).toEqual(['w61', 'w1500', '1937 more']);
  expect(namesIn(root, { text: 'W1999' })).toEqual(['node-1', 'w1999']);
  expect(namesIn(root, { text: 'crashed' })).toEqual(['node-1', 'w1500']);
});

test.each([1_000, 340])('cards do not overlap in a pane of %i px, whatever the shape of the tree', (paneWidth) => {
  const supervisorOf = (name: string, children: readonly TreeNode[]) =>
    treeNode(`node-1/${name}`, { actor: 'supervisor', children });
  const groups = [0, 1, 2, 40].map((count) => supervisorOf(`s${count}`, workers(count, `s${count}-`)));
  const root = rootOf([...workers(2), supervisorOf('outer', [supervisorOf('inner', groups)]), treeNode('node-1/last')]);
  const { cards, height } = layOutTree(root, noFilter, paneWidth);
  expect(cards.filter((a, i) => cards.slice(0, i).some((b) => rectsOverlap(a, b)))).toEqual([]);
  expect(cards.filter((card) => card.y < 0 || card.y + card.height > height)).toEqual([]);
});

test('a temporary child that crashed keeps its card for a while, and stays in the list of crashes', async () => {
  const { stage, root, incidents, clock } = startLine();
  stage.ends('temp');
  expect(incidents()).toEqual(['temp crashed']);
  expect(namesIn(root(), {}).slice(-2)).toEqual(['temp', 'other']);
  await clock.advance(11_000);
  expect(namesIn(root(), {})).not.toContain('temp');
  expect(flattenBranches(root()).filter(hasCrashed)).toMatchObject([
    { name: 'temp', status: 'removed', lastExit: { detail: 'error(CRASH): boom' }, crashedAgoMs: 11_000 },
  ]);
});

test('a temporary child that finished leaves no trace', () => {
  const { stage, root } = startLine();
  stage.ends('temp', { type: 'normal' });
  expect(root().children.map(({ name }) => name)).toEqual(['line', 'other']);
});

test('a crash stays in the list after a sibling has restarted that child', async () => {
  const { stage, root, clock } = startLine();
  stage.ends('c');
  await clock.advance(20_000);
  stage.ends('a');
  expect(flattenBranches(root()).filter(hasCrashed)).toMatchObject([
    { name: 'a' },
    { name: 'c', lastExit: { detail: 'error(CRASH): boom' }, crashedAgoMs: 20_000, incident: 'restarted' },
  ]);
});

test('a manual kill keeps its cause after a restart and a stop', () => {
  const { unit, root } = startLine();
  unit.directory.children.get('node-1/other')?.kill('alice');
  for (const command of ['command.restart', 'command.stop'] as const) {
    unit.command(command, 'other');
    expect(flattenBranches(root()).filter(hasCrashed).map(exitText)).toEqual(['killed manually by alice']);
  }
});

test('restart counts continue after each escalation, and while the supervisor is stopped', () => {
  const { stage, node, unit } = startLine();
  const counts = () => ['line', 'c'].map((name) => node(name).restarts);
  for (const escalations of [1, 2]) {
    for (let crash = 0; crash < 3; crash += 1) stage.ends('c');
    expect(counts()).toEqual([escalations, 2 * escalations]);
  }
  unit.command('command.stop', 'line');
  expect(counts()).toEqual([2, 4]);

  const definition = unit.childSpec('line')!;
  unit.command('command.delete', 'line');
  unit.add(definition);
  expect(counts()).toEqual([0, 0]);
});

test('an escalation is a warning for ten minutes, even if the supervisor is restarted by command', async () => {
  const { stage, unit, clock } = startLine();
  for (let crash = 0; crash < 3; crash += 1) stage.ends('c');
  unit.command('command.restart', 'line');
  expect(problemsOf(unit.children())).toMatchObject([
    { text: 'node-1/line escalated a failure of node-1/c: error(CRASH): boom', isFailure: false },
  ]);
  await clock.advance(600_000);
  expect(problemsOf(unit.children())).toEqual([]);
});
