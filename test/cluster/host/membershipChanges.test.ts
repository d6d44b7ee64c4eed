/** How `host` receives and stores membership changes, with real files in virtual time. */
import { cpSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fetchOfferedSnapshot } from '../../../actors/membership/snapshotUpdates.ts';
import { MemoryHub } from '../../../bus/memory.ts';
import {
  clusterPaths,
  readClusterFiles,
  readClusterMembership,
  readNkey,
} from '../../../cluster/files/clusterFiles.ts';
import { followMembership, keepNodesStarted, startJoinedNodes } from '../../../cluster/host/membershipChanges.ts';
import { createClock } from '../../../index.ts';
import { snapshotSummaryOf, withoutMember } from '../../../protocol/membership/successor.ts';
import { verbs } from '../../../protocol/verbs.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { sharedCluster } from '../../support/cluster/clusterFiles.ts';
import { signFields } from '../../support/cluster/signing.ts';
import { type Line, recordingLog } from '../../support/runtime/runtime.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const made = sharedCluster();

/** Starts `host` and two validators that hold a newer membership without the device. */
const setUp = () => {
  const dir = join(temporaryDirectory(), 'lab');
  cpSync(made, dir, { recursive: true });
  const files = readClusterFiles(dir);
  const current = readClusterMembership(files);
  const clock = createVirtualClock({ startMs: createClock().now() });
  const admin = readNkey(clusterPaths(dir).key('admin'));
  const next = signFields(
    { files, currentMembership: current, admin, nowMs: clock.now() },
    withoutMember(current.snapshot, 'device-1'),
  );

  // A reloading server loses replies. This drops the first one that carries the membership.
  let lost = 0;
  const hub = new MemoryHub({
    clock,
    link: (from, to, bytes) => (from !== 'operator' && to === 'host' && bytes > 1_000 && lost++ === 0 ? [] : [0]),
  });
  const random = createSeededRandom(1);
  const connect = (node: string, role: 'host' | 'operator' | 'validator') =>
    hub.connect({ cluster: 'lab', node, role, clock, random, verbs });
  const asked: string[] = [];
  const validators = ['validator-1', 'validator-2'].map((name) => {
    const bus = connect(name, 'validator');
    bus.answer('membership.get', () => {
      asked.push(name);
      return { envelope: next.envelope };
    });
    return bus;
  });
  const [lines, changes]: [Line[], number[]] = [[], []];
  const loadedCluster = { ...files, snapshot: current.snapshot };
  const onChange = ({ seq }: { readonly seq: number }) => void changes.push(seq);
  followMembership({ loadedCluster, bus: connect('host', 'host'), clock, log: recordingLog(lines), onChange });
  return {
    asked,
    changes,
    clock,
    dir,
    lines,
    next,
    operator: connect('operator', 'operator'),
    offer: () =>
      Promise.all(validators.map((bus) => bus.ask('host', 'membership.offer', snapshotSummaryOf(next.snapshot)))),
    stored: () => readClusterMembership(files).snapshot.seq,
  };
};

test('a snapshot that several nodes offer is fetched once, and again if the reply is lost', async () => {
  const { asked, changes, clock, offer, stored } = setUp();
  const offers = offer();
  await clock.advance(10_000);
  expect(await offers).toEqual([{ wanted: true }, { wanted: true }]);
  expect([asked, changes, stored()]).toEqual([['validator-1', 'validator-1'], [2], 2]);
});

test('a replaced validator is restarted for its new rank, even if it keeps its keys and addresses', async () => {
  const loadedCluster = readClusterFiles(made);
  const { snapshot } = readClusterMembership(loadedCluster);
  const previous = snapshot.members.map((member) => (member.name === 'validator-2' ? { ...member, rank: 9 } : member));
  const commands: string[][] = [];
  const host = { command: (...command: string[]) => commands.push(command) };
  const system = { supervisor: () => host, has: () => true, idOf: (name: string) => name };
  const options = { loadedCluster, system, log: recordingLog([]), startServer: async () => {} };
  await startJoinedNodes(options as never, snapshot, new Map(previous.map((member) => [member.name, member])));
  expect(commands).toEqual([['command.restart', 'validator-2']]);
});

test('a node that could not start is retried without another change', async () => {
  const loadedCluster = readClusterFiles(made);
  const { snapshot } = readClusterMembership(loadedCluster);
  const clock = createVirtualClock();
  const lines: Line[] = [];
  const system = { supervisor: () => ({ command: () => {} }), has: () => true, idOf: (name: string) => name };
  const startServer = async () => {
    if (lines.length === 0) throw new Error('the port is in use');
  };
  const options = { clock, loadedCluster, system, log: recordingLog(lines), startServer };
  keepNodesStarted(options as never, { members: snapshot.members.slice(1) }).follow(snapshot);
  await expect
    .poll(() => clock.advance(10_000).then(() => JSON.stringify(lines)))
    .toMatch(/node_not_started.*node_joined/);
});

test("a node that joins a running cluster is started with the cluster's actors module", { tags: 'slow' }, async () => {
  const { dir } = setUp();
  const files = readClusterFiles(dir);
  writeFileSync(join(dir, 'actors.mjs'), 'export const children = () => [];');
  const loadedCluster = { ...files, config: { ...files.config, actors: './actors.mjs' } };
  const { snapshot } = readClusterMembership(files);
  const modules: unknown[] = [];
  const configFile = join(clusterPaths(dir).node('validator-2'), 'isochron.json');
  // The node's process reads its settings from this file.
  const host = { command: () => modules.push(JSON.parse(readFileSync(configFile, 'utf8')).actors) };
  const system = { supervisor: () => host, has: () => true, idOf: (name: string) => name };
  const options = { loadedCluster, system, log: recordingLog([]), startServer: async () => {} };
  const members = snapshot.members.filter(({ name }) => name !== 'validator-2');
  await startJoinedNodes(options as never, snapshot, new Map(members.map((member) => [member.name, member])));
  expect(modules).toEqual(['../../actors.mjs']);
});

test('a snapshot that failed with an unexpected error is fetched again when it is offered again', async () => {
  let asked = 0;
  const ask = async () => ({ envelope: { number: ++asked } });
  const adoptSnapshot = () => {
    throw new TypeError('a mistake in this program');
  };
  const follower = {
    bus: { ask },
    log: recordingLog([]),
    getCurrentSnapshot: () => undefined,
    adoptSnapshot,
    clock: { now: () => 0 },
    offerQueues: new Map(),
  };
  for (const count of [1, 2]) {
    const fetched = fetchOfferedSnapshot(follower as never, 'validator-1', { hash: 'a' } as never);
    await expect(fetched).rejects.toThrow('a mistake');
    expect(asked).toBe(count);
  }
});

test('a snapshot that cannot be stored is refused with an error code, and accepted once it can be stored', async () => {
  const { changes, clock, dir, lines, next, operator, stored } = setUp();
  const push = async () => {
    const pushed = operator.ask('host', 'membership.push', { envelope: next.envelope, by: 'test' }).catch((e) => e);
    await clock.advance(1_000);
    return pushed;
  };
  renameSync(dir, `${dir}.away`);
  expect(await push()).toMatchObject({ code: 'STORE_FAILED' });
  expect(lines.map(({ action }) => action)).toEqual(['audit', 'refuse_snapshot_push']);
  renameSync(`${dir}.away`, dir);
  expect([changes, stored()]).toEqual([[], 1]);
  expect(await push()).toMatchObject({ taken: true, seq: 2 });
  expect([changes, stored()]).toEqual([[2], 2]);
});
