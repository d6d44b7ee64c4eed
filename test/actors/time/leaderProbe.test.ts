/** Failover on evidence, in virtual time: it is fast after a crash, and unstable links do not abuse it. */
// @module-tag slow
import { expect, test } from 'vitest';
import { leaderFact } from '../../../actors/facts.ts';
import { labParameters } from '../../../protocol/parameters.ts';
import { SimulatedCluster } from '../../../simulation/index.ts';

const { electionTimeoutMs, heartbeatIntervalMs, holdDownMs } = labParameters;

/** Starts a cluster, and returns the leaders that validator-1 knows of from then on. */
const started = async (validators: number, devices = 1) => {
  const network = { loss: 0, delayMs: 1, jitterMs: 2, duplication: 0 };
  const cluster = await SimulatedCluster.create({ seed: 1, preset: 'lab', validators, devices, network });
  cluster.startAll();
  await cluster.clock.advance(5_000);
  const leader = `validator-${validators}`;
  const leaders = [leader];
  cluster.facts('validator-1').hear(leaderFact, (next) => {
    if (next !== null && next.name !== leaders.at(-1)) leaders.push(next.name);
  });
  /** Advances to the worst moment for a crash, which is just after a heartbeat. */
  const afterHeartbeat = async (): Promise<void> => {
    let wasSent = false;
    cluster.listen(({ subject }) => {
      wasSent ||= subject.endsWith('.election.heartbeat');
    });
    await cluster.clock.runUntil(() => wasSent, electionTimeoutMs, 'a heartbeat');
  };
  return { cluster, leader, leaders, afterHeartbeat };
};

test.each([
  { validators: 2, devices: 0, restartMs: 500 },
  { validators: 3, devices: 1, restartMs: 500 },
  { validators: 3, devices: 1, restartMs: 100 },
])('every crash of the leader is followed by a failover within 1.25 heartbeats: %o', async (options) => {
  const { cluster, leader, leaders, afterHeartbeat } = await started(options.validators, options.devices);
  for (let crashes = 0; crashes < 2; crashes++) {
    await afterHeartbeat();
    cluster.crash(leader);
    await cluster.clock.advance(options.restartMs);
    cluster.start(leader);
    await cluster.clock.advance(1.25 * heartbeatIntervalMs - options.restartMs);
    expect(leaders.at(-1)).toBe(`validator-${options.validators - 1}`);
    await cluster.clock.advance(2 * holdDownMs);
    expect(leaders.at(-1)).toBe(leader);
  }
});

test('a failover does not wait for a higher-priority validator that was already down', async () => {
  const { cluster, leaders, afterHeartbeat } = await started(3);
  cluster.crash('validator-3');
  await cluster.clock.advance(2_000);
  await afterHeartbeat();
  cluster.crash('validator-2');
  await cluster.clock.advance(1.25 * heartbeatIntervalMs);
  expect(leaders).toEqual(['validator-3', 'validator-2', 'validator-1']);
});

test.each<[string, (cluster: SimulatedCluster) => () => void]>([
  [
    'a partition of the leader',
    (cluster) => cluster.network.partition(['validator-3'], ['validator-1', 'validator-2']),
  ],
  ['a disconnection of a follower', (cluster) => cluster.disconnect('validator-2')],
  [
    'a server restart after which the leader reconnects last',
    (cluster) => {
      const reconnects = ['validator-1', 'validator-2', 'device-1'].map((node) => cluster.disconnect(node));
      cluster.clock.after(100, () => {
        for (const reconnect of reconnects) reconnect();
      });
      return cluster.disconnect('validator-3');
    },
  ],
])('%s that is shorter than the timeout causes no election', async (_, cut) => {
  const { cluster, leader, leaders, afterHeartbeat } = await started(3);
  await afterHeartbeat();
  const restore = cut(cluster);
  await cluster.clock.advance(1.5 * heartbeatIntervalMs);
  restore();
  await cluster.clock.advance(2 * electionTimeoutMs);
  expect(leaders).toEqual([leader]);
});

test.each([2, 3])(
  'of %i validators, a leader that keeps disconnecting briefly is replaced only once',
  async (count) => {
    const { cluster, leader, leaders, afterHeartbeat } = await started(count);
    for (let flaps = 0; flaps < 5; flaps++) {
      await afterHeartbeat();
      const restore = cluster.disconnect(leader);
      await cluster.clock.advance(1.5 * heartbeatIntervalMs);
      restore();
      await cluster.clock.advance(3 * holdDownMs);
    }
    expect(leaders).toEqual([leader, `validator-${count - 1}`, leader]);
  },
);
