/** The order in which nodes restart for new parameters. */
import { expect, test } from 'vitest';
import {
  deviceDelayMs,
  findBlockers,
  restartCheckName,
  type ValidatorHealth,
} from '../../../cluster/membership/restartTurn.ts';
import type { HealthCheck } from '../../../protocol/health.ts';

const conditions = {
  healthy: [{ name: 'epoch', ready: true }],
  unsynchronized: [{ name: 'epoch', ready: false }],
  catchingUp: [
    { name: 'epoch', ready: true },
    { name: 'jetstream', ready: true, status: 'unknown' },
  ],
  withoutQuorum: [
    { name: 'epoch', ready: true },
    { name: 'ledger', ready: true, status: 'failed' },
  ],
  down: undefined,
} satisfies Record<string, HealthCheck[] | undefined>;
type State = readonly [condition: keyof typeof conditions, isWaiting: boolean];

const states = (Object.keys(conditions) as State[0][]).flatMap((condition): State[] =>
  condition === 'down' ? [[condition, false]] : [false, true].map((isWaiting) => [condition, isWaiting]),
);
const clusters = states.flatMap((a) => states.flatMap((b) => states.map((c) => [a, b, c])));

/** Returns the positions of the validators that would restart now. */
const restarting = (cluster: readonly State[], changesBeacons = false): readonly number[] => {
  const validators = cluster.map(([condition, isWaiting], index): ValidatorHealth => {
    const checks = conditions[condition];
    return { name: `v${index}`, checks: checks && [...checks, ...(isWaiting ? [waitingCheck] : [])] };
  });
  return validators.flatMap((own, index) => {
    const others = validators.filter((other) => other !== own);
    return cluster[index]![1] && findBlockers(own, others, changesBeacons).length === 0 ? index : [];
  });
};
const waitingCheck = { name: restartCheckName, ready: true, reason: 'older values' };

test.each([false, true])('at most one validator restarts, and none beside a faulty one (beacons: %s)', (beacons) => {
  for (const cluster of clusters) {
    const positions = restarting(cluster, beacons);
    expect(positions.length, cluster.join(' ')).toBeLessThan(2);
    for (const position of positions)
      expect(cluster.filter((_, index) => index !== position).join(' ')).not.toMatch(/down|catchingUp/);
  }
});

test('one of the waiting validators restarts, even if the older values keep them from synchronising', () => {
  const stuckOnlyByValues = clusters.filter(
    (cluster) =>
      cluster.some(([, isWaiting]) => isWaiting) &&
      cluster.every(
        ([condition, isWaiting]) => condition === 'healthy' || (condition === 'unsynchronized' && isWaiting),
      ),
  );
  for (const cluster of stuckOnlyByValues) expect(restarting(cluster), cluster.join(' ')).toHaveLength(1);
});

test('a stalled ledger holds up only the validators that can vote', () => {
  const restartingWhile = (condition: State[0]) =>
    restarting([
      [condition, true],
      [condition, true],
      ['withoutQuorum', false],
    ]);
  expect([restartingWhile('unsynchronized'), restartingWhile('healthy')]).toEqual([[0], []]);
});

test('new values that cost a validator its time spread no further, unless it is waiting for faster beacons', () => {
  const cluster: readonly State[] = [
    ['unsynchronized', false],
    ['healthy', true],
  ];
  expect([restarting(cluster), restarting(cluster, true)]).toEqual([[], [1]]);
});

test('a validator of 0.11, which never restarts by itself, and lasting advice block nobody', () => {
  const checks: HealthCheck[] = [
    ...conditions.healthy,
    { name: 'parameters', ready: true, reason: 'still running with older values of the parameters gossipFanout' },
    { name: 'authorisation', ready: true, reason: 'the authorisation expires in 20 days' },
    { name: 'server version', ready: true, status: 'warning', reason: 'too old' },
  ];
  expect(findBlockers({ name: 'v2', checks: conditions.healthy }, [{ name: 'v1', checks }], false)).toEqual([]);
});

test('devices restart in distinct slots, but a lone or just-booted one at once', () => {
  const delays = Array.from({ length: 1_000 }, (_, position) => deviceDelayMs(position, 3_600_000));
  expect([delays[0], new Set(delays).size, deviceDelayMs(999, 5_000)]).toEqual([0, 1_000, 0]);
});
