/** Tests a real connection on which one part takes longer than the request timeout and three pings. */
// @module-tag slow
import { expect, onTestFinished, test } from 'vitest';
import { hashOf, partBytes } from '../../../replication/messages/content.ts';
import { natsCoordinator } from '../../../replication/server/natsCoordinator.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { connectJetStream } from '../../../storage/jetstream/connection.ts';
import { relayTo } from '../../support/faults/relay.ts';
import { realWorld } from '../../support/replication/realWorld.ts';
import { startJetStream } from '../../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

test('a part crosses a link of 88 kbit/s in each direction', async () => {
  const server = await startJetStream(temporaryDirectory(), 10);
  const relay = await relayTo(server.url);
  const connect = () =>
    natsCoordinator(
      { replicas: 1, open: () => connectJetStream({ servers: relay.url, node: 'test' }) },
      'slow',
      realWorld,
    );
  const [sender, receiver] = [connect(), connect()];
  onTestFinished(async () => {
    await Promise.all([sender.close(), receiver.close()]);
    await relay.close();
    await server.down();
  });
  const [sent, received] = [createRandom().bytes(partBytes), createRandom().bytes(partBytes)];
  await receiver.storeBlob(hashOf(received), received);
  await sender.open();
  const endFault = relay.narrow(11);
  const [loaded] = await Promise.all([receiver.loadBlob(hashOf(received)), sender.storeBlob(hashOf(sent), sent)]);
  endFault();
  expect(hashOf(loaded!)).toBe(hashOf(received));
  expect(hashOf((await receiver.loadBlob(hashOf(sent)))!)).toBe(hashOf(sent));
});
