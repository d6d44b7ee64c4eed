/** A rollback can undo a takeover, after which the former owner's compare-and-set would succeed again. */
import { expect, test } from 'vitest';
import { shardNames } from '../../../storage/commitLog/names.ts';
import { shardStream } from '../../../storage/distributed/layout.ts';
import { layouts, selectLayout } from '../../support/durable/layouts.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';
import { joinStorage } from '../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'order' };
const stallMs = 10_000;

test.each(layouts)("a paused owner does not resume after its successor's commits were lost: %s", async (layout) => {
  const network = memoryNetwork();
  const { server, clock, settled } = network;
  server.shardCount = 1;
  await settled(selectLayout(layout, network.connect(), address));
  const name = layout === 'commit-log' ? shardNames(address, 0).logs.name : shardStream(address, 0);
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
