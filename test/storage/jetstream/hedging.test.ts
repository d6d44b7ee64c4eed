/** Reads do not wait for a server that has stopped replying. */
import { expect, test } from 'vitest';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { BrokerError, type StoredMessage } from '../../../storage/broker.ts';
import { HedgedReads, hedgedScan } from '../../../storage/jetstream/hedging.ts';
import { delay } from '../../../timing/waiting.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';

/** When a source starts to deliver, and how many messages it delivers. Without a count, it fails. */
type Source = readonly [afterMs: number, count?: number];

const scan = async (consumer: Source, leader: Source) => {
  const clock = createVirtualClock();
  async function* messagesOf(subject: string, [afterMs, count]: Source) {
    await delay(clock, afterMs);
    if (count === undefined) throw new Error(`the ${subject} failed`);
    for (let seq = 1; seq <= count; seq++) yield { seq, subject, data: new Uint8Array() } as StoredMessage;
  }
  const consume = async (visit: (message: StoredMessage) => void): Promise<void> => {
    for await (const message of messagesOf('consumer', consumer)) visit(message);
  };
  const visited: string[] = [];
  const sources = { consume, fetch: () => messagesOf('leader', leader) };
  const ended = hedgedScan(clock, sources, ({ subject }) => visited.push(subject)).then(() => clock.elapsed(), String);
  await clock.advance(20_000);
  return { ended: await ended, count: visited.length, from: [...new Set(visited)] };
};

test.each<[string, Source, Source, object]>([
  ['a prompt consumer', [10, 3], [0, 3], { ended: 10, count: 3, from: ['consumer'] }],
  ['a slow consumer', [9_000, 3], [10, 3], { ended: 260, count: 3, from: ['leader'] }],
  ['a consumer that overtakes the leader', [300, 3], [2_000, 3], { ended: 300, count: 3, from: ['consumer'] }],
  ['a failed consumer', [10], [10, 3], { ended: 20, count: 3, from: ['leader'] }],
  ['a failed leader', [900, 3], [10], { ended: 900, count: 3, from: ['consumer'] }],
  ['a long stream', [900, 500], [10, 500], { ended: 900, count: 500, from: ['consumer'] }],
  ['two failures', [900], [10], { ended: 'Error: the consumer failed', count: 0, from: [] }],
])('a scan with %s visits the messages of one source', async (_name, consumer, leader, expected) => {
  expect(await scan(consumer, leader)).toEqual(expected);
});

test('a read is repeated until one attempt is answered', async () => {
  const clock = createVirtualClock();
  let attempts = 0;
  const reply = new HedgedReads(clock).run('log', 10_000, () =>
    ++attempts < 3 ? new Promise(() => {}) : Promise.resolve('reply'),
  );
  await clock.advance(10_000);
  expect([await reply, attempts]).toEqual(['reply', 3]);
});

test('reads are hedged sooner after a failure, until one succeeds', async () => {
  const clock = createVirtualClock();
  const reads = new HedgedReads(clock);
  const attemptsOfSlowRead = async (): Promise<number> => {
    let attempts = 0;
    const reply = reads.run('log', 2_000, () => {
      attempts++;
      return delay(clock, 1_000);
    });
    await clock.advance(2_000);
    await reply;
    return attempts;
  };
  await expect(reads.run('log', 2_000, () => Promise.reject(new BrokerError('timeout', 'timeout')))).rejects.toThrow();
  expect([await attemptsOfSlowRead(), await attemptsOfSlowRead()]).toEqual([3, 1]);
});

test('a direct read does not wait for a replica that is cut off', async () => {
  const { clock, settled } = memoryNetwork();
  let attempts = 0;
  const read = () => new Promise((resolve) => ++attempts > 1 && resolve('record'));
  expect(await settled(new HedgedReads(clock).run('records', 2_000, read, true), 1_000)).toBe('record');
});
