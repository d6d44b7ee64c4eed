/** Takeovers from an owner on another server, on a network without latency. The third server leads the streams. */
import { expect, test, vi } from 'vitest';
import { decodeEntry, encodeEntry } from '../../../../storage/commitLog/logEntry.ts';
import { shardNames } from '../../../../storage/commitLog/names.ts';
import { blockedSubject } from '../../../../storage/distributed/layout.ts';
import { Challenges, challengeMs } from '../../../../storage/distributed/ownership/challenges.ts';
import { relaySignal } from '../../../../storage/distributed/relay.ts';
import { memoryNetwork } from '../../../support/durable/memoryBroker.ts';
import { joinStorage } from '../../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'order' };
const names = shardNames(address, 0);

const setUp = async () => {
  const network = memoryNetwork();
  const { clock, server, settled } = network;
  Object.assign(server, { shardCount: 1, fileBytes: 16_000 });
  server.faults.latencyMs = 0;
  server.routes.leader = 2;
  const joinOn = (serverNumber: number, options: Parameters<typeof joinStorage>[1] = {}) => {
    const connect: typeof network.connect = (own) => Object.assign(network.connect(own), { serverNumber });
    return settled(joinStorage({ ...network, connect }, options));
  };
  const owner = await joinOn(0);
  const shard = await settled(owner.partitionOf('a'));
  await settled(owner.commit('a', 'state'));
  /** Reads twice, which makes the owner take a read lease. */
  const read = () => settled(Promise.all([shard.confirmed?.(), shard.confirmed?.()]));
  /** Starts a process, and returns how long it needs to own the shard. */
  const measureTakeoverMs = async (): Promise<number> => {
    const startMs = clock.elapsed();
    const successor = await joinOn(1);
    await clock.runUntil(() => successor.placement.owned('a') !== undefined, 5_000);
    return clock.elapsed() - startMs;
  };
  return { ...network, joinOn, owner, shard, read, measureTakeoverMs };
};

test('an idle owner keeps its shard from a process behind a failed route', async () => {
  const { clock, server, joinOn, shard, settled } = await setUp();
  server.routes.close(0, 1);
  const rival = await joinOn(1);
  await clock.advance(10_000);
  expect(rival.placement.owned('a')).toBeUndefined();
  await settled(Promise.resolve(shard.confirmed?.()));
  rival.kill();
  await clock.advance(10_000);
  const { writes } = server.disk;
  await clock.advance(10_000);
  expect(server.disk.writes).toBe(writes);
});

test('a restart waits 100 ms for the dead owner, or 1.5 s for its read lease', async () => {
  const restartAfter = async (idleMs: number): Promise<number> => {
    const { clock, owner, read, measureTakeoverMs } = await setUp();
    await read();
    await clock.advance(idleMs);
    owner.kill();
    return measureTakeoverMs();
  };
  expect(await restartAfter(0)).toBeGreaterThanOrEqual(1_500);
  expect(await restartAfter(2_000)).toBeLessThan(150);
});

test('an owner behind a failed route keeps its shard although one of its replies is lost', async () => {
  const { clock, server, joinOn, owner } = await setUp();
  server.routes.close(0, 1);
  const rival = await joinOn(1);
  await clock.advance(5_000);
  owner.broker.uplink.isCut = true;
  await clock.advance(1_500);
  owner.broker.uplink.isCut = false;
  await clock.advance(10_000);
  expect(rival.placement.owned('a')).toBeUndefined();
});

test.each([
  ['alive', true, true],
  ['alive', false, true],
  ['dead', false, false],
])('with an unreachable owner that is %s, a sender that owns shards (%s) tries another server: %s', async (...row) => {
  const [state, ownsPartitions, triesAnotherServer] = row;
  const { clock, server, joinOn, owner } = await setUp();
  server.routes.close(0, 1);
  if (state === 'dead') owner.kill();
  const sender = await joinOn(1, { ownsPartitions });
  const peerUnreachable = vi.spyOn(sender.broker, 'peerUnreachable');
  for (let count = 0; count < 8; count++) {
    const request = expect(sender.placement.forward('a', Uint8Array.of(1))).rejects.toThrow('no responders');
    await Promise.all([request, clock.advance(500)]);
  }
  expect(peerUnreachable.mock.calls.length > 0).toBe(triesAnotherServer);
});

test('each write of the owner restarts the wait of a challenge, and an unchanged position does not', async () => {
  const { clock, connect } = await setUp();
  const broker = connect();
  const challenges = new Challenges({ broker, address, clock });
  const relay = { stream: broker.stream(names.records.name), relaySubject: names.hung };
  const waitedMs: number[] = [];
  for (const seq of [1, 1, 2, 2, 3]) {
    const previousClaim = { owner: 'other', seq, mayHoldReadLease: true };
    challenges.send(0, { ...relay, previousClaim }, /* isSilent */ false);
    waitedMs.push(challengeMs - challenges.remainingMs(0, /* isConnected */ true));
    await clock.advance(500);
  }
  expect(waitedMs).toEqual([0, 500, 0, 500, 0]);
});

test('a log entry of release 0.9 counts as having a read lease', async () => {
  const { server, owner, measureTakeoverMs } = await setUp();
  owner.kill();
  const log = server.log(names.logs.name);
  const { noLease, ...head } = decodeEntry(log.last(names.log)?.data ?? new Uint8Array());
  expect(noLease).toBe(true);
  log.append({ subject: names.log, data: encodeEntry({ ...head, index: head.index + 1, changes: [] }) });
  expect(await measureTakeoverMs()).toBeGreaterThanOrEqual(1_500);
});

test("a standby's challenge ends within the heartbeat timeout", async () => {
  const { clock, joinOn, owner } = await setUp();
  const processes = [owner, await joinOn(1)];
  await clock.advance(3_000);
  const [holder, standby] = processes[0]?.placement.owned('a') ? processes : processes.toReversed();
  const shard = holder?.placement.owned('a');
  await Promise.all([shard?.confirmed?.(), shard?.confirmed?.(), clock.advance(10)]);
  holder?.kill();
  await clock.runUntil(() => standby?.placement.owned('a') !== undefined, 3_010);
  expect(standby?.placement.owned('a')?.followsCrash).toBe(true);
});

test('a read is not confirmed by a write that was sent before it began', async () => {
  const { clock, server, owner, shard, measureTakeoverMs } = await setUp();
  server.routes.close(0, 1);
  server.routes.link(2, 0).delayMs = 1_900;
  const earlierRead = shard.confirmed?.();
  await clock.advance(1);
  await measureTakeoverMs();
  const laterRead = shard.confirmed?.()?.catch((error: unknown) => error);
  await clock.advance(10_000);
  expect([await earlierRead, await laterRead]).toEqual([undefined, expect.objectContaining({ code: 'LEASE_LOST' })]);
  expect(owner.placement.owned('a')).toBeUndefined();
});

test('in a full store, every read is confirmed, because no peer could see a read lease', async () => {
  const { server, shard, read, settled } = await setUp();
  server.faults.isFull = true;
  await read();
  const confirmation = shard.confirmed?.();
  expect(confirmation).toBeInstanceOf(Promise);
  await settled(confirmation!);
});

test('a blocked owner behind a failed route keeps its shard for as long as its watchdog signals', async () => {
  const { clock, server, connect, joinOn, owner } = await setUp();
  server.routes.close(0, 1);
  const rival = await joinOn(1);
  await clock.advance(2_000);
  owner.clock.stall(60_000);
  const relay = { stream: connect().stream(names.records.name), relaySubject: names.hung };
  for (let count = 0; count < 20; count++) {
    relaySignal(relay, blockedSubject(address, owner.placement.processId));
    await clock.advance(300);
  }
  expect(rival.placement.owned('a')).toBeUndefined();
  await clock.advance(4_500);
  expect(rival.placement.owned('a')).toBeDefined();
});

test('an erasure has a log checkpointed by its owner behind a failed route', async () => {
  const { clock, server, joinOn, shard, settled } = await setUp();
  server.routes.close(0, 1);
  const eraser = await joinOn(1, { name: 'customer' });
  await settled(eraser.commit('b', 'secret').then(() => eraser.commit('b', undefined, { erases: true })));
  const marker = shardNames({ ...address, name: 'customer' }, 0).erasure;
  await clock.runUntil(() => server.log(names.records.name).last(marker) === undefined, 20_000);
  await settled(Promise.resolve(shard.confirmed?.()));
  expect(shard.isHeld).toBe(true);
});
