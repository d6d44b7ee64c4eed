/**
 * The bus contract tests for untrusted input, tracing and live streams. They run against both the in-memory bus and
 * NATS.
 */
import { expect, it } from 'vitest';
import type { BusMessage, BusRefusal, BusRequest } from '../../../bus/bus.ts';
import type { BusOptions } from '../../../bus/core.ts';
import type { Role } from '../../../protocol/roles.ts';
import { type BusUnderTest, inbox, prefix } from './busContractSupport.ts';

export const busEdgesContract = (fixture: () => BusUnderTest): void => {
  const connect = (node: string, role: Role, options?: Partial<BusOptions>) => fixture().connect(node, role, options);
  const connectValidators = async () =>
    [await connect('validator-1', 'validator'), await connect('validator-2', 'validator')] as const;

  it('the sender is taken from the subject, not from the payload', async () => {
    const client = await fixture().raw('validator-1');
    const receiver = await connect('validator-2', 'validator');
    const messages = inbox<BusMessage>();
    receiver.receive('test.note', messages.push);
    await receiver.flush();
    client.publish(`${prefix}tell.validator-2.validator-1.test.note`, '{"from":"host"}');
    expect((await messages.next()).from).toBe('validator-1');
  });

  it('a request whose reply subject is not an inbox is not handled', async () => {
    const refusals = inbox<BusRefusal>();
    const client = await fixture().raw('device-1');
    const victim = await connect('validator-1', 'validator');
    const receiver = await connect('validator-2', 'validator', { onRefused: refusals.push });
    const messages = inbox<BusMessage>();
    const handled: unknown[] = [];
    victim.receive('test.note', messages.push);
    receiver.answer('test.echo', (request) => {
      handled.push(request);
      return {};
    });
    await Promise.all([victim.flush(), receiver.flush()]);
    const subject = `${prefix}ask.validator-2.device-1.test.echo`;
    for (const forged of [
      `${prefix}tell.validator-1.validator-2.test.note`,
      '$JS.API.STREAM.CREATE.X',
      `${prefix}ask.validator-1.host.test.echo`,
    ]) {
      client.publish(subject, '{}', undefined, forged);
      expect(await refusals.next()).toMatchObject({ reason: 'badReplySubject', subject });
    }
    client.publish(subject, '{}');
    expect(await refusals.next()).toMatchObject({ reason: 'badReplySubject' });
    expect(handled).toEqual([]);
    expect(messages.seen).toEqual([]);
  });

  it('two connections with the same name do not receive each other’s replies', async () => {
    const receiver = await connect('validator-2', 'validator');
    receiver.answer('test.echo', ({ payload }) => payload);
    await receiver.flush();
    const operators = await Promise.all([connect('operator', 'operator'), connect('operator', 'operator')]);
    const replies = await Promise.all(
      operators.flatMap((bus, i) => [1, 2, 3].map((n) => bus.ask('validator-2', 'test.echo', { i, n }))),
    );
    expect(replies).toEqual([0, 1].flatMap((i) => [1, 2, 3].map((n) => ({ i, n }))));
  });

  it('the traceparent header is propagated, and dropped if it is malformed', async () => {
    const traceparent = '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01';
    const [sender, receiver] = await connectValidators();
    const messages = inbox<BusMessage>();
    const requests = inbox<BusRequest>();
    receiver.receive('test.note', messages.push);
    receiver.answer('test.echo', (request) => {
      requests.push(request);
      return {};
    });
    await receiver.flush();
    sender.tell('validator-2', 'test.note', {}, { traceparent });
    expect((await messages.next()).traceparent).toBe(traceparent);
    await sender.ask('validator-2', 'test.echo', {}, { traceparent });
    expect((await requests.next()).traceparent).toBe(traceparent);
    sender.tell('validator-2', 'test.note', {}, { traceparent: 'forged\r\nX: y' });
    expect(await messages.next()).not.toHaveProperty('traceparent');
  });

  it('live streams can be watched per actor or for a whole node', async () => {
    const node = await connect('validator-1', 'validator');
    const viewer = await connect('viewer', 'viewer');
    const allEvents = inbox<readonly [string, unknown]>();
    const syncEvents = inbox<readonly [string, unknown]>();
    viewer.watch('validator-1', '*', (...event) => allEvents.push(event));
    const unwatch = viewer.watch('validator-1', 'ledger/sync', (...event) => syncEvents.push(event));
    await viewer.flush();
    node.live('election', { type: '@xstate.snapshot' });
    node.live('ledger/sync', { type: '@xstate.event' });
    expect(await allEvents.next()).toEqual(['election', { type: '@xstate.snapshot' }]);
    expect(await allEvents.next()).toEqual(['ledger/sync', { type: '@xstate.event' }]);
    expect(await syncEvents.next()).toEqual(['ledger/sync', { type: '@xstate.event' }]);
    unwatch();
    node.live('ledger/sync', { n: 2 });
    expect(await allEvents.next()).toEqual(['ledger/sync', { n: 2 }]);
    expect(syncEvents.seen).toEqual([]);
  });
};
