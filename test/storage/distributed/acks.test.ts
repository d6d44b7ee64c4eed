/** Write acknowledgements that the server sends to two processes. */
import { expect, test, vi } from 'vitest';
import { BrokerError } from '../../../storage/broker.ts';
import { AckReceiver } from '../../../storage/distributed/acks.ts';
import { FencedWriter } from '../../../storage/distributed/writer.ts';
import { memoryNetwork, unobserved } from '../../support/durable/memoryBroker.ts';

const message = { subject: 'log', data: Uint8Array.of(1) };

const setUp = async () => {
  const network = memoryNetwork();
  const { clock, connect, settled } = network;
  const broker = connect();
  await settled(broker.createStream({ name: 'log', subject: 'log' }));
  const stream = broker.stream('log');
  const sharedAcks = { acks: new AckReceiver(broker, 'base', 'owner', clock), processId: 'owner' };
  const options = { stream, sharedAcks, clock, id: 'w', name: 'log', reporter: unobserved, mayWrite: () => true };
  const senderAcks = new AckReceiver(connect(), 'base', 'sender', clock);
  await clock.advance(10);
  return { ...network, stream, senderAcks, writer: new FencedWriter({ ...options, subject: message.subject }, 0) };
};

test('the sender receives an acknowledgement that arrived before it began to wait', async () => {
  const { clock, settled, writer, senderAcks } = await setUp();
  const onSent = vi.fn();
  expect(await settled(writer.write(message, { processId: 'sender', onSent }))).toBe(1);
  await clock.advance(10);
  expect(await senderAcks.waitForAck(onSent.mock.lastCall?.[0], 1_000)).toBe(1);
});

test('a write that cannot be sent leaves no timer, whose timeout would be an unhandled rejection', async () => {
  const { clock, stream, writer } = await setUp();
  vi.spyOn(stream, 'appendAndNotify').mockImplementation(() => {
    throw new BrokerError('rejected', 'too large');
  });
  await expect(writer.write(message, { processId: 'sender', onSent: () => {} })).rejects.toThrow('too large');
  expect(clock.pending()).toBe(0);
});
