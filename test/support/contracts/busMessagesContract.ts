/** The bus contract tests for one-way messages. They run against both the in-memory bus and NATS. */
import { expect, it } from 'vitest';
import type { BusMessage, BusRefusal, HeaderList } from '../../../bus/bus.ts';
import type { BusOptions } from '../../../bus/core.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import type { Role } from '../../../protocol/roles.ts';
import { type BusUnderTest, inbox, prefix } from './busContractSupport.ts';

export const busMessagesContract = (fixture: () => BusUnderTest): void => {
  const connect = (node: string, role: Role, options?: Partial<BusOptions>) => fixture().connect(node, role, options);
  const connectValidators = async () =>
    [await connect('validator-1', 'validator'), await connect('validator-2', 'validator')] as const;

  it('say delivers to every node except the sender', async () => {
    const [sender, receiver] = await connectValidators();
    const device = await connect('device-1', 'device');
    const broadcasts = [inbox<BusMessage>(), inbox<BusMessage>(), inbox<BusMessage>()] as const;
    sender.hear('test.news', broadcasts[0].push);
    receiver.hear('test.news', broadcasts[1].push);
    device.hear('test.news', broadcasts[2].push);
    await Promise.all([sender.flush(), receiver.flush(), device.flush()]);
    sender.say('test.news', { n: 1 });
    const expected = { from: 'validator-1', topic: 'test.news', payload: { n: 1 }, format: 'json' };
    expect(await broadcasts[1].next()).toEqual(expected);
    expect(await broadcasts[2].next()).toEqual(expected);
    receiver.say('test.news', { n: 2 });
    expect(await broadcasts[0].next()).toMatchObject({ from: 'validator-2', payload: { n: 2 } });
    expect(broadcasts[0].seen).toEqual([]);
  });

  it('tell delivers only to the named node', async () => {
    const [sender, receiver] = await connectValidators();
    const device = await connect('device-1', 'device');
    const messages = inbox<BusMessage>();
    const deviceMessages = inbox<BusMessage>();
    receiver.receive('test.note', messages.push);
    device.receive('test.note', deviceMessages.push);
    await Promise.all([receiver.flush(), device.flush()]);
    sender.tell('validator-2', 'test.note', { n: 1 });
    expect(await messages.next()).toMatchObject({ from: 'validator-1', topic: 'test.note', payload: { n: 1 } });
    sender.tell('device-1', 'test.note', { n: 2 });
    expect(await deviceMessages.next()).toMatchObject({ payload: { n: 2 } });
    expect(messages.seen).toEqual([]);
  });

  it('messages from one sender arrive in order', async () => {
    const [sender, receiver] = await connectValidators();
    const messages = inbox<BusMessage>();
    receiver.receive('test.note', messages.push);
    await receiver.flush();
    for (let n = 0; n < 1_000; n++) sender.tell('validator-2', 'test.note', { n });
    for (let n = 0; n < 1_000; n++) expect((await messages.next()).payload).toEqual({ n });
  });

  it('every subscriber of a topic receives a message, until it unsubscribes', async () => {
    const [sender, receiver] = await connectValidators();
    const first = inbox<BusMessage>();
    const second = inbox<BusMessage>();
    const unsubscribe = receiver.hear('test.news', first.push);
    receiver.hear('test.news', second.push);
    await receiver.flush();
    sender.say('test.news', { n: 1 });
    expect((await first.next()).payload).toEqual({ n: 1 });
    expect((await second.next()).payload).toEqual({ n: 1 });
    unsubscribe();
    sender.say('test.news', { n: 2 });
    expect((await second.next()).payload).toEqual({ n: 2 });
    expect(first.seen).toEqual([]);
  });

  it('a handler that throws affects neither other handlers nor later messages', async () => {
    const refusals = inbox<BusRefusal>();
    const sender = await connect('validator-1', 'validator');
    const receiver = await connect('validator-2', 'validator', { onRefused: refusals.push });
    const broadcasts = inbox<BusMessage>();
    receiver.hear('test.news', () => {
      throw new Error('boom');
    });
    receiver.hear('test.news', broadcasts.push);
    await receiver.flush();
    sender.say('test.news', { n: 1 });
    sender.say('test.news', { n: 2 });
    expect((await broadcasts.next()).payload).toEqual({ n: 1 });
    expect((await broadcasts.next()).payload).toEqual({ n: 2 });
    expect(await refusals.next()).toMatchObject({ reason: 'handlerFailed' });
  });

  it('payloads are sent as JSON, CBOR or raw TLV, and the receiver learns the format', async () => {
    const [sender, receiver] = await connectValidators();
    const messages = inbox<BusMessage>();
    receiver.receive('test.note', messages.push);
    await receiver.flush();
    const bytes = Uint8Array.of(0, 127, 255);
    sender.tell('validator-2', 'test.note', { bytes, deep: [{ bytes }], text: 'grün 🌱', none: null });
    expect(await messages.next()).toMatchObject({
      format: 'json',
      payload: { bytes: '007fff', deep: [{ bytes: '007fff' }], text: 'grün 🌱', none: null },
    });
    sender.tell('validator-2', 'test.note', { bytes, big: 2 ** 40 }, { format: 'cbor' });
    const cbor = await messages.next();
    expect(cbor).toMatchObject({ format: 'cbor', payload: { big: 2 ** 40 } });
    expect((cbor.payload as { bytes: unknown }).bytes).toEqual(bytes);
    sender.tell('validator-2', 'test.note', bytes);
    expect(await messages.next()).toEqual({ from: 'validator-1', topic: 'test.note', format: 'tlv', payload: bytes });
    sender.tell('validator-2', 'test.note', undefined);
    expect((await messages.next()).payload).toEqual({});
    for (const scalar of ['text', 17, true, null]) {
      sender.tell('validator-2', 'test.note', scalar);
      expect(await messages.next()).toMatchObject({ format: 'json', payload: scalar });
    }
  });

  it('without a content type, empty is {}, { and [ are JSON, anything else is CBOR', async () => {
    const { raw } = fixture();
    const client = await raw('validator-1');
    const receiver = await connect('validator-2', 'validator');
    const messages = inbox<BusMessage>();
    receiver.receive('test.note', messages.push);
    await receiver.flush();
    const subject = `${prefix}tell.validator-2.validator-1.test.note`;
    client.publish(subject, '');
    expect(await messages.next()).toMatchObject({ format: 'json', payload: {} });
    client.publish(subject, '{"a":1}');
    expect(await messages.next()).toMatchObject({ format: 'json', payload: { a: 1 } });
    client.publish(subject, '[1]');
    expect(await messages.next()).toMatchObject({ format: 'json', payload: [1] });
    client.publish(subject, Uint8Array.of(0xa1, 0x61, 0x61, 0x01));
    expect(await messages.next()).toMatchObject({ format: 'cbor', payload: { a: 1 } });
    client.publish(subject, ' 17', [['content-type', 'Application/JSON; charset=utf-8']]);
    expect(await messages.next()).toMatchObject({ format: 'json', payload: 17 });
  });

  it('a message that cannot be decoded is rejected with a reason and reaches no handler', async () => {
    const refusals = inbox<BusRefusal>();
    const metricCalls: unknown[] = [];
    const client = await fixture().raw('validator-1');
    const receiver = await connect('validator-2', 'validator', {
      onRefused: refusals.push,
      metrics: { count: (...call) => metricCalls.push(call) },
    });
    const messages = inbox<BusMessage>();
    receiver.receive('test.note', messages.push);
    await receiver.flush();
    const subject = `${prefix}tell.validator-2.validator-1.test.note`;
    const malformed: readonly (readonly [string | Uint8Array, HeaderList?])[] = [
      ['{"a":'],
      [Uint8Array.of(0x7b, 0xff, 0x7d)],
      [Uint8Array.of(0x9a, 0xff, 0xff, 0xff, 0xff)],
      [Uint8Array.of(0xa1, 0x61)],
      ['{}', [['Content-Type', 'text/html']]],
    ];
    for (const [data, headers] of malformed) {
      client.publish(subject, data, headers);
      expect(await refusals.next()).toMatchObject({ reason: 'malformed', subject, error: expect.any(IsochronError) });
    }
    client.publish(subject, '{"ok":true}');
    expect((await messages.next()).payload).toEqual({ ok: true });
    expect(metricCalls).toHaveLength(malformed.length);
    expect(metricCalls[0]).toEqual(['bus_refused_total', { reason: 'malformed' }]);
  });
};
