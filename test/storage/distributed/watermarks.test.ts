/** Keyed actors and singletons whose streams are deleted or rolled back, on the in-memory broker. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { assign, setup } from 'xstate';
import { defineActor, keyed, singleton } from '../../../index.ts';
import { restoreItems } from '../../../runtime/durable/admin/restoreRecords.ts';
import { StorageMonitor } from '../../../runtime/durable/openStorage.ts';
import { tokenOf } from '../../../runtime/durable/record.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import type { StoredItem } from '../../../storage/actorStorage.ts';
import { BrokerError } from '../../../storage/broker.ts';
import { describeLogStream, guardSubject, shardNames } from '../../../storage/commitLog/names.ts';
import { shardOf } from '../../../storage/distributed/layout.ts';
import { findDataLosses, listMissingStreams, recordLostStreams } from '../../../storage/distributed/losses.ts';
import { readSharedItems } from '../../../storage/distributed/storedItems.ts';
import { createDeployment } from '../../support/durable/deployment.ts';
import { wasHandled } from '../../support/durable/sends.ts';

const counter = defineActor({
  name: 'counter',
  durable: { version: 1 },
  machine: setup({
    types: { context: {} as { readonly sum: number }, events: {} as { readonly type: 'add' } },
  }).createMachine({
    context: { sum: 0 },
    on: { add: { actions: assign({ sum: ({ context }) => context.sum + 1 }) } },
  }),
});
const address = { cluster: 'local', name: 'counter' };
const add = { type: 'add' } as const;
const lost = { code: 'STORAGE_LOST' };
const bucket = 'KV_isochron-local-actors';
const inbox = 'isochron-local-actor-counter';
/** This is longer than the intervals at which watermarks are saved and checked. */
const noticeMs = 12_000;

const deploy = () => {
  const deployment = createDeployment();
  const { clock, connect, settle } = deployment;
  const accept = async () => {
    const losses = await settle(findDataLosses({ broker: connect(), clock, cluster: 'local', accepts: true }));
    await clock.advance(noticeMs);
    return losses.length;
  };
  return { ...deployment, accept };
};

describe('a keyed actor', () => {
  const startCounting = async () => {
    const deployment = deploy();
    const { server, settle, start } = deployment;
    const process = await start([keyed(counter)]);
    const actor = process.system.actor(counter, 'a');
    await settle(actor.send(add));
    const shard = shardOf(tokenOf('counter', 'a'));
    const name = shardNames(address, shard).logs.name;
    const log = server.log(name);
    const firstSeq = log.state().lastSeq;
    await settle(actor.send(add));
    return { ...deployment, process, actor, name, log, oldCopy: log.copyUpTo(firstSeq) };
  };

  test('refuses events after a rollback, until the loss is accepted', async () => {
    const { server, settle, accept, process, actor, name, oldCopy } = await startCounting();
    server.streams.set(name, oldCopy);
    expect(await settle(actor.request(add))).toEqual({ outcome: 'failed', reason: 'unreadable' });
    expect(process.logged('storage_lost').map(({ fields }) => fields.stream)).toEqual([name]);
    await expect(settle(process.system.keys(counter))).rejects.toMatchObject(lost);
    await expect(settle(process.system.peek(counter, 'a'))).rejects.toMatchObject(lost);
    // A commit log has one watermark for its subject, and one for the whole stream.
    expect(await accept()).toBe(2);
    expect(await settle(actor.send(add))).toBe(true);
    expect((await settle(process.system.peek(counter, 'a')))?.context.sum).toBe(2);
  });

  test('does not recreate a stream that was deleted while no process ran, and resumes when it is restored', async () => {
    const { clock, connect, server, settle, start, process, name, log } = await startCounting();
    await process.stop();
    server.streams.delete(name);
    const actor = (await start([keyed(counter)])).system.actor(counter, 'a');
    expect(await settle(wasHandled(actor.send(add)))).toBe(false);
    expect(server.streams.has(name)).toBe(false);
    await expect(settle(readSharedItems(connect(), 'local', clock).next())).rejects.toMatchObject(lost);
    server.streams.set(name, log);
    expect(await settle(actor.send(add))).toBe(true);
    expect((await settle(actor.snapshot())).context.sum).toBe(3);
  });

  test('does not recreate a deleted stream if the request for its state times out', async () => {
    const { connect, server, start, process, name } = await startCounting();
    await process.stop();
    server.streams.delete(name);
    const streams = Object.getPrototypeOf(connect().stream(name));
    const { state } = streams;
    // The bucket's keys are listed with a filter, and that request still succeeds.
    const spy = vi.spyOn(streams, 'state').mockImplementation(function (this: object, filter) {
      return filter === undefined ? Promise.reject(new BrokerError('timeout', 'timeout')) : state.call(this, filter);
    });
    onTestFinished(() => spy.mockRestore());
    await start([keyed(counter)]);
    expect(server.streams.has(name)).toBe(false);
  });

  test('notices that the server has lost everything, including the saved watermarks', async () => {
    const { server, settle, accept, actor } = await startCounting();
    server.streams.clear();
    expect(await settle(wasHandled(actor.send(add)))).toBe(false);
    expect(await accept()).toBeGreaterThan(0);
    expect(await settle(actor.send(add))).toBe(true);
    expect((await settle(actor.snapshot())).context.sum).toBe(1);
  });
});

test.each([
  [5_000, 0],
  [30_000, 1],
])('in a cluster of nats-server 2.9, a rollback for %i ms counts as %i losses', async (durationMs, losses) => {
  const { clock, connect, server, settle, start } = deploy();
  server.faults.overwriteRaceMs = 1;
  const process = await start([singleton(counter)]);
  await settle(process.system.actor(counter).send(add));
  await settle(process.system.actor(counter).send(add));
  await clock.advance(noticeMs);
  await process.stop();
  const log = server.log(inbox);
  server.streams.set(inbox, log.copyUpTo(1));
  const found = findDataLosses({ broker: connect(), clock, cluster: 'local' });
  await clock.advance(durationMs);
  server.streams.set(inbox, log);
  expect(await settle(found)).toHaveLength(losses);
});

describe('after an accepted loss of the commit log', () => {
  const indexed = defineActor({ name: 'counter', durable: { version: 1, index: ['sum'] }, machine: counter.machine });
  const startCounting = async () => {
    const deployment = deploy();
    const { system } = await deployment.start([keyed(indexed)]);
    const send = async (key: string, count: number): Promise<void> => {
      for (let sent = 0; sent < count; sent++) await deployment.settle(system.actor(indexed, key).send(add));
    };
    const sums = async () => (await deployment.settle(system.keys(indexed))).actors.map(({ fields }) => fields.sum);
    await send('a', 20);
    await deployment.clock.advance(noticeMs);
    return { ...deployment, send, sums };
  };

  test('listings show new events, and the guard against earlier releases is back', async () => {
    const { clock, server, accept, send, sums } = await startCounting();
    expect(await sums()).toEqual([20]);
    for (const pair of [0, 1]) server.streams.delete(describeLogStream(address, pair).config.name);
    await clock.advance(noticeMs);
    await accept();
    await send('a', 1);
    expect(await sums()).toEqual([21]);
    await clock.advance(noticeMs);
    expect(await sums()).toEqual([21]);
    expect(server.log(describeLogStream(address, 0).config.name).subjects).toContain(guardSubject(address));
  });
});

test('accepting the loss of one definition leaves the others in its deleted streams refused', async () => {
  const { clock, connect, server, settle, start } = deploy();
  const other = defineActor({ name: 'other', durable: { version: 1 }, machine: counter.machine });
  const children = [keyed(counter), keyed(other)];
  const first = await start(children);
  for (const definition of [counter, other]) await settle(first.system.actor(definition, 'a').send(add));
  await clock.advance(noticeMs);
  await first.stop();
  for (const name of server.streams.keys()) if (name !== bucket) server.streams.delete(name);
  await settle(findDataLosses({ broker: connect(), clock, cluster: 'local', actors: ['counter'], accepts: true }));
  const { system } = await start(children);
  expect(await settle(system.actor(counter, 'a').send(add))).toBe(true);
  expect(await settle(wasHandled(system.actor(other, 'a').send(add)))).toBe(false);
});

test.each(['keyed', 'singleton'] as const)(
  'a recorded loss is reported until it is accepted, although the watermarks were lost too: %s',
  { tags: 'slow' },
  async (kind) => {
    const { accept, clock, connect, server, settle, start } = deploy();
    const children = [kind === 'singleton' ? singleton(counter) : keyed(counter)];
    const send = async (): Promise<boolean> => {
      const process = await start(children);
      const actor = kind === 'singleton' ? process.system.actor(counter) : process.system.actor(counter, 'a');
      const isHandled = await settle(Promise.resolve(wasHandled(actor.send(add))));
      await process.stop();
      return isHandled;
    };
    expect(await send()).toBe(true);
    const streams = [...server.streams.keys()];
    server.streams.clear();
    const options = { broker: connect(), clock, cluster: 'local' };
    await settle(recordLostStreams(options, streams));
    expect(await settle(listMissingStreams(options))).not.toEqual([]);
    expect(await send().catch(() => false)).toBe(false);
    expect(await accept()).toBeGreaterThan(0);
    expect(await settle(listMissingStreams(options))).toEqual([]);
    expect(await send()).toBe(true);
  },
);

describe('a server is lost with the watermarks, one log stream and the record stream of the other', () => {
  const keys = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
  const loseServer = async () => {
    const deployment = deploy();
    const { clock, connect, server, settle, start } = deployment;
    const addToAll = async () => {
      const process = await start([keyed(counter)]);
      const addTo = async (key: string) =>
        (await process.system.actor(counter, key).request(add)).view?.context.sum ?? 'refused';
      const sums = await settle(Promise.all(keys.map(addTo)));
      await clock.advance(noticeMs);
      await process.stop();
      return sums;
    };
    await addToAll();
    const backup: StoredItem[] = [];
    const backUp = async () => {
      for await (const item of readSharedItems(connect(), 'local', clock)) backup.push(item);
    };
    await settle(backUp());
    const streams = [bucket, shardNames(address, 0).records.name, shardNames(address, 1).logs.name];
    for (const name of streams) server.streams.delete(name);
    await settle(recordLostStreams({ broker: connect(), clock, cluster: 'local' }, streams));
    return { ...deployment, addToAll, backup };
  };

  test('accepting the loss once lets every actor work', { tags: 'slow' }, async () => {
    const { accept, addToAll } = await loseServer();
    await accept();
    expect(await addToAll()).not.toContain('refused');
  });

  test.each([false, true])('a restore repairs every actor (replaces: %s)', { tags: 'slow' }, async (replaces) => {
    const { addToAll, backup, clock, connect, settle } = await loseServer();
    async function* readBackup() {
      yield* backup;
    }
    const random = createSeededRandom(9);
    const target = { location: 'nats://memory', broker: connect(), clock: clock.clockOf(), random };
    await settle(restoreItems(readBackup, { ...target, replaces }));
    expect(await addToAll()).toEqual(keys.map(() => 2));
  });
});

describe('a restore after a rollback', () => {
  const prepare = async () => {
    const { clock, connect, server, settle, start } = deploy();
    /** Runs a process that adds to an actor, and returns the sum. */
    const addTo = async (key: string, count: number, { deletesFirst = false } = {}) => {
      const { system, stop } = await start([keyed(counter)]);
      if (deletesFirst) await settle(system.forget(counter, key));
      if (deletesFirst) await clock.advance(600_000);
      for (let i = 0; i < count; i++) await settle(system.actor(counter, key).send(add));
      const view = await settle(system.peek(counter, key));
      await clock.advance(noticeMs);
      await stop();
      return view?.context.sum;
    };
    /** Returns a function that rolls the streams back to their current content. */
    const copyStreams = () => {
      const streams = [...server.streams].filter(([name]) => !name.startsWith('KV_'));
      const copies = streams.map(([name, log]) => [name, log.snapshot()] as const);
      return () => {
        for (const [name, log] of copies) server.streams.set(name, log);
      };
    };
    /** Returns a function that restores the backup, and returns the number of actors and the warnings. */
    const backUp = async () => {
      const items: StoredItem[] = [];
      const read = async () => {
        for await (const item of readSharedItems(connect(), 'local', clock)) items.push(item);
      };
      await settle(read());
      async function* readBackup() {
        yield* items;
      }
      return async () => {
        const onWarning = vi.fn();
        const target = { location: 'nats://memory', broker: connect(), clock: clock.clockOf(), replaces: false };
        const count = await settle(restoreItems(readBackup, { ...target, random: createSeededRandom(9), onWarning }));
        return { count, warnings: onWarning.mock.calls.join() };
      };
    };
    return { addTo, copyStreams, backUp };
  };

  test('replaces an actor that is older than the backup', { tags: 'slow' }, async () => {
    const { addTo, copyStreams, backUp } = await prepare();
    await addTo('a', 1);
    const rollBack = copyStreams();
    await addTo('a', 2);
    const restore = await backUp();
    rollBack();
    expect(await restore()).toEqual({ count: 1, warnings: expect.stringContaining('returned to the backup') });
    expect(await addTo('a', 1)).toBe(4);
  });

  test.each([
    ['has changed', false, 6, ''],
    ['was deleted and created again', true, 1, expect.stringContaining('may be newer than the backup: a')],
  ])('keeps an actor that %s since the backup', { tags: 'slow' }, async (_, deletesFirst, sum, warnings) => {
    const { addTo, copyStreams, backUp } = await prepare();
    await addTo('a', 5);
    const restore = await backUp();
    await addTo('a', 1, { deletesFirst });
    const rollBack = copyStreams();
    await addTo('a', 1);
    rollBack();
    expect(await restore()).toEqual({ count: 0, warnings });
    expect(await addTo('a', 0)).toBe(sum);
  });
});

test.each(['keyed', 'singleton'])('a loss is reported repeatedly, because health reports expire: %s', async (kind) => {
  const { clock, server, settle, start } = deploy();
  const { system } = await start([kind === 'keyed' ? keyed(counter) : singleton(counter)]);
  await settle(Promise.resolve((kind === 'keyed' ? system.actor(counter, 'a') : system.actor(counter)).send(add)));
  await clock.advance(noticeMs);
  for (const name of server.streams.keys()) if (name !== bucket) server.streams.delete(name);
  await clock.advance(2 * noticeMs);
  const failed = vi.spyOn(StorageMonitor.prototype, 'failed');
  onTestFinished(() => failed.mockRestore());
  for (let period = 0; period < 4; period++) {
    failed.mockClear();
    await clock.advance(9_000);
    expect(failed).toHaveBeenCalledWith(expect.anything(), expect.objectContaining(lost));
  }
});

describe('a singleton', () => {
  const startCounting = async (count: number) => {
    const deployment = deploy();
    const process = await deployment.start([singleton(counter)]);
    const actor = process.system.actor(counter);
    for (let sent = 0; sent < count; sent++) await deployment.settle(actor.send(add));
    await deployment.clock.advance(noticeMs);
    return { ...deployment, process, actor };
  };

  test.each(['deleted', 'rolled back'])('skips no event after its inbox was %s', async (how) => {
    const { clock, server, settle, accept, process, actor } = await startCounting(3);
    if (how === 'deleted') server.streams.delete(inbox);
    else server.streams.set(inbox, server.log(inbox).copyUpTo(1));
    expect(await settle(wasHandled(actor.send(add)))).toBe(false);
    expect(process.logged('storage_lost')).toHaveLength(1);
    expect(await accept()).toBe(1);
    const { sum } = (await settle(actor.snapshot())).context;
    expect(sum).toBeGreaterThanOrEqual(3);
    expect(await settle(actor.send(add))).toBe(true);
    await clock.advance(1_000);
    expect((await settle(actor.snapshot())).context.sum).toBe(sum + 1);
  });

  test('does not start from scratch after the bucket was deleted while no process ran', async () => {
    const { clock, server, settle, start, accept, process } = await startCounting(70);
    await process.stop();
    server.streams.delete(bucket);
    const next = await start([singleton(counter)]);
    await clock.advance(noticeMs);
    expect(next.logged('storage_lost')).toHaveLength(1);
    expect(await settle(wasHandled(next.system.actor(counter).send(add)))).toBe(false);
    expect(await accept()).toBe(1);
    expect(await settle(next.system.actor(counter).send(add))).toBe(true);
  });
});
