/** Runs the broker contract and the actor storage contract on a real server. */
// @module-tag nats
import type { NatsConnection } from 'nats';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { createClock } from '../../../index.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { createSharedActorStorage } from '../../../storage/distributed/actorStorage.ts';
import { blockedSubject } from '../../../storage/distributed/layout.ts';
import { JetStreamBroker, openBroker } from '../../../storage/jetstream/broker.ts';
import { connectJetStream, SharedJetStream } from '../../../storage/jetstream/connection.ts';
import { connectStandIn } from '../../../storage/jetstream/standIn.ts';
import { actorStorageContract } from '../../support/contracts/actorStorageContract.ts';
import { brokerContract } from '../../support/contracts/brokerContract.ts';
import { unobserved } from '../../support/durable/memoryBroker.ts';
import { type PlainServer, startJetStream } from '../../support/servers/jetStreamServer.ts';
import { sharedDirectory } from '../../support/temporary.ts';

const clock = createClock();
const directory = sharedDirectory();
const connections: NatsConnection[] = [];
let server: PlainServer;

beforeAll(async () => {
  server = await startJetStream(directory);
});
afterAll(async () => {
  await Promise.all(connections.map((connection) => connection.close()));
  await server?.down();
});

const connect = async (): Promise<JetStreamBroker> => {
  const connection = await connectJetStream({ servers: server.url, node: 'contract' });
  connections.push(connection);
  return new JetStreamBroker(connection, { replicas: 1 }, clock);
};

const run = (body: () => Promise<void>): Promise<void> => body();

brokerContract('JetStream', () => ({ connect, run }));

test("the shared broker's timers do not depend on the actor that opened it", async () => {
  const access = new SharedJetStream({ servers: server.url, node: 'shared' }, clock);
  onTestFinished(() => access.close());
  const actorClock = createClock();
  const broker = (await openBroker(access, actorClock)) as JetStreamBroker;
  expect(broker.clock).toBe(clock);
});

test("a watchdog's heartbeat is also relayed by the stream's leader", async () => {
  const broker = await connect();
  await broker.createStream({ name: 'hung', subject: 'hung' });
  const address = { cluster: 'local', name: 'order' };
  const signal = new Promise((resolve) => broker.subscribe(blockedSubject(address, 'one'), resolve));
  await broker.connection.flush();
  const credentials = { servers: server.url, node: 'watchdog' };
  const watchdog = await connectStandIn(credentials);
  onTestFinished(() => watchdog.close());
  watchdog.sendHeartbeat({
    kind: 'shared',
    clientSource: '',
    credentials,
    ...address,
    processId: 'one',
    version: 1,
    hungSubjects: ['hung'],
  });
  await signal;
  expect((await broker.stream('hung').state()).lastSeq).toBe(0);
});

const options = {
  clock,
  random: createRandom(),
  observer: unobserved,
  history: { maxAgeMs: 3_600_000, updates: true },
};
actorStorageContract('JetStream', () => ({
  open: async (name) => {
    const [broker, address] = [await connect(), { cluster: 'local', name: `contract=${name}` }];
    return createSharedActorStorage({ ...options, broker, address });
  },
  run,
}));
