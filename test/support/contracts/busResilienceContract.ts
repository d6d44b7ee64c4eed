/**
 * The bus contract tests for discovery, disconnection, overload and shutdown. They run against both the in-memory bus
 * and NATS.
 */
import { expect, it } from 'vitest';
import type { BusMessage, BusRefusal, BusStatus, Frame } from '../../../bus/bus.ts';
import { type BusOptions, offlineMessagesMax } from '../../../bus/core.ts';
import { timerLagMaxMs } from '../../../bus/inbound.ts';
import type { Role } from '../../../protocol/roles.ts';
import {
  type BusUnderTest,
  code,
  createHeldHandler,
  inbox,
  prefix,
  spin,
  text,
  waitForStatus,
} from './busContractSupport.ts';

export const busResilienceContract = (fixture: () => BusUnderTest): void => {
  const connect = (node: string, role: Role, options?: Partial<BusOptions>) => fixture().connect(node, role, options);
  it('discovery answers PING, INFO and STATS in the shapes of NATS ADR-32', async () => {
    const client = await fixture().raw('operator');
    const node = await connect('validator-1', 'validator', { service: { version: '1.2.3', description: 'a node' } });
    node.answer('test.echo', () => ({}));
    node.answer('test.add', () => ({}));
    node.setReady(true);
    const caller = await connect('host', 'host');
    await node.flush();
    await caller.ask('validator-1', 'test.echo');
    await caller.ask('any', 'test.echo');
    await expect(caller.ask('validator-1', 'test.add', {})).rejects.toEqual(code('BAD_REQUEST'));
    const replies = inbox<Frame>();
    client.subscribe('_INBOX.operator.aaaaaaaaaaaaaaaa.*', replies.push);
    await client.flush();
    const ask = async (subject: string): Promise<Record<string, unknown>> => {
      client.publish(subject, '', undefined, '_INBOX.operator.aaaaaaaaaaaaaaaa.1');
      return JSON.parse(text(await replies.next()));
    };
    const ping = await ask('$SRV.PING');
    const id = ping.id as string;
    expect(id).toMatch(/^[A-Za-z0-9_-]{16,}$/);
    const identity = {
      name: 'isochron',
      id,
      version: '1.2.3',
      metadata: { cluster: 'test', node: 'validator-1', role: 'validator' },
    };
    expect(ping).toEqual({ type: 'io.nats.micro.v1.ping_response', ...identity });
    const endpoint = (verb: string, to: string, queue: string, suffix = '') => ({
      name: `test-${verb}${suffix}`,
      subject: `${prefix}ask.${to}.*.test.${verb}`,
      queue_group: queue,
    });
    const endpoints = [
      endpoint('echo', 'validator-1', ''),
      endpoint('add', 'validator-1', ''),
      endpoint('echo', 'any', 'q', '-any'),
    ];
    const info = {
      type: 'io.nats.micro.v1.info_response',
      ...identity,
      description: 'a node',
      endpoints: endpoints.map((fields) => ({ ...fields, metadata: { from: '6' } })),
    };
    for (const subject of ['$SRV.INFO', '$SRV.INFO.isochron', `$SRV.INFO.isochron.${id}`])
      expect(await ask(subject)).toEqual(info);
    const expectedStats = (requests: number, errors: number) => ({
      num_requests: requests,
      num_errors: errors,
      last_error: errors === 0 ? '' : expect.stringContaining('BAD_REQUEST'),
      processing_time: expect.any(Number),
      average_processing_time: expect.any(Number),
    });
    const counts = [expectedStats(1, 0), expectedStats(1, 1), expectedStats(1, 0)];
    const stats = await ask(`$SRV.STATS.isochron.${id}`);
    expect(stats).toEqual({
      type: 'io.nats.micro.v1.stats_response',
      ...identity,
      started: expect.stringMatching(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/),
      endpoints: endpoints.map((fields, i) => ({ ...fields, ...counts[i] })),
    });
    client.publish('$SRV.PING.other', '', undefined, '_INBOX.operator.aaaaaaaaaaaaaaaa.1');
    client.publish('$SRV.PING.isochron.other', '', undefined, '_INBOX.operator.aaaaaaaaaaaaaaaa.1');
    client.publish('$SRV.PING', '', undefined, `${prefix}tell.validator-2.validator-1.test.note`);
    expect(await ask('$SRV.PING.isochron')).toEqual(ping);
  });

  it('while disconnected, requests fail immediately and messages are dropped or buffered in order, as configured', async () => {
    const refusals = inbox<BusRefusal>();
    const {
      bus: sender,
      cut,
      restore,
    } = await fixture().connectCuttable('validator-1', 'validator', { onRefused: refusals.push });
    const receiver = await connect('validator-2', 'validator');
    const messages = inbox<BusMessage>();
    const news = inbox<BusMessage>();
    const heldHandler = createHeldHandler();
    receiver.receive('test.note', messages.push);
    sender.hear('test.news', news.push);
    receiver.answer('test.late', heldHandler.wait);
    await Promise.all([sender.flush(), receiver.flush()]);
    const lost = expect(sender.ask('validator-2', 'test.late')).rejects.toEqual(code('BUS_UNAVAILABLE'));
    await heldHandler.waiting;
    const disconnected = waitForStatus(sender, 'reconnecting');
    await cut();
    await disconnected;
    await lost;
    await expect(sender.ask('validator-2', 'test.late')).rejects.toEqual(code('BUS_UNAVAILABLE'));
    await expect(sender.flush()).rejects.toEqual(code('BUS_UNAVAILABLE'));
    sender.tell('validator-2', 'test.note', { dropped: true });
    expect(await refusals.next()).toMatchObject({ reason: 'offline' });
    for (const n of [1, 2, 3]) sender.tell('validator-2', 'test.note', { n }, { offline: 'keep' });
    const bytes = Uint8Array.of(1);
    sender.tell('validator-2', 'test.note', bytes, { offline: 'keep' });
    bytes[0] = 9;
    const reconnected = waitForStatus(sender, 'connected');
    await restore();
    await reconnected;
    sender.tell('validator-2', 'test.note', { n: 4 });
    for (const payload of [{ n: 1 }, { n: 2 }, { n: 3 }, Uint8Array.of(1), { n: 4 }]) {
      expect((await messages.next()).payload).toEqual(payload);
    }
    receiver.say('test.news', { n: 5 });
    expect((await news.next()).payload).toEqual({ n: 5 });
    heldHandler.release();
  });

  it('the reconnect buffer is bounded and rejects the newest message when full', async () => {
    const refusals = inbox<BusRefusal>();
    const { bus, cut } = await fixture().connectCuttable('validator-1', 'validator', { onRefused: refusals.push });
    const disconnected = waitForStatus(bus, 'reconnecting');
    await cut();
    await disconnected;
    for (let n = 0; n < offlineMessagesMax; n++) bus.say('test.news', { n }, { offline: 'keep' });
    expect(refusals.seen).toEqual([]);
    bus.say('test.news', {}, { offline: 'keep' });
    expect(await refusals.next()).toMatchObject({ reason: 'outboxFull' });
  });

  it('a slow consumer loses the newest messages, is notified, and receives the rest in order', async () => {
    const dropped = inbox<BusRefusal>();
    const statuses = inbox<BusStatus>();
    const sender = await connect('validator-1', 'validator');
    const slow = await connect('validator-2', 'validator', { pendingMax: 100, onRefused: dropped.push });
    const messages = inbox<BusMessage>();
    slow.onStatus(statuses.push);
    slow.receive('test.note', (message) => {
      if ((message.payload as { n: number }).n % 1_000 === 100) spin(2 * timerLagMaxMs);
      messages.push(message);
    });
    await slow.flush();
    const sent = 20_000;
    for (let n = 0; n < sent; n++) sender.tell('validator-2', 'test.note', { n });
    expect(await statuses.next()).toEqual({ type: 'slowConsumer', pending: 100 });
    expect(slow.status().type).toBe('connected');
    await sender.flush();
    await slow.drain();
    const order = messages.seen.map(({ payload }) => (payload as { n: number }).n);
    expect(order).toEqual([...order].sort((a, b) => a - b));
    expect(order.length + dropped.seen.length).toBe(sent);
    expect(dropped.seen.every(({ reason }) => reason === 'slowConsumer')).toBe(true);
  });

  it('drain answers pending requests and then closes, after which nothing is sent', async () => {
    const refusals = inbox<BusRefusal>();
    const sender = await connect('validator-1', 'validator');
    const receiver = await connect('validator-2', 'validator', { onRefused: refusals.push });
    const heldHandler = createHeldHandler();
    receiver.answer('test.late', heldHandler.wait);
    await receiver.flush();
    const reply = sender.ask('validator-2', 'test.late');
    await heldHandler.waiting;
    const drained = receiver.drain();
    expect(receiver.drain()).toBe(drained);
    heldHandler.release();
    expect(await reply).toEqual({ done: true });
    await drained;
    expect(receiver.status()).toEqual({ type: 'closed' });
    receiver.say('test.news', {}, { offline: 'keep' });
    expect(await refusals.next()).toMatchObject({ reason: 'closed' });
    await expect(receiver.ask('validator-1', 'test.echo')).rejects.toEqual(code('BUS_UNAVAILABLE'));
    await expect(sender.ask('validator-2', 'test.late')).rejects.toEqual(code('NO_RESPONDERS'));
  });
};
