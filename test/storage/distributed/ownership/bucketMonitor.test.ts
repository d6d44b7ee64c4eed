/** The reads that the leases of one process share. */
import { expect, test, vi } from 'vitest';
import { BucketMonitor } from '../../../../storage/distributed/ownership/bucketMonitor.ts';
import { Lease } from '../../../../storage/distributed/ownership/lease.ts';
import { singletonHeartbeats } from '../../../../storage/distributed/singleton/singletonHeartbeats.ts';
import { delay } from '../../../../timing/waiting.ts';
import { MemoryStream } from '../../../support/broker/stream.ts';
import { numberedTokens, onMemoryBroker } from '../../../support/durable/brokerScenario.ts';
import { onStagedStream } from '../../../support/durable/stagedStream.ts';

test('sixteen singletons share at most four reads a second', () =>
  onMemoryBroker(1, async ({ clock, connect, random, server }) => {
    const broker = connect();
    const bucket = 'isochron-local-actors';
    for (const name of numberedTokens(16)) {
      const heartbeats = singletonHeartbeats(broker, { cluster: 'local', name });
      new Lease({ broker, bucket, key: `${name}.lease`, holder: 'one', clock, random, heartbeats });
      await delay(clock, 31);
    }
    await delay(clock, 28_000);
    const { writes } = server.disk;
    const spy = vi.spyOn(MemoryStream.prototype, 'state');
    await delay(clock, 10_000);
    const reads = spy.mock.calls.length;
    spy.mockRestore();
    expect(server.disk.writes).toBe(writes);
    expect(reads).toBeLessThanOrEqual(40);
  }));

test('a shared read reports its age', () =>
  onStagedStream(async ({ clock, stream }) => {
    const monitor = new BucketMonitor(stream, clock);
    const first = monitor.read();
    await delay(clock, 249);
    expect(monitor.read()).toEqual({ state: first.state, ageMs: 249 });
    await delay(clock, 1);
    expect(monitor.read().ageMs).toBe(0);
  }));
