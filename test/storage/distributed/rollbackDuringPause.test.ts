/** A rollback can undo a takeover, after which the former owner's compare-and-set would succeed again. */
import { expect, test } from 'vitest';
import { shardNames } from '../../../storage/commitLog/names.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';
import { joinStorage } from '../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'order' };
const stallMs = 10_000;

test("a paused owner does not resume after its successor's commits were lost", async () => {
  const network = memoryNetwork();
  const { server, clock, settled } = network;
  server.shardCount = 1;
  const name = shardNames(address, 0).logs.name;
  const first = await settled(joinStorage(network));
  await settled(first.commit('a', 'old'));
  await clock.advance(20_000);
  first.clock.stall(stallMs);
  await clock.advance(100);
  const beforeTakeover = server.log(name).snapshot();
  const second = await settled(joinStorage(network));
  for (const token of ['a', 'b', 'c']) await settled(second.commit(token, 'new'));
  await settled(second.placement.close());
  server.streams.set(name, beforeTakeover);
  await clock.advance(2 * stallMs);
  expect(first.placement.owned('a')?.isHeld).toBeUndefined();
});
