/** Accounts with tiers, as hosted NATS services have them, cannot be configured without an operator's JWTs. */
import type { JetStreamAccountStats } from '@nats-io/jetstream';
import { expect, test } from 'vitest';
import {
  defaultMaxBytes,
  findExceededLimit,
  listServerRisks,
  parseAccountLimits,
} from '../../../storage/jetstream/accountLimits.ts';

const tier = (max_streams: number, max_storage: number) => ({
  limits: { max_streams, max_storage, storage_max_stream_bytes: 300, max_bytes_required: true },
});
const accountWith = (tiers: object) => ({ ...tier(0, 0), tiers }) as unknown as JetStreamAccountStats;

test('the limits come from the tier of the replica count, or from the tier that the streams fall back to', () => {
  const [R1, R3] = [tier(10, 1_000), tier(2, 500)];
  expect(parseAccountLimits(accountWith({ R1, R3 }), 3)).toMatchObject({ tier: 3, streams: 2 });
  const limits = parseAccountLimits(accountWith({ R1 }), 3);
  expect(limits).toMatchObject({ tier: 1, streams: 10 });
  expect([defaultMaxBytes(limits, 3), defaultMaxBytes(limits, 3, 0.5)]).toEqual([25, 300]);
});

test('streams of other tiers, and those that another process has just created, do not count twice', () => {
  const limits = parseAccountLimits(accountWith({ R3: tier(2, 500) }), 3);
  const stream = (name: string, num_replicas = 3) => ({ name, num_replicas, max_bytes: 200 });
  expect(findExceededLimit(limits, [stream('other', 1), stream('a')], [stream('a'), stream('b')])).toBeUndefined();
  expect(findExceededLimit(limits, [stream('other')], [stream('a'), stream('b')])?.resource).toBe('streams');
});

test.for([
  ['2.9.10', ['2.9.21', '2.10.14']],
  ['2.10.13', ['2.10.14']],
  ['2.10.14-RC.1', []],
  ['3.0.0', []],
] as const)('a cluster of nats-server %s with a storage limit lacks the fixes of %s', ([version, fixes]) => {
  expect(listServerRisks(version, true, true).map(({ needs }) => needs)).toEqual(fixes);
  expect(listServerRisks(version, false, false)).toEqual([]);
});
