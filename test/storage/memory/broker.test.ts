/** The in-memory broker fulfils the broker contract, and injects the faults that the simulation relies on. */
import { expect, test, vi } from 'vitest';
import { brokerContract } from '../../support/contracts/brokerContract.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';

brokerContract('the in-memory broker', () => {
  const { connect, settled } = memoryNetwork();
  return { connect: async () => connect(), run: (body) => settled(body()) };
});

const message = { subject: 'log', data: Uint8Array.of(1) };

const setUp = async () => {
  const network = memoryNetwork();
  const broker = network.connect();
  await network.settled(broker.createStream({ name: 'log', subject: 'log', maxPerSubject: 1 }));
  const stream = broker.stream('log');
  const append = () => network.settled(stream.append(message)).catch(({ kind }) => kind);
  return { ...network, broker, stream, append, stored: () => network.server.log('log').state().lastSeq };
};

test.each([
  [{ lostRequestRate: 1 }, 'timeout', 0],
  [{ lostAckRate: 1 }, 'timeout', 1],
  [{ lateRate: 1, lateMs: 1_000_000 }, 'timeout', 1],
  [{ isFull: true }, 'full', 0],
  [{ accountBytesMax: 0 }, 'full', 0],
  [{ streamBytesMax: 0 }, 'full', 0],
])('with %o, an append fails with %s and stores %i messages', async (faults, failure, count) => {
  const { clock, server, append, stored } = await setUp();
  Object.assign(server.faults, faults);
  expect(await append()).toBe(failure);
  await clock.advance(1_000_000);
  expect(stored()).toBe(count);
});

test('a lagging follower serves a message that the leader has already replaced', async () => {
  const { clock, server, stream, append, settled } = await setUp();
  await append();
  await clock.advance(2_000);
  await append();
  server.faults.followerLagMs = 1_000;
  const found: number[] = [];
  await settled(stream.scan({ from: 1 }, ({ seq }) => found.push(seq)));
  expect([found, (await settled(stream.last('log')))?.seq]).toEqual([[1], 2]);
});

test('a deposed leader answers some reads with outdated data', async () => {
  const { server, stream, append, settled } = await setUp();
  await append();
  server.deposed.set('log', server.log('log').snapshot());
  await append();
  const replies = await settled(Promise.all(Array.from({ length: 20 }, () => stream.last('log'))));
  expect(new Set(replies.map((reply) => reply?.seq))).toEqual(new Set([1, 2]));
});

test('the minority side receives only its own messages, and cannot reach streams', async () => {
  const { broker, connect, append, stored } = await setUp();
  const [other, here, there] = [connect(), vi.fn(), vi.fn()];
  broker.link = 'minority';
  broker.subscribe('beat', here);
  other.subscribe('beat', there);
  expect([await append(), stored()]).toEqual(['timeout', 0]);
  broker.publish('beat', message.data);
  await append();
  expect([here.mock.calls.length, there.mock.calls.length]).toEqual([1, 0]);
});
