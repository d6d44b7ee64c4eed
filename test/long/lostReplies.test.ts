/**
 * Tests JetStream logs when server replies are lost. Acknowledged writes must be stored exactly once, and others at
 * most once.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { fromUtf8, utf8 } from '../../protocol/bytes.ts';
import { natsCoordinator } from '../../replication/server/natsCoordinator.ts';
import { connectJetStream } from '../../storage/jetstream/connection.ts';
import type { BrokerChangeLog } from '../../storage/replicatedTables/changeLog.ts';
import { forMs } from '../support/faults/lift.ts';
import { type Relay, relayTo } from '../support/faults/relay.ts';
import { realWorld } from '../support/replication/realWorld.ts';
import { openChangeLog } from '../support/servers/changeLog.ts';
import { type PlainServer, startJetStream } from '../support/servers/jetStreamServer.ts';
import { sharedDirectory } from '../support/temporary.ts';

const folder = sharedDirectory();
let server: PlainServer;
let relay: Relay;
beforeAll(async () => {
  server = await startJetStream(folder);
  relay = await relayTo(server.url);
});
afterAll(async () => {
  await relay.close();
  await server.down();
});

const connect = () => connectJetStream({ servers: relay.url, node: 'test' });
const injectFaults = async (): Promise<void> => {
  for (const ms of [300, 700]) {
    await forMs(ms, relay.loseAnswers());
    await forMs(ms, relay.hold());
    await forMs(ms, relay.mixAnswers(100));
  }
};

/** Calls `write` with increasing numbers until the faults end, and returns the numbers that were acknowledged. */
const writeDuring = async (write: (number: number) => Promise<unknown>): Promise<readonly number[]> => {
  let isOver = false;
  void injectFaults().then(() => {
    isOver = true;
  });
  const acknowledged: number[] = [];
  for (let number = 1; !isOver || acknowledged.length < 10; number++)
    await write(number).then(
      () => acknowledged.push(number),
      () => undefined,
    );
  return acknowledged;
};

test('the delivery log stores each acknowledged write exactly once', async () => {
  const [connections, logs] = [[await connect(), await connect()], [] as BrokerChangeLog[]];
  for (const connection of connections) logs.push(await openChangeLog(connection));
  // Two writers take turns. Each reads the log position before writing, as it would after a failure.
  const acknowledged = await writeDuring(async (number) => {
    const log = logs[number % 2] as BrokerChangeLog;
    await log.readState();
    await log.append(utf8(String(number)));
  });
  const stored: number[] = [];
  for await (const { bytes } of (logs[0] as BrokerChangeLog).read(0)) stored.push(Number(fromUtf8(bytes)));
  expect(stored.filter((number) => acknowledged.includes(number))).toEqual(acknowledged);
  expect(new Set(stored).size).toBe(stored.length);
  for (const connection of connections) await connection.close();
});

test('the log of a synced folder stores each acknowledged write exactly once', async () => {
  const coordinator = natsCoordinator({ replicas: 1, open: connect }, 'photos', realWorld);
  const { last: before } = await coordinator.open();
  const acknowledged = await writeDuring(async (number) => {
    const publish = () => coordinator.publish('north', `change ${number}`, utf8(String(number)));
    // A replica resends the same message until it is acknowledged.
    await publish().catch(publish).catch(publish);
  });
  const { last } = await coordinator.state();
  const stored = (await coordinator.read(before + 1, last)).map(({ data }) => Number(fromUtf8(data)));
  expect(stored.filter((number) => acknowledged.includes(number))).toEqual(acknowledged);
  expect(new Set(stored).size).toBe(stored.length);
  await coordinator.close();
});
