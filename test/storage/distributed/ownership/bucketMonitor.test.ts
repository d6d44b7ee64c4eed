/** The reads that the leases of one process share. */
import { expect, test, vi } from 'vitest';
import { BrokerError } from '../../../../storage/broker.ts';
import { BucketMonitor } from '../../../../storage/distributed/ownership/bucketMonitor.ts';
import { Lease } from '../../../../storage/distributed/ownership/lease.ts';
import { singletonHeartbeats } from '../../../../storage/distributed/singleton/singletonHeartbeats.ts';
import { delay } from '../../../../timing/waiting.ts';
import { MemoryStream } from '../../../support/broker/stream.ts';
import { numberedTokens, onMemoryBroker } from '../../../support/durable/brokerScenario.ts';
import { onStagedStream } from '../../../support/durable/stagedStream.ts';

test('sixteen singletons share one count of the consumers, and at most four reads a second', () =>
  onMemoryBroker(1, async ({ clock, connect, random, server }) => {
    const broker = connect();
    const bucket = 'isochron-local-actors';
    for (const name of numberedTokens(16)) {
      server.consumers.add({ stream: `KV_${bucket}`, filter: `$KV.${bucket}.${name}.state`, connection: broker });
      const heartbeats = singletonHeartbeats(broker, { cluster: 'local', name }, clock);
      new Lease({ broker, bucket, key: `${name}.lease`, holder: 'one', clock, random, heartbeats });
      await delay(clock, 31);
    }
    await delay(clock, 28_000);
    const { writes } = server.disk;
    const spies = (['countConsumers', 'state'] as const).map((method) => vi.spyOn(MemoryStream.prototype, method));
    await delay(clock, 10_000);
    const [counts, reads] = spies.map(({ mock }) => mock.calls.length);
    for (const spy of spies) spy.mockRestore();
    expect([counts, server.disk.writes - writes]).toEqual([1, 0]);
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

test('the consumers are counted again after a failure, and when their total changes', () =>
  onStagedStream(async ({ broker, clock, server, stream }) => {
    const monitor = new BucketMonitor(stream, clock);
    const count = async () => monitor.countConsumers('test.a', await stream.state());
    vi.spyOn(stream, 'countConsumers').mockRejectedValueOnce(new BrokerError('timeout', 'timeout'));
    await expect(count()).rejects.toThrow('timeout');
    expect(await count()).toBe(0);
    server.consumers.add({ stream: 'test', filter: 'test.a', connection: broker });
    expect(await count()).toBe(1);
  }));
