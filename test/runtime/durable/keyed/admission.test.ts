/** Overload in virtual time: the router and the forwarder of one process send to an owner with a fixed capacity. */
import { expect, test } from 'vitest';
import { decodeCbor, encodeCbor } from '../../../../bus/codec.ts';
import { AskTimeoutError } from '../../../../bus/errors.ts';
import { createVirtualWorld } from '../../../../index.ts';
import { handled } from '../../../../runtime/core/messaging/envelope.ts';
import { compactOutcome } from '../../../../runtime/durable/activation/outcomes.ts';
import { AdmissionControl } from '../../../../runtime/durable/keyed/admission.ts';
import { decodeBundle, serveBundle } from '../../../../runtime/durable/keyed/bundles.ts';
import { Forwarder } from '../../../../runtime/durable/keyed/forwarder.ts';
import { type DeliverBatch, KeyedRouter } from '../../../../runtime/durable/keyed/router.ts';
import type { BatchRequest, BatchResult } from '../../../../runtime/durable/keyed/rpc.ts';

const capacityPerSecond = 200;
const timeoutMs = 2_000;

const open = (capacity?: number) => {
  const { clock } = createVirtualWorld();
  const owner = { isDown: false, busyUntilMs: 0, resends: 0 };
  /** Like a real owner, it works through its requests in order, even after their senders have given up. */
  const serve = (data: Uint8Array, respond: (reply: Uint8Array) => void): void => {
    const { events, isRepeated } = decodeCbor(data) as BatchRequest;
    if (isRepeated) owner.resends++;
    owner.busyUntilMs = Math.max(owner.busyUntilMs, clock.elapsed()) + (1_000 * events.length) / capacityPerSecond;
    clock.after(owner.busyUntilMs - clock.elapsed(), () =>
      respond(encodeCbor({ outcomes: events.map(() => handled) })),
    );
  };
  const forward = (_: string, data: Uint8Array) =>
    new Promise<Uint8Array>((resolve, reject) => {
      clock.after(timeoutMs, () => reject(new AskTimeoutError('order', 'keyed', timeoutMs)));
      if (owner.isDown) return;
      const bundled = decodeBundle(data);
      if (bundled === undefined) serve(data, resolve);
      else void serveBundle(bundled, 'owner', clock, serve).then(resolve);
    });
  const placement = { forward, partitionOf: (token: string) => String(Number(token) % 4) };
  const forwarder = new Forwarder({ id: 'one/order', placement, clock });
  const deliver: DeliverBatch = async (batch, queueing) =>
    decodeCbor(await forwarder.forward(batch.token, encodeCbor(batch), queueing)) as BatchResult;
  const router = new KeyedRouter('sender', clock, deliver, () => {}, { capacity });
  let sent = 0;
  let outcomes = new Map<unknown, { count: number; slowestMs: number }>();
  /** Offers events at a fixed rate, each to a new actor, and returns the outcomes that arrived in that time. */
  const offer = async (perSecond: number, seconds: number) => {
    outcomes = new Map();
    let pendingHighest = 0;
    for (let step = 0; step < 10 * seconds; step++) {
      const sentMs = clock.elapsed();
      for (let i = 0; i < perSecond / 10; i++)
        void router
          .send(String(++sent), '', { type: 'add' })
          .then(compactOutcome)
          .then((outcome) => {
            const { count = 0, slowestMs = 0 } = outcomes.get(outcome) ?? {};
            outcomes.set(outcome, { count: count + 1, slowestMs: Math.max(slowestMs, clock.elapsed() - sentMs) });
          });
      pendingHighest = Math.max(pendingHighest, router.pendingCount);
      await clock.advance(100);
    }
    return { outcomes, pendingHighest };
  };
  return { owner, offer, router };
};

test('at ten times the capacity, goodput holds, the backlog is bounded, and the excess is refused at once', {
  tags: 'slow',
}, async () => {
  const { owner, offer, router } = open(2_000);
  const first = await offer(10 * capacityPerSecond, 20);
  const later = await offer(10 * capacityPerSecond, 10);
  expect(first.outcomes.get(true)?.count).toBeGreaterThan(0.95 * 20 * capacityPerSecond);
  expect(later.outcomes.get(true)?.count).toBeGreaterThan(0.95 * 10 * capacityPerSecond);
  expect([first.pendingHighest, later.pendingHighest]).toEqual([2_000, 2_000]);
  expect(new Set([...first.outcomes.keys(), ...later.outcomes.keys()])).toEqual(new Set([true, 'overflow']));
  expect([later.outcomes.get('overflow')?.slowestMs, owner.resends]).toEqual([0, 0]);

  await offer(0, 15);
  expect(router.pendingCount).toBe(0);
  expect([...(await offer(capacityPerSecond / 2, 2)).outcomes.keys()]).toEqual([true]);
});

test('a backlog that takes longer than the timeout is handled completely, even across short outages', {
  tags: 'slow',
}, async () => {
  const { owner, offer, router } = open();
  const all = [await offer(10 * capacityPerSecond, 5)];
  for (let outage = 0; outage < 2; outage++) {
    all.push(await offer(0, 20));
    owner.isDown = true;
    all.push(await offer(0, 3));
    owner.isDown = false;
  }
  all.push(await offer(0, 20));
  expect([new Set(all.flatMap(({ outcomes }) => [...outcomes.keys()])), router.pendingCount]).toEqual([
    new Set([true]),
    0,
  ]);
});

test('a synchronous burst to many actors is accepted, but a lasting backlog stops at twice the limit', async () => {
  const { clock } = createVirtualWorld();
  const fill = (admission: AdmissionControl, count: number): number => {
    for (let i = 0; i < count; i++) if (admission.admits(100, 0)) admission.add(100);
    return admission.pendingCount;
  };
  const [burst, lasting] = [new AdmissionControl(clock), new AdmissionControl(clock)];
  expect([fill(burst, 300_000), fill(lasting, 5_000)]).toEqual([300_000, 5_000]);
  await clock.advance(1);
  expect([fill(burst, 1), fill(lasting, 300_000)]).toEqual([300_000, 200_000]);
});
