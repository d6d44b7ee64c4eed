/** A process that is cut off while its definition's shard count changes, in virtual time. */
import { expect, test } from 'vitest';
import { keyed } from '../../../../index.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import { LayoutRegistry, readyState, reshardingState } from '../../../../storage/commitLog/registry.ts';
import { reshard } from '../../../../storage/commitLog/resharding.ts';
import { numberedTokens } from '../../../support/durable/brokerScenario.ts';
import { counter } from '../../../support/durable/counter.ts';
import { createDeployment, takeoverMs } from '../../../support/durable/deployment.ts';

const address = { cluster: 'local', name: 'app=counter' };
const keys = numberedTokens(8);

/** Starts processes, stores a count of 1 for every key, and cuts the processes off. */
const setUp = async (shards: number, processCount = 1) => {
  const { clock, settle, start, connect } = createDeployment();
  const startProcess = () => start([keyed(counter, { shards })], { namespace: 'app' });
  const first = await startProcess();
  const processes = [first];
  while (processes.length < processCount) processes.push(await startProcess());
  const actorsOf = ({ system }: typeof first) => keys.map((key) => system.actor(counter, key));
  await settle(Promise.all(actorsOf(first).map((actor) => actor.send({ type: 'add', by: 1 }))));
  for (const { broker } of processes) broker.link = 'down';
  await clock.advance(takeoverMs);
  return {
    clock,
    settle,
    startProcess,
    registry: new LayoutRegistry(connect(), address, clock),
    reshardTo: (count: number) =>
      settle(reshard({ broker: connect(), address, clock, random: createSeededRandom(1) }, count)),
    reconnect: async () => {
      for (const { broker } of processes) broker.link = 'majority';
      await clock.advance(2 * takeoverMs);
    },
    exitCounts: () => processes.map(({ logged }) => logged('unit_exited').length),
    expectEveryKeyToWork: async (sender = first) => {
      const actors = actorsOf(sender);
      expect(await settle(Promise.all(actors.map((actor) => actor.send({ type: 'add', by: 1 }))))).not.toContain(false);
      const snapshots = await settle(Promise.all(actors.map((actor) => actor.snapshot())));
      expect(snapshots.map(({ context }) => context.count)).toEqual(keys.map(() => 2));
    },
  };
};

test('a process that missed the change restarts its child and blocks no shard', async () => {
  const { reshardTo, startProcess, reconnect, exitCounts, expectEveryKeyToWork } = await setUp(4);
  await reshardTo(2);
  const peer = await startProcess();
  await reconnect();
  await expectEveryKeyToWork(peer);
  expect(exitCounts()).toEqual([1]);
});

test('standbys notice the change too, although they claim no shard', { tags: 'slow' }, async () => {
  const { reshardTo, reconnect, exitCounts, expectEveryKeyToWork } = await setUp(2, 5);
  await reshardTo(8);
  await reconnect();
  await expectEveryKeyToWork();
  expect(exitCounts()).toEqual([1, 1, 1, 1, 1]);
});

test('the restart waits until the change has finished', async () => {
  const { clock, settle, registry, reshardTo, reconnect, exitCounts, expectEveryKeyToWork } = await setUp(4);
  await reshardTo(2);
  await settle(registry.replaceState(readyState(2), reshardingState(2)));
  await reconnect();
  expect(exitCounts()).toEqual([0]);
  await reshardTo(2);
  await clock.advance(takeoverMs);
  await expectEveryKeyToWork();
});

test('an outage without a change restarts nothing', async () => {
  const { reconnect, exitCounts, expectEveryKeyToWork } = await setUp(2, 3);
  await reconnect();
  await expectEveryKeyToWork();
  expect(exitCounts()).toEqual([0, 0, 0]);
});
