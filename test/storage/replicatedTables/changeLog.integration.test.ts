/** The change log's compare-and-set and its consumer, on a real server. */
// @module-tag nats
import { expect, onTestFinished, test } from 'vitest';
import { fromUtf8, utf8 } from '../../../protocol/bytes.ts';
import { connectJetStream } from '../../../storage/jetstream/connection.ts';
import { openChangeLog } from '../../support/servers/changeLog.ts';
import { startJetStream } from '../../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const connectToNewServer = async () => {
  const server = await startJetStream(temporaryDirectory());
  onTestFinished(() => server.down());
  const connection = await connectJetStream({ servers: server.url, node: 'test' });
  onTestFinished(() => connection.close());
  return connection;
};

test('a writer is fenced by the append of another, until it has read the log again', async () => {
  const connection = await connectToNewServer();
  const writer = await openChangeLog(connection);
  const rival = await openChangeLog(connection);

  await expect(writer.append(utf8('unread'))).rejects.toThrow('cannot append');
  await Promise.all([writer.readState(), rival.readState()]);
  await rival.append(utf8('first'));
  await expect(writer.append(utf8('stale'))).rejects.toThrow('wrong last sequence');
  await expect(writer.append(utf8('retried'))).rejects.toThrow('cannot append');
  await writer.readState();
  await Promise.all([writer.append(utf8('second')), writer.append(utf8('third'))]);

  const entries: string[] = [];
  for await (const { bytes } of rival.read(0)) entries.push(fromUtf8(bytes));
  expect(entries).toEqual(['first', 'second', 'third']);
});

test('a long log is read completely and in order, around the pieces of a snapshot', async () => {
  const log = await openChangeLog(await connectToNewServer());
  await log.readState();
  const texts = Array.from({ length: 30 }, (_, index) => String(index));
  const pieces = async function* () {
    yield* texts.map((text) => utf8(text));
  };
  for (const text of texts) await log.append(utf8(text));
  await log.writeSnapshot({ at: 0, pieces });
  await log.append(utf8('last'));

  const { copy, newest } = await log.readState();
  const entries: string[] = [];
  for await (const { bytes } of log.read(0, newest?.at)) entries.push(fromUtf8(bytes));
  expect(entries).toEqual([...texts, 'last']);
  const storedPieces: string[] = [];
  for await (const piece of copy?.pieces() ?? []) storedPieces.push(fromUtf8(piece));
  expect(storedPieces).toEqual(texts);
});
