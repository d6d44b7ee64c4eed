/** Reads of checkpointed records. */
import { expect, test } from 'vitest';
import { BrokerError } from '../../../storage/broker.ts';
import { StaleRecordGuard } from '../../../storage/distributed/deposedLeader.ts';
import { delay } from '../../../timing/waiting.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';

test('a read fails if the stream was found to be outdated while the read waited for its own check', async () => {
  const { clock, connect, settled } = memoryNetwork();
  const broker = connect();
  await settled(broker.createStream({ name: 'records', subject: 'records.>' }));
  let checks = 0;
  // The stream is restored between the first check and the second.
  const check = async (): Promise<void> => {
    const number = ++checks;
    await delay(clock, 1_000 * number);
    if (number === 1) throw new BrokerError('unavailable', 'outdated');
  };
  const records = new StaleRecordGuard(broker.stream('records'), { broker, clock }, check);
  const results = await settled(Promise.allSettled([records.read('records.a'), records.read('records.b')]));
  expect(results.map(({ status }) => status)).toEqual(['rejected', 'rejected']);
  expect(await settled(records.read('records.b'))).toBeUndefined();
});
