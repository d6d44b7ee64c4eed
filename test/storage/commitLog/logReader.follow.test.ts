/** A follower skips the records that it has visited, and either finds every deletion or reports its position as lost. */
import { expect, test, vi } from 'vitest';
import { shardNames } from '../../../storage/commitLog/names.ts';
import { reshard } from '../../../storage/commitLog/resharding.ts';
import { findDataLosses } from '../../../storage/distributed/losses.ts';
import { RestoreMarkers } from '../../../storage/distributed/restoreMarkers.ts';
import { withoutPauses } from '../../../storage/turns.ts';
import { delay } from '../../../timing/waiting.ts';
import { checkpointedMs, type MemoryNetwork, onMemoryBroker } from '../../support/durable/brokerScenario.ts';
import { joinStorage, textOf } from '../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'order' };
const names = shardNames(address, 0);
const erasedMs = 3 * checkpointedMs;
const lost = 'the position is lost';

/** Returns a function that resumes in a new process from the saved position, and lists what it visits. */
const createConsumer = (network: MemoryNetwork) => {
  let position: unknown;
  network.server.fileBytes = 16_000;
  return async (): Promise<readonly string[] | typeof lost> => {
    const reader = await joinStorage(network, { ownsPartitions: false });
    const visits: string[] = [];
    const set = (token: string, data?: Uint8Array) => void visits.push(`${token} ${textOf(data) ?? 'deleted'}`);
    const follower = reader.placement.records.follow?.({ position }, network.random);
    const reached = await follower?.scan({ set, remove: set }, withoutPauses).finally(reader.kill);
    position = reached && JSON.parse(JSON.stringify(reached));
    return reached === undefined ? lost : visits;
  };
};

test('checkpoints and erasures repeat nothing, and do not hide a later deletion', () =>
  onMemoryBroker(1, async (network) => {
    const consume = createConsumer(network);
    const owner = await joinStorage(network);
    const tokens = ['idle', 'erased1', 'erased2', 'expired1', 'expired2'];
    for (const token of tokens) await owner.commit(token, 'state');
    expect(await consume()).toHaveLength(tokens.length);
    for (const round of [1, 2]) {
      await owner.commit(`erased${round}`, undefined, { erases: true });
      expect(await consume()).toEqual([`erased${round} deleted`]);
      await delay(network.clock, erasedMs);
      expect(await consume()).toEqual([]);
      await owner.commit(`expired${round}`, undefined);
      await delay(network.clock, checkpointedMs);
      expect(await consume()).toEqual([`expired${round} deleted`]);
    }
  }));

test('a follower does not fetch the checkpoints of changes that it has visited', () =>
  onMemoryBroker(1, async (network) => {
    const consume = createConsumer(network);
    const owner = await joinStorage(network);
    for (const round of [1, 2]) {
      await owner.commit('a', `state ${round}`);
      expect(await consume()).toEqual([`a state ${round}`]);
      await delay(network.clock, checkpointedMs);
      const scan = vi.spyOn(network.server.log(names.records.name), 'replicated');
      expect(await consume()).toEqual([]);
      expect(scan).not.toHaveBeenCalled();
      scan.mockRestore();
    }
  }));

test.each([[[]], [[4, 2]]])('a deletion that has left no trace loses the position (reshardings: %j)', (counts) =>
  onMemoryBroker(undefined, async (network) => {
    const { clock, random, connect } = network;
    network.server.shardCount = 2;
    const consume = createConsumer(network);
    const owner = await joinStorage(network);
    await owner.commit('a', 'state');
    expect(await consume()).toEqual(['a state']);
    await owner.commit('a', undefined, { erases: true });
    await delay(clock, erasedMs);
    await owner.placement.close();
    for (const count of counts) await reshard({ broker: connect(clock.clockOf()), address, clock, random }, count);
    expect(await consume()).toBe(lost);
    expect(await consume()).toEqual([]);
  }),
);

test('an unfinished restore is refused, and each finished one loses the position', () =>
  onMemoryBroker(1, async (network) => {
    const consume = createConsumer(network);
    const { placement } = await joinStorage(network);
    const markers = new RestoreMarkers(network.connect(network.clock.clockOf()), address.cluster);
    for (let round = 0; round < 2; round++) {
      expect(await consume()).toEqual([]);
      await markers.set([''], { backupId: 'x', namespaces: [''], replaces: true, shardCounts: {} });
      const scan = placement.records.follow?.({}, network.random).scan({ set() {}, remove() {} }, withoutPauses);
      await expect(scan).rejects.toMatchObject({ code: 'RESTORE_UNFINISHED' });
      await markers.set([''], undefined);
      expect(await consume()).toBe(lost);
    }
  }));

/** Makes scans see the record stream as it was just after this message was stored. */
const lagBehind = ({ server, clock }: MemoryNetwork, { appendedMs }: { readonly appendedMs: number }): void => {
  const records = server.log(names.records.name);
  const replicated = records.replicated.bind(records);
  records.replicated = (_, from, filter) => replicated(server.elapsed() - appendedMs, from, filter);
  clock.after(1_000, () => Object.assign(records, { replicated }));
};

const storedVersions = ({ server }: MemoryNetwork, token: string) =>
  server
    .log(names.records.name)
    .history()
    .filter(({ subject }) => subject === names.record(token));

test("a lagging replica's placeholder does not delete a record that was visited in the log", () =>
  onMemoryBroker(1, async (network) => {
    const consume = createConsumer(network);
    await (await joinStorage(network)).commit('a', 'state');
    expect(await consume()).toEqual(['a state']);
    await delay(network.clock, checkpointedMs);
    const [placeholder] = storedVersions(network, 'a');
    expect(placeholder?.data).toHaveLength(0);
    lagBehind(network, placeholder ?? { appendedMs: 0 });
    expect(await consume()).toEqual([]);
  }));

test("after the loss of a log, a lagging replica's old record with a higher index is corrected", () =>
  onMemoryBroker(1, async (network) => {
    const { server, clock, connect } = network;
    const consume = createConsumer(network);
    const first = await joinStorage(network);
    for (let count = 0; count < 50; count++) await first.commit('a', 'old');
    await delay(clock, checkpointedMs);
    await first.placement.close();
    server.streams.delete(names.logs.name);
    await findDataLosses({ broker: connect(clock.clockOf()), cluster: address.cluster, clock, accepts: true });
    const second = await joinStorage(network);
    await second.commit('a', 'new');
    expect(await consume()).toEqual(['a new']);
    // A compaction moves the old record, before a checkpoint replaces it.
    const records = server.log(names.records.name);
    const old = records.last(names.record('a'));
    records.append({ subject: names.record('a'), data: old?.data ?? new Uint8Array(), headers: old?.headers() });
    await delay(clock, checkpointedMs);
    lagBehind(network, storedVersions(network, 'a').at(-2) ?? { appendedMs: 0 });
    expect(await consume()).toEqual(['a old', 'a new']);
  }));
