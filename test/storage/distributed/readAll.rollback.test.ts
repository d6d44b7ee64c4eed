/** A complete read must not mistake a stream that was rolled back for a short one. */
import { expect, test } from 'vitest';
import { readAll } from '../../../storage/distributed/readAll.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';

test('a read fails if the stream ends before an acknowledged message', async () => {
  const { clock, server, connect, settled } = memoryNetwork();
  server.create({ name: 'log', subject: '>' }, false);
  server.log('log').append({ subject: 'a', data: Uint8Array.of(1) });
  const readUpTo = (lastSeq: number) =>
    settled(readAll(connect().stream('log'), { clock, from: 1, lastSeq }, () => {}));
  await readUpTo(1);
  await expect(readUpTo(2)).rejects.toThrow('ends before a message');
});
