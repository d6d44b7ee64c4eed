/** A standby recovers from a log in which release 0.8 gave two entries the same number. */
import { encode } from 'cbor-x';
import { expect, onTestFinished, test, vi } from 'vitest';
import { LogFollower } from '../../../../actors/delivery/storage/logFollower.ts';
import { silentLog } from '../../../../runtime/observability/log/log.ts';
import { formatPosition, nextPosition } from '../../../../storage/replicatedTables/logPosition.ts';
import { delay } from '../../../../timing/waiting.ts';
import { type MemoryNetwork, onMemoryBroker } from '../../../support/durable/brokerScenario.ts';
import { openLogReplica } from '../../../support/storage/deliveryLogSimulation.ts';

/** Appends an entry with these changes behind the back of the primary's tables, whose next entry repeats its number. */
const breakLog = async (network: MemoryNetwork, changes: readonly unknown[]) => {
  const primary = await openLogReplica(network);
  const standby = await openLogReplica(network);
  for (const { tables } of [primary, standby]) onTestFinished(() => tables.close());
  await primary.takeOver();
  await primary.log.append(encode([1, changes]), formatPosition(nextPosition(primary.tables.position, network.random)));
  await standby.tables.catchUp();
  await primary.add('share');
  const requestSnapshot = vi.fn(async (): Promise<string | undefined> => undefined);
  const options = { clock: network.clock, log: silentLog, tables: standby.tables, replicas: { requestSnapshot } };
  return { primary, standby, requestSnapshot, follower: new LogFollower(options) };
};

test('the duplicate of a takeover is replayed without the primary', () =>
  onMemoryBroker(undefined, async (network) => {
    const { standby, follower } = await breakLog(network, []);
    await follower.catchUp();
    expect(standby.names()).toEqual(['share']);
  }));

test('after any other duplicate, a standby is unhealthy and cannot write until it gets a snapshot', () =>
  onMemoryBroker(undefined, async (network) => {
    const { primary, standby, follower, requestSnapshot } = await breakLog(network, [['DELETE FROM item', []]]);
    await expect(follower.catchUp()).rejects.toThrow('entries are missing');
    await expect(standby.tables.takeOver()).rejects.toThrow('entries are missing');
    await expect(standby.tables.writeSnapshot()).rejects.toThrow('entries are missing');
    await delay(network.clock, 10_000);
    expect(() => follower.assertCaughtUp()).toThrow('waiting for a snapshot');
    requestSnapshot.mockImplementation(() => primary.tables.writeSnapshot().then(() => 'primary'));
    await delay(network.clock, 31_000);
    expect(() => follower.assertCaughtUp()).not.toThrow();
    expect(standby.names()).toEqual(['share']);
  }));
