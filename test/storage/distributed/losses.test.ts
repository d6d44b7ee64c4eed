/** An operator accepts a loss at a generated moment, while several processes keep sending events. */
// @module-tag slow
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { defineActor, keyed, singleton } from '../../../index.ts';
import { findDataLosses } from '../../../storage/distributed/losses.ts';
import { createDeployment } from '../../support/durable/deployment.ts';

const counter = defineActor({
  name: 'counter',
  durable: { version: 1 },
  machine: createMachine({
    context: { sum: 0 },
    on: { add: { actions: assign({ sum: ({ context }) => context.sum + 1 }) } },
  }),
});
const add = { type: 'add' } as const;

const pauseMs = fc.constantFrom(0, 300, 2_000, 6_000);
const stories = fc.record({
  isKeyed: fc.boolean(),
  processCount: fc.integer({ min: 1, max: 2 }),
  pausesAfterWritesMs: fc.array(pauseMs, { minLength: 2, maxLength: 5 }),
  lostStreams: fc.constantFrom(/-log-\d$|-actor-counter$/, /-(log|records)-\d$/, /./),
  losesBucketLater: fc.boolean(),
  hasTraffic: fc.boolean(),
  operatorDelayMs: pauseMs,
});

test('accepting a loss once lets every actor work, however recent its last write is', { timeout: 300_000 }, () =>
  fc.assert(
    fc.asyncProperty(stories, async (story) => {
      const { clock, connect, server, settle, start } = createDeployment();
      server.shardCount = 4;
      const children = [story.isKeyed ? keyed(counter) : singleton(counter)];
      const first = await start(children);
      const processes = story.processCount === 1 ? [first] : [first, await start(children)];
      const addTo = async (key: number) =>
        (story.isKeyed ? first.system.actor(counter, `key-${key}`) : first.system.actor(counter)).send(add);
      for (const [key, ms] of story.pausesAfterWritesMs.entries()) {
        await settle(addTo(key));
        await clock.advance(ms);
      }
      for (const name of server.streams.keys()) if (story.lostStreams.test(name)) server.streams.delete(name);
      const traffic = story.hasTraffic ? addTo(0) : undefined;
      await clock.advance(story.operatorDelayMs);
      if (story.losesBucketLater) server.streams.delete('KV_isochron-local-actors');

      await settle(
        findDataLosses({ broker: connect(), clock, cluster: 'local', accepts: true, waitsForWriters: true }),
      );
      await settle(Promise.resolve(traffic));
      await clock.advance(12_000);
      for (const key of story.pausesAfterWritesMs.keys()) expect(await settle(addTo(key))).toBe(true);
      for (const { stop } of processes) await stop();
    }),
    { numRuns: 100 },
  ),
);
