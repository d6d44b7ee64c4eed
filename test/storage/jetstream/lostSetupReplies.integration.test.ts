/** Setting up a stream succeeds whichever of the server's replies is lost. */
// @module-tag slow
import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from 'nats';
import { expect, onTestFinished, test } from 'vitest';
import { createClock } from '../../../index.ts';
import { JetStreamBroker } from '../../../storage/jetstream/broker.ts';
import { relayTo } from '../../support/faults/relay.ts';
import { startConfigured } from '../../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

/** Creates and changes a stream while the reply with this number is dropped. Returns the number of replies. */
const setUpStream = async (url: string, lostReply: number): Promise<number> => {
  const relay = await relayTo(url);
  onTestFinished(() => relay.close());
  let replies = 0;
  relay.dropReplies(() => ++replies === lostReply);
  const connection = await connect({ servers: relay.url });
  onTestFinished(() => connection.close());
  const broker = new JetStreamBroker(connection, { replicas: 1 }, createClock());
  const name = `orders-${lostReply}`;

  await broker.createStream({ name, subject: name });
  await broker.createStream({ name, subject: name, maxMessages: 5 }, true);
  expect(await broker.editSubjects(name, () => [`${name}.moved`])).toBe(true);
  const setupReplies = replies;

  const { streams } = await jetstreamManager(connection);
  expect((await streams.info(name)).config).toMatchObject({ max_msgs: 5, subjects: [`${name}.moved`] });
  return setupReplies;
};

test('a stream is created, updated and given new subjects although any one reply is lost', async () => {
  const server = await startConfigured(temporaryDirectory(), '');
  onTestFinished(() => server.down('SIGKILL'));
  const replies = await setUpStream(server.url, 0);
  expect(replies).toBeGreaterThan(0);
  await Promise.all(Array.from({ length: replies }, (_, index) => setUpStream(server.url, index + 1)));
});
