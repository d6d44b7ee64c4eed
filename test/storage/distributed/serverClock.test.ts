/** A process with a wrong wall clock must not shift the timers that it inherits. */
import { expect, test, vi } from 'vitest';
import { reshard } from '../../../storage/commitLog/resharding.ts';
import { ServerClock } from '../../../storage/distributed/ownership/serverClock.ts';
import { delay } from '../../../timing/waiting.ts';
import { onMemoryBroker } from '../../support/durable/brokerScenario.ts';
import { joinStorage } from '../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'order' };
const hourMs = 3_600_000;
const dueMs = 10 * hourMs;
const toleranceMs = 500;

test.each([hourMs, -hourMs])('resharding from a machine whose clock is off by %i ms moves no timer', (offsetMs) =>
  onMemoryBroker(4, async (network) => {
    const first = await joinStorage(network);
    await first.commit('a', 'waiting', { dueMs });
    first.kill();
    const clock = network.clock.clockOf({ offsetMs });
    await reshard({ broker: network.connect(clock), address, clock, random: network.random }, 2);
    const second = await joinStorage(network);
    const dueTimes = await (await second.partitionOf('a')).dueTimes();
    expect(Math.abs((dueTimes.get('a') ?? 0) - dueMs)).toBeLessThan(toleranceMs);
  }),
);

test("a new owner learns the server's time even if a stale replica lacks its claim", () =>
  onMemoryBroker(1, async (network) => {
    const { server } = network;
    server.stepClock(hourMs);
    const broker = network.connect();
    const openStream = broker.stream.bind(broker);
    broker.stream = (name) => {
      const stream = openStream(name);
      if (name.includes('-store-log-')) {
        vi.spyOn(stream, 'get').mockResolvedValueOnce(undefined);
        vi.spyOn(stream, 'next').mockResolvedValueOnce(undefined);
      }
      return stream;
    };
    const owner = await joinStorage({ ...network, connect: () => broker });
    const { clock } = await owner.partitionOf('a');
    expect(Math.abs(clock.now() - server.now())).toBeLessThan(toleranceMs);
  }));

test('a slow first measurement does not distort a correct clock', () =>
  onMemoryBroker(1, async ({ clock, server, connect }) => {
    const config = { name: 'log', subject: 'log' };
    server.create(config, false);
    const stream = connect().stream(config.name);
    const serverClock = new ServerClock(clock);
    await serverClock.measure(stream, async () => {
      await delay(clock, 8_000);
      return stream.append({ subject: config.subject, data: new Uint8Array() });
    });
    expect(Math.abs(serverClock.now() - server.now())).toBeLessThan(toleranceMs);
  }));
