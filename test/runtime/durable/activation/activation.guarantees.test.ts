/** The guarantees of the activation loop, with a handler and commits that the test controls. */
import { describe, expect, test, vi } from 'vitest';
import { anyDefinition } from '../../../../runtime/core/definition/define.ts';
import { failed, handled } from '../../../../runtime/core/messaging/envelope.ts';
import { type ActorRouter, nullRouter } from '../../../../runtime/core/messaging/recipient.ts';
import { Activation, type Runner } from '../../../../runtime/durable/activation/activation.ts';
import { ActorRecord } from '../../../../runtime/durable/activation/actorRecord.ts';
import { type Batch, receiveBatch } from '../../../../runtime/durable/activation/batch.ts';
import type { DeadLetterStore } from '../../../../runtime/durable/activation/deadLetters.ts';
import { compactOutcome, syntheticSenderId } from '../../../../runtime/durable/activation/outcomes.ts';
import { PoisonMessageIsolator } from '../../../../runtime/durable/activation/quarantine.ts';
import { RequestTable } from '../../../../runtime/durable/activation/requests/requestTable.ts';
import { SenderSweep } from '../../../../runtime/durable/activation/senderSweep.ts';
import { getTimeSlices } from '../../../../runtime/durable/activation/timeSlices.ts';
import { WaitMonitor } from '../../../../runtime/durable/activation/waitMonitor.ts';
import { type KeyedRecord, toKeyedRecord } from '../../../../runtime/durable/record.ts';
import type { Ownership } from '../../../../storage/actorStorage.ts';
import { deferred } from '../../../../timing/promises.ts';
import { counter } from '../../../support/durable/counter.ts';
import { testWorld } from '../../../support/runtime/runtime.ts';

/** The stored record, which outlives each activation. A write completes when `ready` resolves. */
interface Disk {
  record?: KeyedRecord | undefined;
  dueMs?: number | undefined;
  ready?: Promise<void> | undefined;
}

/** The actor forwards every event through its outbox. It then throws on `crash`, and its process dies on `poison`. */
const createRunner = (record: ActorRecord, dispatched: string[], dueMs: number | undefined): Runner => ({
  record,
  dueMs,
  prepare: () => {},
  stop: () => {},
  kill: () => {},
  dispatch: ({ event }) => {
    dispatched.push(event.type);
    void record.outbox.createRouter(() => '').send('receiver', event);
    if (event.type === 'poison') return new Promise(() => {});
    if (event.type === 'crash') {
      record.discardDispatch();
      return { outcome: failed('crashed') };
    }
    record.store.put(record.stateKey, event.type);
    record.acceptDispatch();
    return { outcome: handled };
  },
});

const activate = (disk: Disk, overrides: Partial<Ownership> = {}, timerDueMs?: number) => {
  const { world, clock } = testWorld();
  const ownership = { clock, processId: 'first', hasDied: () => true, isHeld: true, followsCrash: false, ...overrides };
  const dispatched: string[] = [];
  const receiver = { isUp: true, attempts: [] as string[] };
  const reach: ActorRouter = {
    ...nullRouter,
    lastingPlace: (id) => id,
    bring: async (_, events) => {
      receiver.attempts.push(...events.map(({ event, origin }) => `${event.type} ${origin.number}`));
      return events.map(() => receiver.isUp || undefined);
    },
  };
  const deadLetters = { encode: () => [] } as unknown as DeadLetterStore;
  const isolator = new PoisonMessageIsolator(clock);
  const activation: Activation<Runner> = new Activation({
    host: {
      world,
      name: 'order',
      definition: anyDefinition(counter),
      router: reach,
      deadLetters,
      senderSweep: new SenderSweep(world, 'node/order'),
      waits: new WaitMonitor(world, 'node/order', 'order'),
      poisonIsolator: isolator,
      timeSlices: getTimeSlices(clock),
      reportUndelivered: () => {},
    },
    id: 'node/order/a',
    token: 'a',
    ownership,
    load: () => createRunner(new ActorRecord(activation.recordOptions('a'), disk.record), dispatched, timerDueMs),
    write: async ({ record }, { dueMs }) => {
      const stored = record && toKeyedRecord(record);
      await disk.ready;
      Object.assign(disk, { record: stored, dueMs });
    },
    onFailure: () => {},
    onDelayed: () => {},
  });
  /** Returns an object that receives the outcome or the error when the batch is answered. */
  const send = async (type: string, batch: Partial<Batch> = {}) => {
    const answer: { outcome?: unknown; error?: unknown } = {};
    activation
      .handle(receiveBatch({ sender: 'sender', number: 1, events: [{ type }], ...batch }), {
        reply: (outcomes) => outcomes.map(compactOutcome)[0],
      })
      .then(
        (outcome) => Object.assign(answer, { outcome }),
        (error: unknown) => Object.assign(answer, { error }),
      );
    await clock.advance(0);
    return answer;
  };
  return { activation, clock, ownership, dispatched, receiver, send, isolator };
};

describe('commits', () => {
  test('an actor with a distant timer is due immediately until its outbox is delivered', async () => {
    const disk: Disk = {};
    const timerDueMs = Date.UTC(2100, 0);
    const { send, receiver, clock } = activate(disk, {}, timerDueMs);
    receiver.isUp = false;
    await send('pay');
    expect(disk.dueMs).toBe(0);
    receiver.isUp = true;
    await clock.advance(10_000);
    expect(disk.dueMs).toBe(timerDueMs);
  });

  test('the acknowledgement, the answer to a retry and the outbox all wait for the commit', async () => {
    const commit = deferred<void>();
    const { send, receiver, clock, activation } = activate({ ready: commit.promise });
    const answers = [await send('pay'), await send('pay')];
    activation.resume();
    expect([answers, receiver.attempts]).toEqual([[{}, {}], []]);
    commit.resolve();
    await clock.advance(0);
    expect([answers, receiver.attempts]).toEqual([[{ outcome: true }, { outcome: true }], ['pay 1']]);
  });

  test('a failed commit acknowledges nothing, sends nothing and ends the activation', async () => {
    const commit = deferred<void>();
    const error = new Error('fenced');
    const { send, receiver, clock } = activate({ ready: commit.promise.then(() => Promise.reject(error)) });
    const answer = await send('pay');
    commit.resolve();
    await clock.advance(0);
    expect([answer, receiver.attempts]).toEqual([{ error }, []]);
    expect(await send('pay')).toEqual({ error: expect.any(Error) });
  });

  test('a paused activation dispatches nothing until it resumes', async () => {
    const { activation, send, dispatched, clock } = activate({});
    activation.pause();
    const answer = await send('pay');
    expect(dispatched).toEqual([]);
    activation.resume();
    await clock.advance(0);
    expect(answer).toEqual({ outcome: true });
  });
});

describe('the outbox', () => {
  test('the events of a handler that crashed are discarded', async () => {
    const { send, receiver } = activate({});
    await send('crash');
    await send('pay', { number: 2 });
    expect(receiver.attempts).toEqual(['pay 2']);
  });

  test('an event is retried without a time limit, but only by the current owner and until it has arrived', async () => {
    const disk: Disk = {};
    const first = activate(disk);
    first.receiver.isUp = false;
    await first.send('pay');
    await first.clock.advance(30_000);
    first.ownership.isHeld = false;
    await first.clock.advance(10_000);
    expect(first.receiver.attempts).toEqual(Array(15).fill('pay 1'));
    expect(disk.dueMs, 'the next owner must activate the actor at once').toBe(0);
    for (const attempts of [['pay 1'], []]) {
      const next = activate(disk);
      await next.send('pay');
      expect(next.receiver.attempts).toEqual(attempts);
    }
  });
});

describe('deduplication after a restart', () => {
  const outboxEvent = (number: number, fence: number) => ({
    origins: [{ from: 'outbox', number }],
    fences: { shard: fence },
  });
  const request = { sender: syntheticSenderId('request', 'id') };

  test.each([
    ['the same batch', 0, { number: 2 }, { number: 2 }],
    ['an earlier batch', 0, { number: 2 }, { number: 1 }],
    ['the next batch', 1, { number: 2 }, { number: 3 }],
    ["another sender's batch", 1, {}, { sender: 'other' }],
    ['the same request', 0, request, request],
    ['the same outbox event from a new owner', 0, outboxEvent(1, 5), { sender: 'other', ...outboxEvent(1, 6) }],
    ['the next outbox event', 1, outboxEvent(1, 5), { number: 2, ...outboxEvent(2, 5) }],
  ])('%s is dispatched %i times', async (_, count, first, second) => {
    const disk: Disk = {};
    await activate(disk).send('pay', first);
    await activate(disk).send('pay', { sender: syntheticSenderId('request', 'unrelated') });
    const { send, dispatched } = activate(disk);
    expect(await send('pay', second)).toEqual({ outcome: true });
    expect(dispatched).toHaveLength(count);
  });

  test('the outcomes of the last 1,000 requests are remembered', () => {
    const table = new RequestTable();
    const senders = Array.from({ length: 1_001 }, (_, index) => syntheticSenderId('request', String(index)));
    for (const sender of senders) table.add(sender, 'crashed');
    const reloaded = new RequestTable(table.toInline());
    expect(senders.slice(0, 2).map((sender) => reloaded.outcomeOf(sender))).toEqual([undefined, 'crashed']);
  });

  test('a sender with a stale fencing token is rejected', async () => {
    const disk: Disk = {};
    await activate(disk).send('pay', outboxEvent(1, 5));
    const { send, dispatched } = activate(disk);
    expect(await send('pay', { sender: 'stale', ...outboxEvent(2, 4) })).toMatchObject({
      error: { code: 'SENDER_OVERTAKEN', fences: { shard: 5 } },
    });
    expect(dispatched).toEqual([]);
  });

  test.each([
    [15, 300_001, true],
    [16, 300_000, true],
    [16, 300_001, false],
  ])('with %i other senders, a batch is remembered after %i ms: %s', async (others, ageMs, isRemembered) => {
    const disk: Disk = {};
    const first = activate(disk);
    await first.send('pay');
    await first.clock.advance(ageMs);
    for (let index = 0; index < others; index++) await first.send('pay', { sender: `other-${index}` });
    const { send, dispatched } = activate(disk);
    await send('pay');
    expect(dispatched).toEqual(isRemembered ? [] : ['pay']);
  });
});

describe('quarantine', () => {
  const retry = { isRepeated: true };

  test.each([
    ['is retried', retry, {}],
    ['arrives after a crash', {}, { followsCrash: true }],
  ])('an event that %s is quarantined after two marked crashes', async (_, batch, ownership) => {
    const disk: Disk = {};
    for (const processId of ['first', 'second']) {
      const { send, dispatched } = activate(disk, { ...ownership, processId });
      await send('poison', batch);
      expect(dispatched).toEqual(['poison']);
    }
    expect(await activate(disk, ownership).send('pay', { ...batch, sender: 'other' })).toEqual({ outcome: true });
    expect(await activate(disk, ownership).send('poison', batch)).toEqual({ outcome: 'deadly' });
  });

  test.each([
    ['are still alive', 'poison', false],
    ['survived the event', 'pay', true],
  ])('processes that %s do not count as crashes', async (_, type, hasDied) => {
    const disk: Disk = {};
    for (const number of [1, 2, 3]) {
      const { send, dispatched } = activate(disk, { processId: `process-${number}`, hasDied: () => hasDied });
      await send(type, { ...retry, number });
      expect(dispatched).toEqual([type]);
    }
  });

  test('a graceful stop withdraws the marks of its own process only', async () => {
    const disk: Disk = {};
    await activate(disk).send('pay', { sender: 'other' });
    await activate(disk).send('poison', retry);
    const { activation } = activate(disk, { processId: 'second' });
    await activation.execute(({ record }) => record.crashMarks.add({ type: 'poison' }, false));
    await activation.drain();
    expect(
      await activate(disk).activation.execute(
        ({ record }) => record.crashMarks.crashHistoryOf({ type: 'poison' }).crashes,
      ),
    ).toBe(1);
  });

  test.each([
    [3_599_999, 1],
    [3_600_000, 0],
  ])('when another event is marked %i ms later, the first event has %i crashes', async (laterMs, crashes) => {
    const disk: Disk = {};
    await activate(disk).send('poison', retry);
    const { activation, clock } = activate(disk, { processId: 'second' });
    await clock.advance(laterMs);
    const counts = await activation.execute(({ record: { crashMarks } }) => {
      crashMarks.add({ type: 'other' }, false);
      return ['poison', 'other'].map((type) => crashMarks.crashHistoryOf({ type }).crashes);
    });
    expect(counts).toEqual([crashes, 1]);
  });

  test('a suspect event is not dispatched before its mark is committed', async () => {
    const { send, dispatched } = activate({ ready: deferred<void>().promise });
    await send('poison', retry);
    expect(dispatched).toEqual([]);
  });

  test.each([
    ['a', 'sender.1.0', 'hung'],
    ['b', 'sender.1.0', true],
    ['a', 'sender.2.0', true],
  ])("after a watchdog's verdict on actor %s and event %s, the outcome is %s", async (token, eventId, outcome) => {
    expect(await activate({}, { hungDispatch: { token, eventId } }).send('pay', retry)).toEqual({ outcome });
  });
});

test('an activation that ends while it waits to run a suspected poison message does not block other suspects', async () => {
  const disk: Disk = {};
  await activate(disk).send('poison', { isRepeated: true });
  const { activation, isolator, send, clock } = activate(disk, { processId: 'second' });
  const releaseLock = await isolator.acquireLock();
  await send('poison', { isRepeated: true });
  activation.abort();
  releaseLock();
  const runNextSuspect = vi.fn();
  void isolator.acquireLock().then(runNextSuspect);
  await clock.advance(0);
  expect(runNextSuspect).toHaveBeenCalled();
});
