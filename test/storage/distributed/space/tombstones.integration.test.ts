/** Whatever a user of JetStream has deleted is still gone after a real server was killed. */
// @module-tag slow
// @module-tag nats
import { expect, onTestFinished, test } from 'vitest';
import { createClock, createSystem, defineSupervisor, keyed } from '../../../../index.ts';
import { fromUtf8, utf8 } from '../../../../protocol/bytes.ts';
import { hashOf } from '../../../../replication/messages/content.ts';
import { natsCoordinator } from '../../../../replication/server/natsCoordinator.ts';
import { deadLetterLimits } from '../../../../storage/actorStorage.ts';
import { SharedDeadLetterLog } from '../../../../storage/distributed/deadLetterLog.ts';
import { lettersOf } from '../../../../storage/distributed/layout.ts';
import { readSharedItems } from '../../../../storage/distributed/storedItems.ts';
import { JetStreamBroker } from '../../../../storage/jetstream/broker.ts';
import { connectJetStream } from '../../../../storage/jetstream/connection.ts';
import { BrokerChangeLog } from '../../../../storage/replicatedTables/changeLog.ts';
import { counter } from '../../../support/durable/counter.ts';
import { realWorld } from '../../../support/replication/realWorld.ts';
import { startJetStream } from '../../../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const clock = createClock();
const address = { cluster: 'local', name: 'counter' };

const setUp = async () => {
  const server = await startJetStream(temporaryDirectory());
  onTestFinished(() => server.down());
  const open = async () => {
    const connection = await connectJetStream({ servers: server.url, node: 'test' });
    onTestFinished(() => connection.close());
    return connection;
  };
  const crash = (): Promise<void> => server.down('SIGKILL').then(() => server.up());
  return {
    url: server.url,
    open,
    crash,
    connect: async () => new JetStreamBroker(await open(), { replicas: 1 }, clock),
  };
};

test('a forgotten actor stays deleted after the compaction', async () => {
  const { url, connect, crash } = await setUp();
  const broker = await connect();
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [keyed(counter)] });
  const system = await createSystem({ tree, namespace: '', nats: { servers: url } });
  const keys = Array.from({ length: 64 }, (_, index) => `k${index}`);
  await Promise.all([...keys, 'gone'].map((key) => system.actor(counter, key).send({ type: 'add', by: 1 })));
  const subjects = async (): Promise<string> =>
    JSON.stringify(await Promise.all((await broker.streamNames()).map((name) => broker.stream(name).state('>'))));
  await expect.poll(subjects, { interval: 250 }).toContain('.of.gone');
  await system.forget(counter, 'gone');
  await expect.poll(subjects, { interval: 250 }).not.toContain('.of.gone');
  await system.stop();
  await crash();
  const stored: string[] = [];
  for await (const { name } of readSharedItems(await connect(), 'local', clock)) stored.push(name);
  expect(stored.sort()).toEqual(keys.sort());
});

test('an evicted dead letter does not take the place of a removed one', async () => {
  const { connect, crash } = await setUp();
  const openLog = async () => new SharedDeadLetterLog(await connect(), lettersOf(address), clock);
  const log = await openLog();
  const { countPerActor } = deadLetterLimits;
  const letters = Array.from({ length: countPerActor + 1 }, (_, index) => ({ id: String(index), data: utf8('event') }));
  await log.add('other', letters.slice(0, 1));
  await log.add('a', letters);
  await log.remove(countPerActor);
  await crash();
  expect(await (await openLog()).count('a')).toBe(countPerActor - 1);
});

test('the removed entries and contents of a synced folder stay removed', async () => {
  const { open, crash } = await setUp();
  const openShare = async () => {
    const share = natsCoordinator({ replicas: 1, open }, 'files', realWorld);
    onTestFinished(() => share.close());
    await share.open();
    return share;
  };
  const share = await openShare();
  for (const key of ['state.eu', 'state.us', 'state.us', 'invitation.a']) await share.setEntry(key, 'text');
  for (const key of ['state.us', 'invitation.a'])
    expect(await share.removeEntry(key, (await share.getEntry(key))?.revision ?? 0)).toBe(true);
  const kept = utf8('kept');
  const gone = utf8('gone');
  for (const content of [kept, gone]) await share.storeBlob(hashOf(content), content);
  // This replaces the content's metadata.
  await share.touchBlob(hashOf(gone));
  await share.removeBlob(hashOf(gone), (await share.blobRevision(hashOf(gone))) ?? 0);
  await crash();
  const restarted = await openShare();
  expect(await restarted.listEntryKeys('')).toEqual(['state.eu']);
  expect(await restarted.listBlobs()).toEqual([hashOf(kept)]);
});

test('the change log of erased shares stays deleted', async () => {
  const { connect, crash } = await setUp();
  const openLog = async () => BrokerChangeLog.open({ broker: await connect(), clock, name: 'delivery' });
  const log = await openLog();
  await log.readState();
  await log.append(utf8('share'));
  await log.remove();
  await log.readState();
  await log.append(utf8('receipt'));
  await crash();
  const entries: string[] = [];
  for await (const { bytes } of (await openLog()).read(0)) entries.push(fromUtf8(bytes));
  expect(entries).toEqual(['receipt']);
});
