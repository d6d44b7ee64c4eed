/** The exact times and fencing tokens of a lease, on a network without latency. */
import { expect, test, vi } from 'vitest';
import { utf8 } from '../../../../protocol/bytes.ts';
import { Lease } from '../../../../storage/distributed/ownership/lease.ts';
import { memoryNetwork } from '../../../support/durable/memoryBroker.ts';

const setUp = async () => {
  const { clock, random, server, connect, settled } = memoryNetwork();
  server.faults.latencyMs = 0;
  const start = (holder: string, offsetMs = 0) => {
    const ownClock = clock.clockOf({ offsetMs });
    const broker = connect(ownClock);
    const onLost = vi.fn();
    const lease = new Lease({ broker, bucket: 'b', key: 'k', holder, clock: ownClock, random, onLost });
    return { lease, broker, ownClock, onLost };
  };
  const first = start('first');
  await clock.advance(0);
  const overwrite = (text: string) => server.log('KV_b').append({ subject: '$KV.b.k', data: utf8(text) });
  return { clock, server, settled, start, first, fence: first.lease.fence!, overwrite };
};

test('a lease expires 2 s after its last renewal, even if no timer can fire', async () => {
  const { clock, first, fence } = await setUp();
  first.ownClock.stall(5_000);
  await clock.advance(1_999);
  expect(first.lease.fence).toBe(1_000_000);
  await clock.advance(1);
  expect(first.lease.fence).toBeUndefined();
  expect([fence, fence + 1].map((token) => first.lease.isInTerm(token))).toEqual([true, false]);
  await clock.advance(4_000);
  expect(first.onLost).toHaveBeenCalledOnce();
  expect(first.lease.fence).toBeGreaterThan(fence);
});

test('a renewal counts from when it was sent, not from its acknowledgement', async () => {
  const { clock, first, fence } = await setUp();
  first.broker.appendsHeldUntilMs = 900;
  await clock.advance(950);
  first.broker.link = 'down';
  await clock.advance(1_549);
  expect(first.lease.fence).toBe(fence);
  await clock.advance(1);
  expect(first.onLost).toHaveBeenCalledOnce();
  expect([fence, undefined].map((token) => first.lease.isInTerm(token))).toEqual([false, false]);
});

test.each([
  ['another process', 'second'],
  ['a restarted process with the same name', 'first'],
])('%s takes over after 2.5 s of silence, with a higher token despite a slow clock', async (_, name) => {
  const { clock, first, fence, start } = await setUp();
  first.ownClock.halt();
  const { lease } = start(name, -500_000);
  await clock.advance(2_499);
  expect(lease.fence).toBeUndefined();
  await clock.advance(1);
  expect([lease.fence, lease.followsCrash]).toEqual([fence + 1, true]);
});

test('a lease that is being renewed is neither taken over nor released by another process', async () => {
  const { clock, first, fence, start, settled } = await setUp();
  const second = start('second');
  await clock.advance(6_100);
  await settled(second.lease.close());
  const third = start('third');
  await clock.advance(0);
  expect([first.lease.fence, third.lease.fence]).toEqual([fence, undefined]);
});

test('a released lease goes to exactly one successor at once, even if the server checks revisions too early', async () => {
  const { clock, server, first, start, settled } = await setUp();
  await settled(first.lease.close());
  server.faults.overwriteRaceMs = 100;
  const processes = [first, start('second'), start('third')];
  await clock.advance(200);
  expect(processes.filter(({ lease }) => lease.fence !== undefined).map(({ lease }) => lease.followsCrash)).toEqual([
    false,
  ]);
});

test.each([
  [-1, true],
  [0, false],
  [1, false],
])('after another claim whose token differs by %i, the holder keeps its lease: %s', async (difference, isKept) => {
  const { clock, first, fence, overwrite } = await setUp();
  overwrite(JSON.stringify({ holder: 'other', id: 'other', fence: fence + difference, sentMs: 0 }));
  await clock.advance(500);
  expect(first.lease.fence).toBe(isKept ? fence : undefined);
});

test.each(['damaged', 'lost'])(
  'a %s key does not shorten the wait, and the next token is still higher',
  async (fault) => {
    const { clock, server, first, fence, start, overwrite } = await setUp();
    first.ownClock.halt();
    const { lease } = start('second');
    await clock.advance(0);
    if (fault === 'lost') server.streams.clear();
    else overwrite('damaged');
    await clock.advance(2_499);
    expect(lease.fence).toBeUndefined();
    await clock.advance(2_000);
    expect(lease.fence).toBeGreaterThan(fence);
  },
);

test.each([
  ['the holder', false],
  ['another process', true],
])('after a sign of life from %s, the takeover is on time: %s', async (sender, isOnTime) => {
  const { clock, first, start } = await setUp();
  first.ownClock.halt();
  const { lease } = start('second');
  await clock.advance(2_000);
  lease.noteAlive(sender === 'the holder' ? first.lease.id : 'other');
  await clock.advance(500);
  expect(lease.fence !== undefined).toBe(isOnTime);
});

test('a renewal whose acknowledgement is lost does not end the term', async () => {
  const { clock, server, first, fence } = await setUp();
  server.faults.lostAckRate = 1;
  await clock.advance(600);
  server.faults.lostAckRate = 0;
  await clock.advance(3_000);
  expect(first.lease.fence).toBe(fence);
});
