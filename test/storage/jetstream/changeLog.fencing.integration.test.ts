/** The change log's compare-and-set, on a real server. */
// @module-tag nats
import { expect, onTestFinished, test } from 'vitest';
import { fromUtf8, utf8 } from '../../../protocol/bytes.ts';
import { JetStreamLog } from '../../../storage/jetstream/changeLog.ts';
import { connectJetStream } from '../../../storage/jetstream/connection.ts';
import { startJetStream } from '../../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

test('a writer is fenced by the append of another, until it has read the log again', async () => {
  const server = await startJetStream(temporaryDirectory());
  onTestFinished(() => server.down());
  const connection = await connectJetStream({ servers: server.url, node: 'test' });
  onTestFinished(() => connection.close());
  const writer = await JetStreamLog.open({ connection, name: 'changes', replicas: 1 });
  const rival = await JetStreamLog.open({ connection, name: 'changes', replicas: 1 });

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
