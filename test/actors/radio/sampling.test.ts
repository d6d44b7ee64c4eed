/** Tests that discarding the samples outside the measurement windows does not change what is measured. */
// @module-tag slow
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { clockFact, clusterNow } from '../../../actors/facts.ts';
import { SamplingSession } from '../../../actors/radio/sampling.ts';
import { FrameCollection } from '../../../actors/radio/window.ts';
import type { NodeActorWorld } from '../../../actors/world.ts';
import type { SimulatedCluster } from '../../../simulation/index.ts';
import { startSimulatedCluster } from '../../support/cluster/tokens.ts';
import { type Delivery, LiveRadio } from '../../support/hardware/liveRadio.ts';

/** Measures consecutive windows as the statechart does. With `decodesAll`, it is the reference that discards nothing. */
const startSampling = (cluster: SimulatedCluster, delivery: Delivery, decodesAll: boolean, signal: AbortSignal) => {
  const node = cluster.world('device-1') as unknown as NodeActorWorld;
  const clusterTime = { stepMs: 0 };
  const get = (fact: never) => {
    if (fact !== clockFact) return node.facts.get(fact);
    const clock = node.facts.get(clockFact)!;
    return { ...clock, baseMs: clock.baseMs + clusterTime.stepMs };
  };
  const world = Object.create(node, {
    config: { value: { ...node.config, hardware: { source: 'rx' } } },
    facts: { value: { get } },
  });
  const radio = new LiveRadio(() => cluster.member('validator-1').mac, delivery);
  const session = new SamplingSession(world, radio.open);
  if (decodesAll) session.receiver.collect(new FrameCollection(0));
  const windows: { startMs: number; fault: string | null; offsetsMs: number[] }[] = [];
  const measure = async () => {
    for (;;) {
      const window = await session.awaitWindow(signal);
      const { fault } = await session.capture(window, signal);
      const startMs = window.startMs - clusterNow(world) + node.clock.elapsed();
      const { frames } = session.receiver.log.between(startMs, startMs + window.endMs - window.startMs);
      const offsetsMs = frames.map(({ frame }) => Math.round(radio.timeOf(Number(frame.details.sample)) - startMs));
      windows.push({ startMs, fault, offsetsMs });
    }
  };
  const ended = Promise.allSettled([session.receiver.run(signal, () => {}), measure()]);
  return { radio, clusterTime, windows, ended };
};

const scenarios = fc.record({
  epochDurationMs: fc.constantFrom(1_000, 5_000, 10_000),
  delivery: fc.record({
    blockMs: fc.constantFrom(20, 140, 600),
    chunkBytes: fc.integer({ min: 999, max: 20_000 }),
    jitterMs: fc.constantFrom(0, 5, 30),
    speed: fc.constantFrom(0.9999, 1, 1.0001),
  }),
  fault: fc.constantFrom('stall', 'loss', 'step'),
  faultAtMs: fc.integer({ min: 3_000, max: 5_000 }),
  faultMs: fc.integer({ min: 30, max: 1_500 }),
});

test('a window has the frames that decoding everything gives, or a fault soon after a clock has jumped', {
  timeout: 180_000,
}, async () => {
  await fc.assert(
    fc.asyncProperty(scenarios, async ({ delivery, epochDurationMs, fault, faultAtMs, faultMs }) => {
      const cluster = await startSimulatedCluster({ validators: 1, parameters: { epochDurationMs } }, 4_000);
      const { clock } = cluster.world('device-1');
      const stop = new AbortController();
      const gated = startSampling(cluster, delivery, false, stop.signal);
      const reference = startSampling(cluster, delivery, true, stop.signal);
      const openedMs = clock.elapsed();
      await cluster.clock.advance(faultAtMs);
      for (const { clusterTime, radio } of [gated, reference]) {
        if (fault === 'stall') radio.stalledUntilMs = clock.elapsed() + faultMs;
        if (fault === 'loss') radio.lostMs = faultMs;
        if (fault === 'step') clusterTime.stepMs = faultMs;
      }
      await cluster.clock.advance(16_000 - faultAtMs);
      stop.abort();
      await Promise.all([gated.ended, reference.ended]);

      expect(gated.windows.length).toBeGreaterThanOrEqual(Math.floor((5 * 14_000) / epochDurationMs));
      for (const [index, window] of gated.windows.slice(0, -1).entries()) {
        const sinceFaultMs = window.startMs - openedMs - faultAtMs;
        // The clock mapping needs a few blocks at the start, and five seconds after a silent loss.
        const isUnsettled =
          window.startMs - openedMs < 2 * delivery.blockMs ||
          (fault === 'loss' && sinceFaultMs > -1_000 && sinceFaultMs < 6_000 + faultMs) ||
          (fault === 'step' && Math.abs(sinceFaultMs) < 1_000 + faultMs);
        if (window.fault === null) expect(window).toEqual(reference.windows[index]);
        if (isUnsettled) continue;
        expect(window.fault).toBeNull();
        expect(Math.abs(window.offsetsMs.length - 10)).toBeLessThanOrEqual(1);
        expect(Math.abs(window.offsetsMs[0]! - 10)).toBeLessThanOrEqual(11 + delivery.jitterMs);
      }
      const chunkMs = Math.min(delivery.blockMs, delivery.chunkBytes / 200);
      const unsettledMs = 2 * (delivery.blockMs + faultMs);
      expect(gated.radio.decodedMs).toBeLessThan((gated.windows.length + 2) * (250 + 2 * chunkMs) + unsettledMs);
    }),
    { numRuns: 12, endOnFailure: true },
  );
});

test('a window that has moved to samples that were discarded is not measured', async () => {
  const cluster = await startSimulatedCluster({ validators: 1 }, 4_000);
  const stop = new AbortController();
  const { clusterTime, windows } = startSampling(cluster, {}, false, stop.signal);
  await cluster.clock.advance(3_000);
  const earlierWindows = windows.length;
  await cluster.clock.advance(windows.at(-1)!.startMs + 2_100 - cluster.world('device-1').clock.elapsed());
  // The window now begins 70 ms earlier. It still has enough frames, but the peer has averaged other moments.
  clusterTime.stepMs = 70;
  await cluster.clock.advance(1_500);
  stop.abort();
  expect(windows.slice(earlierWindows).map(({ fault }) => fault)).toEqual([null, 'gap', null]);
});
