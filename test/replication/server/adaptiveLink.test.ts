/** Timeouts and flow control on slow links, in virtual time. simulatedWeeks.ts covers whole replicas. */
import { describe, expect, it } from 'vitest';
import { hashOf, partBytes } from '../../../replication/messages/content.ts';
import { AdaptiveLink } from '../../../replication/server/adaptiveLink.ts';
import { TransferPausedError } from '../../../replication/server/partialTransfers.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { delay } from '../../../timing/waiting.ts';
import { ObjectStream, SimulatedBlobStore } from '../../support/replication/simulatedObjects.ts';
import { SimulatedWire } from '../../support/replication/simulatedWire.ts';

const clock = createVirtualClock();
const never = new Promise<never>(() => undefined);

const finish = async <T>(work: Promise<T>): Promise<T> => {
  await Promise.allSettled([work, clock.advance(600_000)]);
  return work;
};

it.each([
  ['an idle link', 0, 10_000],
  ['a busy link', 17_000, 44_000],
])(
  'an unanswered request on %s times out, without counting the time in transit',
  async (_link, pingMs, failsAfterMs) => {
    const startMs = clock.elapsed();
    const reply = new AdaptiveLink(clock).awaitReply(never, 10_000, () => delay(clock, pingMs));
    expect(await finish(reply.catch(() => clock.elapsed() - startMs))).toBe(failsAfterMs);
  },
);

it.each([
  [0, 2],
  [partBytes, 24],
])('a silent connection with %i bytes in flight is dead after %i pings', (bytes, expectedPings) => {
  const link = new AdaptiveLink(clock);
  void link.send(bytes, () => never);
  const verdicts = Array.from({ length: expectedPings }, () => link.isDeadAtPing(0));
  expect(verdicts.indexOf(true)).toBe(expectedPings - 1);
  expect(link.isDeadAtPing(1)).toBe(false);
});

it.each([
  [17_000, 1],
  [10, 8],
])('if a part takes %i ms, the window grows to %i of 15 parts', async (durationMs, expectedPeak) => {
  const link = new AdaptiveLink(clock);
  let inFlight = 0;
  let peak = 0;
  const publish = async () => {
    peak = Math.max(peak, ++inFlight);
    await delay(clock, durationMs);
    inFlight--;
  };
  await finish(Promise.all(Array.from({ length: 15 }, () => link.send(partBytes, publish))));
  expect(peak).toBe(expectedPeak);
});

describe('an upload', () => {
  const content = Buffer.concat([1, 2, 3].map((value) => Buffer.alloc(partBytes, value)));
  const hash = hashOf(content);
  const open = (objects: ObjectStream, kbit: number) =>
    new SimulatedBlobStore(objects, new SimulatedWire(clock, { kbit }));

  it('starts again if the server has lost its finished parts', async () => {
    const objects = new ObjectStream();
    const store = open(objects, 64);
    await expect(finish(store.storeBlob(hash, content, undefined, { shouldPause: () => true }))).rejects.toThrow(
      TransferPausedError,
    );
    expect(objects.delete(1)).toBe(true);
    await finish(store.storeBlob(hash, content));
    expect(hashOf((await finish(store.loadBlob(hash)))!)).toBe(hash);
  });

  it('does not succeed if another replica removes its parts while it resumes', async () => {
    const objects = new ObjectStream();
    const store = open(objects, 64);
    await expect(finish(store.storeBlob(hash, content, undefined, { shouldPause: () => true }))).rejects.toThrow(
      TransferPausedError,
    );
    const resumed = store.storeBlob(hash, content, undefined, { onProgress: () => objects.delete(1) });
    await expect(finish(resumed)).rejects.toThrow('lost part of an upload');
    await finish(store.storeBlob(hash, content));
    expect(hashOf((await finish(store.loadBlob(hash)))!)).toBe(hash);
  });

  it('is complete even if its delta base is evicted meanwhile', async () => {
    const objects = new ObjectStream();
    const [slow, fast] = [open(objects, 64), open(objects, 100_000)];
    const base = content.subarray(0, 2 * partBytes);
    await finish(fast.storeBlob(hashOf(base), base));
    const evictBase = async () => {
      await delay(clock, 5_000);
      await fast.removeBlob(hashOf(base), (await fast.blobRevision(hashOf(base)))!);
      await fast.removeOrphanedUploads([]);
    };
    await finish(Promise.all([slow.storeBlob(hash, content, hashOf(base)), evictBase()]));
    expect(hashOf((await finish(fast.loadBlob(hash)))!)).toBe(hash);
  });
});
