/** The parts of a singleton that need a real server or a real thread. */
// @module-tag slow
import { describe, expect, onTestFinished, test } from 'vitest';
import { type AnyDefinition, createClock, delay } from '../../../../index.ts';
import { nullRouter } from '../../../../runtime/core/messaging/recipient.ts';
import { DeadLetterStore } from '../../../../runtime/durable/activation/deadLetters.ts';
import { SingletonActor } from '../../../../runtime/durable/singleton/singletonActor.ts';
import { MemoStore } from '../../../../runtime/world/memory.ts';
import { createRandom } from '../../../../runtime/world/random.ts';
import { findDataLosses } from '../../../../storage/distributed/losses.ts';
import { SingletonStore } from '../../../../storage/distributed/singleton/singletonStore.ts';
import { LocalDeadLetterLog } from '../../../../storage/embedded/deadLetterLog.ts';
import { JetStreamBroker } from '../../../../storage/jetstream/broker.ts';
import { connectJetStream } from '../../../../storage/jetstream/connection.ts';
import { testWorld } from '../../../support/runtime/runtime.ts';
import { startJetStream } from '../../../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { until } from '../../../support/until.ts';

const clock = createClock();
const ignore = (): void => {};

test('events that arrive after an accepted loss of the newest ones are handled, and a former holder cannot commit', async () => {
  const server = await startJetStream(temporaryDirectory());
  const connection = await connectJetStream({ servers: server.url, node: 'test' });
  onTestFinished(async () => {
    await connection.close();
    await server.down();
  });
  const broker = new JetStreamBroker(connection, { replicas: 1 }, clock);
  const open = async (processName: string): Promise<SingletonStore> => {
    const store = await SingletonStore.open({
      broker,
      address: { cluster: 'test', name: 'clerk' },
      processName,
      capacity: 9,
      clock,
      random: createRandom(),
      observer: { failed: ignore, succeeded: ignore, ownershipChanged: ignore },
      onAcquired: ignore,
      onLost: ignore,
      onCommitted: ignore,
    });
    await until('the lease', () => store.isHeld || undefined);
    return store;
  };
  const first = await open('first');
  const claim = await first.claim();
  for (let i = 0; i < 2; i++) expect(await first.enqueue(new Uint8Array(1))).toBeTypeOf('number');
  // After a power cut, the server has two of five handled events. The delays give each write its own millisecond.
  await delay(clock, 5);
  await claim.commit({ ...claim.record, handled: 5 });
  await delay(clock, 5);
  await first.close();
  await until('the saved watermark', async () => (await findDataLosses({ broker, clock, cluster: 'test' }))[0]);
  expect(await findDataLosses({ broker, clock, cluster: 'test', accepts: true })).toHaveLength(1);
  const second = await open('second');
  expect(await second.enqueue(new Uint8Array(1))).toBeTypeOf('number');
  const next = await second.claim();
  expect(next.record).toMatchObject({ handled: 2 });
  expect(next.fence?.number).toBeGreaterThan(claim.fence?.number ?? Number.NaN);
  await expect(claim.commit(claim.record)).rejects.toMatchObject({ code: 'LEASE_LOST' });
  await second.close();
});

describe("an event that the actor's thread has not handled is left for the next activation", () => {
  /** Activates a singleton in a thread, and passes it two events. */
  const activate = async (first: string, second: string, beforeSecond = (_: SingletonActor) => {}) => {
    const { mayfly } = (await import(new URL('../../../support/runtime/jobs.mjs', import.meta.url).href)) as {
      mayfly: AnyDefinition;
    };
    const { world, facts } = testWorld();
    const undelivered: string[] = [];
    /** The number of the last handled event, for each commit. */
    const commits: (number | undefined)[] = [];
    const actor = new SingletonActor({
      definition: mayfly,
      limits: { isolation: 'thread' },
      incarnation: 1,
      tasksMs: 0,
      context: {
        id: 'node-1/mayfly',
        world: { ...world, clock, facts, memory: new MemoStore(), observerOf: () => undefined },
        reach: nullRouter,
      },
      hooks: { started: ignore, exited: ignore, undelivered: ({ type }) => void undelivered.push(type) },
      ownership: { clock, processId: 'one', hasDied: () => false, isHeld: true, followsCrash: false },
      deadLetters: new DeadLetterStore(new LocalDeadLetterLog(world.store, 'mayfly', world.clock), world, 'mayfly'),
      backoff: undefined,
      mayFollowDeath: false,
      read: () => ({ key: 'mayfly', entries: {}, senders: {} }),
      write: async ({ record }) => void commits.push(record?.senders.inbox?.number),
      createWorldOverrides: (store) => ({ store }),
      onEnding: ignore,
    });
    actor.start();
    await actor.handle({ sender: 'inbox', number: 1, events: [{ type: first }] });
    beforeSecond(actor);
    await expect(actor.handle({ sender: 'inbox', number: 2, events: [{ type: second }] })).rejects.toThrow();
    return { reason: await actor.ended, undelivered, commits };
  };

  test('if the thread crashes first', async () => {
    const { reason, undelivered, commits } = await activate('end', 'block');
    expect([reason, undelivered, commits.at(-1)]).toMatchObject([{ message: 'a bug' }, [], 1]);
  });

  test('if the process loses the lease, in which case no partial change is committed', async () => {
    const lose = (actor: SingletonActor) => void clock.after(0, () => actor.abort());
    expect(await activate('other', 'block', lose)).toEqual({ reason: undefined, undelivered: [], commits: [1] });
  });
});
