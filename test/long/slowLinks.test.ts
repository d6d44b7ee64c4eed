/** Large messages cross a 9.6 kbit/s link to a real nats-server, whose pings wait behind them. */
import { expect, onTestFinished, test } from 'vitest';
import { connectNats, type NatsOptions } from '../../bus/nats/transport.ts';
import { createClock } from '../../index.ts';
import { keepAliveMinMs } from '../../protocol/intervals.ts';
import { verbs } from '../../protocol/verbs.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { relayTo } from '../support/faults/relay.ts';
import { startTestServer } from '../support/servers/natsServer.ts';

test.each([
  ['request', 30_000, 0],
  ['reply', 0, 30_000],
])('a large %s arrives, and the device stays connected', async (_, requestBytes, replyBytes) => {
  const server = await startTestServer({ allowsSlowTransfers: true });
  onTestFinished(() => server.close());
  const relay = await relayTo(server.url);
  onTestFinished(() => relay.close());
  const connect = async (node: string, options: Pick<NatsOptions, 'role' | 'servers' | 'keepAliveMs'>) => {
    const environment = { cluster: 'test', verbs, clock: createClock(), random: createRandom() };
    const bus = await connectNats({ ...environment, ...options, node, seed: server.seed(node) });
    onTestFinished(() => bus.drain());
    return bus;
  };
  const validator = await connect('validator-1', { role: 'validator', servers: server.url });
  validator.answer('membership.push', () => ({ text: 'x'.repeat(replyBytes) }));
  await validator.flush();
  const device = await connect('device-1', { role: 'device', servers: relay.url, keepAliveMs: keepAliveMinMs });
  const statuses: unknown[] = [];
  device.onStatus((status) => statuses.push(status));
  relay.narrow(1.2, 1_400);
  const request = { envelope: 'x'.repeat(requestBytes) };
  const reply = await device.ask('validator-1', 'membership.push', request, { timeoutMs: 55_000 });
  expect([reply, statuses]).toEqual([{ text: 'x'.repeat(replyBytes) }, []]);
});
