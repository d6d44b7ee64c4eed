/** The queueing and retrying of events for keyed actors, in virtual time. */
import { expect, test } from 'vitest';
import { AskTimeoutError } from '../../../../bus/errors.ts';
import { createVirtualWorld } from '../../../../index.ts';
import { failed, handled } from '../../../../runtime/core/messaging/envelope.ts';
import { type DeliverBatch, KeyedRouter } from '../../../../runtime/durable/keyed/router.ts';
import { silenceMaxMs } from '../../../../storage/distributed/ownership/heartbeats.ts';

const open = (bring: DeliverBatch) => {
  const { clock } = createVirtualWorld();
  const dead: string[] = [];
  const sender = new KeyedRouter('program', clock, bring, (_, reason) => void dead.push(reason));
  const sendMany = (count: number, key = 'a', more: object = {}) =>
    Array.from({ length: count }, (_, number) => sender.send(key, key, { type: 'add', number, ...more }));
  return { clock, dead, sendMany, sender };
};

test('concurrent events to one actor are queued and arrive in order', async () => {
  const arrived: unknown[] = [];
  const { clock, sendMany } = open(async ({ events }) => {
    arrived.push(...events.map(({ number }) => number));
    return { outcomes: events.map(() => handled) };
  });
  const sent = sendMany(5_000);
  await clock.advance(100);
  expect([new Set(await Promise.all(sent)), arrived]).toEqual([
    new Set([handled]),
    Array.from({ length: 5_000 }, (_, i) => i),
  ]);
});

test('an event outlasts the wait for a task that may still be running in a stalled process', async () => {
  // The other processes need this long to notice the stall and take over.
  const takenMs = 4_000;
  const { clock, dead, sendMany } = open(async ({ events }) => {
    if (clock.elapsed() < takenMs + silenceMaxMs) throw new Error('its work may still run');
    return { outcomes: events.map(() => handled) };
  });
  const [sent] = sendMany(1);
  await clock.advance(30_000);
  expect([await sent, dead]).toEqual([handled, []]);
});

test('up to 100,000 events are pending, further ones are rejected at once, and other actors still accept events', () => {
  const { dead, sendMany } = open(() => new Promise(() => {}));
  sendMany(100_010);
  expect(dead).toEqual(Array(10).fill('overflow'));
  sendMany(10, 'b');
  expect(dead).toHaveLength(10);
});

test('queued events are limited to 64 MB', () => {
  const { dead, sendMany } = open(() => new Promise(() => {}));
  sendMany(1_000, 'a', { text: 'x'.repeat(100_000) });
  expect(dead.length).toBeGreaterThan(300);
  expect(dead.length).toBeLessThan(400);
});

test('if the owner does not reply, all events that were queued during the timeout fail together', async () => {
  let tries = 0;
  const { clock, dead, sendMany } = open(async () => {
    tries++;
    throw new AskTimeoutError('counter', 'keyed', 1);
  });
  const sent = sendMany(10_000);
  await clock.advance(45_000);
  expect(new Set((await Promise.all(sent)).map(({ reason }) => reason))).toEqual(new Set(['away']));
  expect([dead.length, tries < 200]).toEqual([10_000, true]);
});

test('a burst to many actors starts 2,048 at a time, and actors that are retrying block no others', {
  tags: 'slow',
}, async () => {
  let [inFlight, highest] = [0, 0];
  const { clock, sendMany } = open(({ token }) => {
    if (token.startsWith('down')) throw new Error('the partition has no owner');
    highest = Math.max(highest, ++inFlight);
    return new Promise((resolve) =>
      clock.after(1, () => {
        inFlight--;
        resolve({ outcomes: [handled] });
      }),
    );
  });
  for (let i = 0; i < 2_100; i++) sendMany(1, `down${i}`);
  const sent = Array.from({ length: 5_000 }, (_, i) => sendMany(1, `up${i}`)).flat();
  await clock.advance(5);
  expect([new Set(await Promise.all(sent)), highest]).toEqual([new Set([handled]), 2_048]);
});

test('closing ends the events that have not started', async () => {
  const { sendMany, sender } = open(() => new Promise(() => {}));
  const sent = Array.from({ length: 2_050 }, (_, i) => sendMany(1, `key${i}`)).flat();
  sender.close();
  expect(await Promise.all(sent.slice(2_048))).toEqual([failed('away'), failed('away')]);
});
