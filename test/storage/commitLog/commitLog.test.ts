/** What the commit-log layout guarantees beyond the contract of the storage port. */
import { expect, test, vi } from 'vitest';
import { utf8 } from '../../../protocol/bytes.ts';
import { decodeEntry } from '../../../storage/commitLog/logEntry.ts';
import { tailLimits } from '../../../storage/commitLog/logWriter.ts';
import { shardNames } from '../../../storage/commitLog/names.ts';
import { hashSlotCount, shardOf } from '../../../storage/distributed/layout.ts';
import { readSharedItems } from '../../../storage/distributed/storedItems.ts';
import { delay } from '../../../timing/waiting.ts';
import { noFaults } from '../../support/broker/brokerServer.ts';
import { legacyShardConfig } from '../../support/durable/layouts.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';
import { joinStorage, textOf } from '../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'order' };
const names = shardNames(address, shardOf('a'));
/** Tokens that share a shard with `a`. */
const neighbours = Array.from({ length: 20_000 }, (_, i) => `k${i}`).filter((one) => shardOf(one) === shardOf('a'));
const checkpointMs = 6_000;

const it = (title: string, body: (network: ReturnType<typeof memoryNetwork>) => Promise<void>): void =>
  test(title, { tags: 'slow' }, () => {
    const network = memoryNetwork();
    network.server.shardCount = hashSlotCount;
    return network.settled(body(network), 600_000);
  });

it('twenty definitions with histories and dead letters use seven streams, and stay apart', async (network) => {
  const join = async (number: number) => {
    const process = await joinStorage(network, { name: `kind${number}`, ownsPartitions: false });
    await process.storage.history.add('a', utf8(`step ${number}`));
    await process.storage.deadLetters.add('a', [{ id: 'same', data: utf8(`letter ${number}`) }]);
    return process.storage;
  };
  const [first, second] = await Promise.all(Array.from({ length: 20 }, (_, number) => join(number)));
  expect(network.server.streams.size).toBe(7);
  const { number = 0 } = (await first?.deadLetters.next(0)) ?? {};
  expect([await second?.deadLetters.remove(number), await second?.deadLetters.count()]).toEqual([false, 1]);
  expect((await second?.history.read('a'))?.map(textOf)).toEqual(['step 1']);
  // This is how release 0.10 starts in the old layout. The definitions added their guards at the same time.
  for (let kind = 0; kind < 20; kind++) {
    const old = network.connect().createStream(legacyShardConfig({ ...address, name: `kind${kind}` }, kind));
    await expect(old).rejects.toThrow('overlap');
  }
});

it('concurrent commits share one write, and an oversized record fails alone', async (network) => {
  const { commit, partitionOf, broker } = await joinStorage(network);
  await partitionOf('a');
  const tooLarge = expect(commit('a', 'x'.repeat(broker.maxPayload))).rejects.toMatchObject({ kind: 'rejected' });
  await Promise.all([tooLarge, ...neighbours.slice(0, 50).map((token) => commit(token, token))]);
  const entries = network.server.log(names.logs.name).replicated(0, 1, names.log);
  expect(entries.map(({ data }) => decodeEntry(data).changes.length).filter(Boolean)).toEqual([50]);
});

it('a process that has forwarded a request to itself is answered after the commit', async (network) => {
  const { commit, placement } = await joinStorage(network);
  const onSent = vi.fn();
  await commit('a', 'own', { waiter: { processId: placement.processId, onSent } });
  expect(onSent).not.toHaveBeenCalled();
});

it('commits wait while checkpoints fail, so the log stays bounded', async (network) => {
  const { server, clock } = network;
  const { commit, read, partitionOf } = await joinStorage(network);
  const logBytes = () => server.log(names.logs.name).state().bytes;
  const text = 'x'.repeat(50_000);
  await partitionOf('a');
  server.leaderless.add(names.records.name);
  const results = await Promise.allSettled(neighbours.slice(0, 100).map((token) => commit(token, text)));
  expect(results.at(-1)?.status).toBe('rejected');
  expect(logBytes()).toBeLessThan(1.3 * tailLimits.bytesPerSlot);
  server.leaderless.clear();
  await delay(clock, checkpointMs);
  await Promise.all(neighbours.slice(0, 100).map((token) => commit(token, text)));
  await delay(clock, checkpointMs);
  expect(logBytes()).toBeLessThan(10_000);
  expect(await read(neighbours[99] ?? '')).toBe(text);
});

it('shards that change together do not all start their checkpoints at once', async (network) => {
  const { commit, partitionOf } = await joinStorage(network);
  const tokens = [...new Map(Array.from({ length: 1_000 }, (_, i) => [shardOf(`k${i}`), `k${i}`])).values()];
  await Promise.all(tokens.map(partitionOf));
  await delay(network.clock, 2 * checkpointMs);
  const streams = new Set(tokens.map((token) => shardNames(address, shardOf(token)).records.name));
  const stored = () => [...streams].reduce((sum, name) => sum + network.server.log(name).state().messages, 0);
  const before = stored();
  await Promise.all(tokens.map((token) => commit(token, token)));
  const perSecond: number[] = [];
  for (let second = 0; second < 11; second++) {
    const previous = stored();
    await delay(network.clock, 1_000);
    perSecond.push(stored() - previous);
  }
  expect(stored() - before).toBeGreaterThanOrEqual(tokens.length);
  expect(Math.max(...perSecond)).toBeLessThan((stored() - before) / 3);
});

it('the logs never fill a stream that has a size limit', async (network) => {
  const maxBytes = 400_000;
  network.server.create({ ...names.logs, maxBytes }, false);
  const { commit, read } = await joinStorage(network);
  const log = network.server.log(names.logs.name);
  const lane = async (token: string): Promise<void> => {
    for (let step = 0; step < 20; step++) {
      await commit(token, String(step).padEnd(1_000));
      expect(log.state().bytes).toBeLessThan(maxBytes / 2);
    }
  };
  await Promise.all(Array.from({ length: 200 }, (_, number) => lane(`k${number}`)));
  expect((await read('k0'))?.trim()).toBe('19');
});

it('once a checkpoint has found the store full, commits to a full log fail without waiting', async (network) => {
  const { clock, server } = network;
  server.faults.streamBytesMax = 400_000;
  const { commit } = await joinStorage(network);
  const tokens = neighbours.slice(0, 300);
  const fill = async (): Promise<void> => {
    for (const token of tokens) await commit(token, 'x'.repeat(2_000));
  };
  await expect(fill()).rejects.toMatchObject({ kind: 'full' });

  const startMs = clock.elapsed();
  for (const token of tokens) await expect(commit(token, 'later')).rejects.toMatchObject({ kind: 'full' });
  expect(clock.elapsed() - startMs).toBeLessThan(1_000);

  for (const token of tokens) await commit(token, undefined);
  await delay(clock, checkpointMs);
  await commit('a', 'fits again');
});

it("a former owner's late checkpoint neither replaces nor revives a record", async (network) => {
  const { clock, server } = network;
  const tokens = neighbours.slice(0, 4);
  const [updated = '', deleted = '', created = '', shortLived = ''] = tokens;
  const first = await joinStorage(network);
  for (const token of [updated, deleted]) await first.commit(token, 'saved');
  await delay(clock, checkpointMs);
  for (const token of tokens) await first.commit(token, 'stale');
  // The writes of the next checkpoint are lost in transit, and arrive after the next owner has trimmed the log.
  const submit = first.broker.submit.bind(first.broker);
  const held: (() => void)[] = [];
  vi.spyOn(first.broker, 'submit').mockImplementation((operation, settle, published) => {
    if (Buffer.from(published?.data ?? []).toString() === 'stale') held.push(() => operation(() => {}));
    else submit(operation, settle, published);
  });
  while (held.length < tokens.length) await delay(clock, 100);
  first.kill();
  const next = await joinStorage(network);
  for (const token of [updated, created]) await next.commit(token, 'current');
  for (const token of [deleted, shortLived]) await next.commit(token, undefined);
  await delay(clock, checkpointMs);
  for (const deliver of held) deliver();
  expect(await Promise.all(tokens.map(next.read))).toEqual(['current', undefined, 'current', undefined]);
  const stored = server.log(names.records.name).replicated(0, 1, names.recordFilters[0]);
  expect(stored.filter(({ data }) => data.length > 0)).toHaveLength(2);
});

it('a backup is complete after the registry was deleted', async (network) => {
  const { commit, broker } = await joinStorage(network);
  await commit('a', 'kept');
  await broker.deleteStream('KV_isochron-local-actors');
  const { value } = await readSharedItems(broker, 'local', network.clock).next();
  expect(value).toMatchObject({ actor: 'order', name: 'a' });
});

it('due times survive a checkpoint and a takeover', async (network) => {
  const first = await joinStorage(network);
  const dueMs = (await first.partitionOf('a')).clock.now() + 3_600_000;
  const [cleared = '', logged = ''] = neighbours;
  for (const token of ['a', cleared]) await first.commit(token, '1', { dueMs });
  await delay(network.clock, checkpointMs);
  await first.commit(cleared, '2');
  await first.commit(logged, '1', { dueMs });
  first.kill();
  const due = await (await (await joinStorage(network)).partitionOf('a')).dueTimes();
  expect(Object.fromEntries(due)).toEqual({ a: expect.closeTo(dueMs, -2), [logged]: expect.closeTo(dueMs, -2) });
});

it('an owner refuses a record stream that was rolled back while its log was not', async (network) => {
  const { server, clock } = network;
  const { commit, partitionOf } = await joinStorage(network);
  await commit('a', 'old');
  await delay(clock, checkpointMs);
  const copy = server.log(names.records.name).copyUpTo(server.log(names.records.name).state().lastSeq);
  await commit('a', 'new');
  await delay(clock, checkpointMs);
  // Other shards have moved the stream past its watermark again.
  for (let count = 0; count < 10; count++) copy.append({ subject: names.hung, data: new Uint8Array() });
  server.streams.set(names.records.name, copy);
  await expect((await partitionOf('a')).get('a')).rejects.toMatchObject({ code: 'STORAGE_LOST' });
});

it('an erasure moves every older message, also those of definitions that are not running', async (network) => {
  const { server, clock } = network;
  const stopped = await joinStorage(network, { name: 'stopped' });
  await stopped.commit('a', 'crashed');
  stopped.kill();
  const [running, own] = await Promise.all([joinStorage(network, { name: 'running' }), joinStorage(network)]);
  for (const process of [running, own]) await process.commit('a', 'live');
  await delay(clock, checkpointMs);
  const logs = [names.logs, names.records].map(({ name }) => server.log(name));
  const ends = logs.map((log) => log.state().lastSeq);
  const held = await running.partitionOf('a');
  await own.commit('a', undefined, { erases: true });
  while (server.log(names.records.name).last(names.erasure) !== undefined) await delay(clock, 100);
  for (const [index, log] of logs.entries()) expect(log.state().firstSeq).toBeGreaterThan((ends[index] ?? 0) + 9);
  const restarted = await joinStorage(network, { name: 'stopped' });
  expect(await Promise.all([own, running, restarted].map(({ read }) => read('a')))).toEqual([
    undefined,
    'live',
    'crashed',
  ]);
  expect([held.isHeld, (await restarted.partitionOf('a')).followsCrash]).toEqual([true, true]);
});

it("history segments expire after their own definition's retention", async (network) => {
  const short = (await joinStorage(network, { historyMs: 10_000 })).storage.history;
  const long = (await joinStorage(network, { name: 'long' })).storage.history;
  for (const text of ['1', '2', '3']) {
    for (const history of [short, long]) await history.add('a', utf8(text));
    await delay(network.clock, 6_000);
  }
  expect([(await short.read('a')).map(textOf), (await long.read('a')).length]).toEqual([['3'], 3]);
});

const hasTimer = (text: string | undefined): boolean => text?.length === 10;
const seeds = Array.from({ length: Number(process.env.COMMIT_LOG_SEEDS ?? 4) }, (_, index) => index + 1);

test.each(seeds)('all readers see every acknowledged change, despite faults and takeovers (seed %i)', (seed) => {
  const network = memoryNetwork(seed);
  const { clock, server, random, connect, settled } = network;
  const tokens = neighbours.slice(0, 200);
  const pick = <T>(items: readonly T[]): T => items[Math.floor(random.fraction() * items.length)] as T;
  /** The versions that each record may have. There are several after a commit whose outcome is unknown. */
  const possible = new Map(tokens.map((token): [string, (string | undefined)[]] => [token, [undefined]]));
  const run = async (): Promise<void> => {
    const reader = await joinStorage(network, { ownsPartitions: false });
    let owner = await joinStorage(network);
    for (let round = 0; round < 10; round++) {
      const partition = await owner.partitionOf('a');
      const change = async (token: string, step: number): Promise<void> => {
        const text = random.fraction() < 0.3 ? undefined : `${round}.${step}`.padEnd(pick([10, 4_000]));
        const data = text === undefined ? undefined : utf8(text);
        const dueMs = hasTimer(text) ? 9_000_000 : undefined;
        possible.get(token)?.push(text);
        const [outcome] = await Promise.allSettled(partition.commit([{ token, data, dueMs }]));
        if (outcome?.status === 'fulfilled') possible.set(token, [text]);
      };
      const rate = pick([0, 0.01, 0.05]);
      Object.assign(server.faults, { lostAckRate: rate, lostRequestRate: rate, lateRate: rate, lateMs: 20_000 });
      for (let step = 0; step < 4; step++)
        await Promise.all(tokens.filter(() => random.fraction() < 0.3).map((token) => change(token, step)));
      await delay(clock, pick([0, 20, checkpointMs]));
      Object.assign(server.faults, noFaults, { followerLagMs: pick([0, 50]) });
      if (random.fraction() < 0.5) {
        owner.kill();
        owner = await joinStorage(network);
      }
      for (const token of tokens) {
        const text = await owner.read(token);
        expect(possible.get(token)).toContain(text);
        possible.set(token, [text]);
      }
      const expected = Object.fromEntries([...possible].flatMap(([token, [text]]) => (text ? [[token, text]] : [])));
      const dueTimes = await (await owner.partitionOf('a')).dueTimes();
      expect(tokens.filter((key) => hasTimer(expected[key]) && !dueTimes.has(key))).toEqual([]);
      const token = pick(tokens);
      expect(textOf(await reader.placement.records.get(token))).toBe(expected[token]);
      if (random.fraction() < 0.3) continue;
      expect(await reader.scan()).toEqual(expected);
      const backup: [string, string | undefined][] = [];
      for await (const { name, data } of readSharedItems(connect(), 'local', clock)) backup.push([name, textOf(data)]);
      expect(Object.fromEntries(backup)).toEqual(expected);
    }
  };
  return settled(run(), 3_600_000);
});

it('a log that is rolled back in the middle of a takeover is not claimed', async (network) => {
  const { server, clock } = network;
  const first = await joinStorage(network);
  await first.commit('a', 'old');
  const log = server.log(names.logs.name);
  const rolledBack = log.copyUpTo(log.state().lastSeq);
  await first.commit('a', 'new');
  await first.placement.close();
  // The check for lost data still reads the complete log.
  const last = log.last.bind(log);
  vi.spyOn(log, 'last').mockImplementation((subject) => {
    if (subject === names.log) server.streams.set(names.logs.name, rolledBack);
    return last(subject);
  });
  const second = await joinStorage(network);
  await delay(clock, 10_000);
  expect([server.log(names.logs.name) === rolledBack, second.placement.owned('a')]).toEqual([true, undefined]);
});

it('a stray message in a log harms no record', async (network) => {
  const first = await joinStorage(network);
  await first.commit('a', 'kept');
  first.kill();
  network.server.log(names.logs.name).append({ subject: names.log, data: utf8('stray') });
  const second = await joinStorage(network);
  expect(await second.read('a')).toBe('kept');
  expect(await second.scan()).toEqual({ a: 'kept' });
});
