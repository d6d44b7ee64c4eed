/** Which acknowledgements renew a lease. The test plays the standby, so that it can delay them. */
import { expect, test } from 'vitest';
import { fromUtf8, utf8 } from '../../../../protocol/bytes.ts';
import { Bucket } from '../../../../storage/distributed/bucket.ts';
import { getBucketMonitor } from '../../../../storage/distributed/ownership/bucketMonitor.ts';
import { Lease } from '../../../../storage/distributed/ownership/lease.ts';
import { LeaseHeartbeats } from '../../../../storage/distributed/ownership/leaseHeartbeats.ts';
import { memoryNetwork } from '../../../support/durable/memoryBroker.ts';

test('a late acknowledgement of an earlier round does not renew the lease', async () => {
  const { clock, random, connect, settled } = memoryNetwork();
  const [broker, standby] = [connect(), connect()];
  const lease = new Lease({ broker, bucket: 'b', key: 'k', holder: 'holder', clock, random });
  await clock.runUntil(() => lease.fence !== undefined, 1_000);
  lease.abandon();
  const bucket = new Bucket(broker, 'b');
  const { revision } = (await settled(bucket.get('k')))!;
  const heartbeats = new LeaseHeartbeats({
    broker,
    clock,
    bucket,
    monitor: getBucketMonitor(broker, 'b', clock),
    key: 'k',
    leaseId: 'holder',
    subject: 'beat',
    timeoutMs: 500,
    onHeartbeat: () => {},
  });
  const rounds: string[] = [];
  let lag = 0;
  standby.subscribe('beat', ({ data }) => {
    rounds.push(fromUtf8(data).split(' ')[2]!);
    standby.publish('beat.holder', utf8(`standby ${rounds.at(-1 - lag)}`));
  });
  const renewals: boolean[] = [];
  for (lag of [0, 1, 1, 0]) renewals.push((await settled(heartbeats.confirm(revision, ['standby']))) !== undefined);
  expect(renewals).toEqual([true, false, false, true]);
});
