/** A server with an empty disk denies that its streams exist. */
import { expect, test } from 'vitest';
import { BrokerError } from '../../../storage/broker.ts';
import { readConfirmingAbsence } from '../../../storage/jetstream/missingStreams.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';

const readAfterDenials = (denials: number, isListed: boolean): Promise<string> => {
  const { clock, settled } = memoryNetwork();
  let reads = 0;
  const read = async (): Promise<string> => {
    if (++reads <= denials) throw new BrokerError('missing', 'stream not found');
    return 'data';
  };
  return settled(readConfirmingAbsence(clock, read, async () => isListed));
};

test('a stream is missing only if the metadata leader does not list it', async () => {
  await expect(readAfterDenials(1, false)).rejects.toMatchObject({ kind: 'missing' });
  await expect(readAfterDenials(100, true)).rejects.toMatchObject({ kind: 'unavailable' });
  expect(await readAfterDenials(2, true)).toBe('data');
});
