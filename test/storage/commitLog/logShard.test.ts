/** What the owner of a shard does besides commits and checkpoints. */
import { expect, test } from 'vitest';
import { keyed } from '../../../index.ts';
import { checkpointedMs } from '../../support/durable/brokerScenario.ts';
import { counter } from '../../support/durable/counter.ts';
import { createDeployment } from '../../support/durable/deployment.ts';

test('no record stream stays empty, because nats-server may not recover its first messages after a power cut', async () => {
  const { clock, server, start } = createDeployment();
  await start([keyed(counter)]);
  await clock.advance(3_000);
  expect([0, 1].map((pair) => server.log(`isochron-local-store-records-${pair}`).state().lastSeq)).toEqual([1, 1]);
});

test('a metric shows how full each log is, until its checkpoint', async () => {
  const { clock, settle, start } = createDeployment();
  const { metrics, system } = await start([keyed(counter)]);
  const countFilledLogs = () => {
    const family = metrics.families().find(({ name }) => name === 'commit_log_fill_ratio');
    return family?.kind === 'gauge' ? family.series.filter(({ value }) => value > 0).length : undefined;
  };
  await settle(system.actor(counter, 'a').send({ type: 'add', by: 1 }));
  expect(countFilledLogs()).toBe(1);
  await clock.advance(checkpointedMs);
  expect(countFilledLogs()).toBe(0);
});
