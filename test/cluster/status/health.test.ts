/** How checks become the status of a component, and how a validator finds a stalled ledger, in virtual time. */
import { describe, expect, it, vi } from 'vitest';
import { votesKey } from '../../../actors/ledger/voter.ts';
import type { BusCore } from '../../../bus/core.ts';
import { DeliveriesMonitor } from '../../../cluster/checks/deliveries.ts';
import { LedgerMonitor } from '../../../cluster/checks/ledger.ts';
import { type MonitoredNode, runMonitors } from '../../../cluster/checks/monitor.ts';
import { healthReportOf } from '../../../cluster/status/health.ts';
import type { NodeView } from '../../../cluster/status/view.ts';
import type { ComponentName, HealthCheck } from '../../../protocol/health.ts';
import type { SimulatedCluster } from '../../../simulation/index.ts';
import { StoreError } from '../../../storage/errors.ts';
import { childOf, epochOf, nodeOf, silentNode, viewOf } from '../../support/cluster/clusterViews.ts';
import { ask, startSimulatedCluster } from '../../support/cluster/tokens.ts';

const fine = ['signing', 'ledger', 'deliveries', 'routes'].map((name): HealthCheck => ({ name, ready: true }));
const validator = (number: number, ...checks: readonly HealthCheck[]): NodeView => {
  const name = `validator-${number}`;
  const others = fine.filter((one) => !checks.some((check) => check.name === one.name));
  return nodeOf(name, { aheadMs: 0, tree: childOf(name, { checks: [...others, ...checks] }) });
};
const componentOf = (name: ComponentName, nodes: readonly NodeView[]) =>
  healthReportOf(viewOf(nodes)).components.find((one) => one.name === name);

it.each([
  [9, 3, 'device-1 is in epoch 9'],
  [1_448, 2, 'device-1 is stranded: its epoch is 2 hours ahead of the cluster time, so it gets no keys or tokens'],
])('a device in epoch %i leaves %i nodes synchronised with validators in epoch 7', (epoch, synchronized, problem) => {
  const view = viewOf([validator(1), validator(2), nodeOf('device-1', { epoch: epochOf({ epoch }) })]);
  expect(healthReportOf(view)).toMatchObject({ synchronized, problems: [problem] });
});

describe('a component', () => {
  it('is ok if every validator reports it as ok', () => {
    const { components, health } = healthReportOf(viewOf([validator(1), validator(2)]));
    expect([health, components.filter(({ status }) => status !== 'ok')]).toEqual(['healthy', []]);
  });

  it('is unknown if a validator does not report it', () => {
    expect(componentOf('ledger', [nodeOf('validator-1'), validator(2)])).toMatchObject({
      status: 'unknown',
      detail: 'no report from validator-1, which may be starting or stopping',
    });
  });

  it('is never ok if no node responds', () => {
    const { components } = healthReportOf(viewOf([silentNode('validator-1'), silentNode('validator-2')]));
    expect(components.filter(({ status }) => status === 'ok')).toEqual([]);
  });

  it('is unknown while the validator that may store the deliveries is unreachable', () => {
    expect(componentOf('deliveries', [silentNode('validator-1'), validator(2)])?.status).toBe('unknown');
  });

  it('has failed if the validators that do not vote add up to a lost quorum', () => {
    const notVoting: HealthCheck = { name: 'ledger', ready: true, status: 'warning', reason: 'not voting' };
    const others = [validator(2), validator(3)];
    expect(componentOf('ledger', [validator(1, notVoting), ...others, validator(4)])?.status).toBe('warning');
    expect(componentOf('ledger', [validator(1, notVoting), ...others, validator(4, notVoting)])?.status).toBe('failed');
  });

  it('has only a warning while another validator can issue tokens', () => {
    const unable: HealthCheck = { name: 'signing', ready: false, reason: 'no tokens' };
    expect(componentOf('tokens', [validator(1, unable), validator(2)])?.status).toBe('warning');
    expect(componentOf('tokens', [validator(1, unable), validator(2, unable)])?.status).toBe('failed');
  });
});

const monitored = (cluster: SimulatedCluster, name: string): MonitoredNode => {
  const world = cluster.world(name);
  return {
    world,
    system: cluster.system(name),
    askOwnNode: (verb, request) => (world.bus as BusCore).askOwnNode(verb, request),
  };
};

describe('the ledger check', () => {
  const start = async (validators: number) => {
    const cluster = await startSimulatedCluster({ seed: 21, validators, devices: 0, ledger: true });
    const leader = `validator-${validators}`;
    const { checks } = runMonitors([new LedgerMonitor(monitored(cluster, leader))], cluster.world(leader).clock);
    const checkIn = async (ms: number) => {
      await cluster.clock.advance(ms);
      return checks()[0];
    };
    expect(await checkIn(3_000)).toEqual({
      name: 'ledger',
      ready: true,
      detail: expect.stringMatching(/^height [1-9]/),
    });
    return { checkIn, cluster, leader };
  };

  it('finds a stall although every validator is connected and claims to vote, and clears when it ends', {
    tags: 'slow',
  }, async () => {
    const { checkIn, cluster, leader } = await start(2);
    // A validator that cannot store its vote casts none.
    const { store } = cluster.world('validator-1');
    const put = store.put.bind(store);
    const broken = vi.spyOn(store, 'put').mockImplementation((key, ...rest) => {
      if (key === votesKey) throw new StoreError('STORE_FULL', 'data.sqlite', 'the disk is full');
      return put(key, ...rest);
    });
    await ask(cluster, leader, 'mat.revoke', { matId: 'ab'.repeat(16) });
    expect(await checkIn(30_000)).toMatchObject({
      ready: true,
      status: 'failed',
      reason: expect.stringMatching(/^the ledger is stalled at height \d+/),
    });
    broken.mockRestore();
    // The revocation has expired, so the next block is that of the next configuration.
    expect(await checkIn(60_000)).not.toHaveProperty('status');
  });

  it('tolerates one unreachable validator of four, but not two', { tags: 'slow' }, async () => {
    const { checkIn, cluster } = await start(4);
    cluster.crash('validator-1');
    expect(await checkIn(30_000)).not.toHaveProperty('status');
    cluster.crash('validator-2');
    expect((await checkIn(30_000))?.reason).toContain(
      'needs 3 of 4 validators and cannot reach validator-1, validator-2',
    );
  });
});

it('the deliveries check reports a lost database once a failover would have ended', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ seed: 22 });
  const node = monitored(cluster, 'validator-1');
  const tree = childOf('validator-1', { children: [childOf('validator-1/deliveries', { state: 'serving.ready' })] });
  const monitor = new DeliveriesMonitor({
    world: node.world,
    system: { facts: node.system.facts, memory: node.system.memory, tree: () => tree },
    askOwnNode: () => Promise.reject(new StoreError('STORE_UNREADABLE', 'delivery.sqlite', 'it is new')),
  });
  runMonitors([monitor], node.world.clock);
  await cluster.clock.advance(2_000);
  expect(monitor.check().status).toBe('unknown');
  await cluster.clock.advance(20_000);
  expect(monitor.check()).toMatchObject({ status: 'failed', fix: { command: ['delivery', 'restore'] } });
});
