/** Tests that there are no spans without an SDK, and one trace across nodes with one. */

import { context, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import type { ReadableSpan } from '@opentelemetry/sdk-trace-base';
import { describe, expect, it } from 'vitest';
import type { Bus, BusMessage } from '../../../bus/bus.ts';
import { MemoryHub } from '../../../bus/memory.ts';
import { tracedBus } from '../../../bus/traced.ts';
import { type BusRequest, every } from '../../../index.ts';
import { verbs } from '../../../protocol/verbs.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { openTracing, withUntracedTimers } from '../../../runtime/observability/trace.ts';
import { System } from '../../../runtime/system/system.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import type { Tracing } from '../../../runtime/world/world.ts';
import { child } from '../../support/runtime/counter.ts';
import { testWorld } from '../../support/runtime/runtime.ts';
import { registerSdk } from '../../support/runtime/tracing.ts';
import { group } from '../../support/web/programs.ts';

const opened = async (): Promise<Tracing> => {
  const tracing = await openTracing('1.2.3');
  if (tracing === undefined) throw new Error('no tracing, with an SDK');
  return tracing;
};

const parentOf = (span: ReadableSpan) => span.parentSpanContext?.spanId;
const idOf = (span: ReadableSpan) => span.spanContext().spanId;

/** Creates two traced buses on one hub. */
const twoNodes = (tracing: Tracing | undefined) => {
  const clock = createVirtualClock();
  const hub = new MemoryHub({ clock });
  const connect = (node: string): Bus =>
    tracedBus(
      hub.connect({ cluster: 'test', node, role: 'validator', clock, random: createSeededRandom(1), verbs }),
      tracing,
    );
  return { clock, a: connect('node-a'), b: connect('node-b') };
};

describe('without an SDK', () => {
  it('there is no tracing, and the bus is not wrapped', async () => {
    expect(await openTracing('1.2.3')).toBeUndefined();
    const clock = createVirtualClock();
    const bus = new MemoryHub({ clock }).connect({
      cluster: 'test',
      node: 'node-a',
      role: 'validator',
      clock,
      random: createSeededRandom(1),
    });
    expect(tracedBus(bus, await openTracing('1.2.3'))).toBe(bus);
  });

  it('there is no tracing if only a context manager is registered', async () => {
    registerSdk();
    trace.disable();
    expect(await openTracing('1.2.3')).toBeUndefined();
  });
});

describe('a dispatch', () => {
  it('creates a nested span with its actor and event', async () => {
    const spans = registerSdk();
    const tracing = await opened();
    const result = tracing.dispatch('node-1/epoch', 'beacon.accepted', () =>
      tracing.dispatch('node-1/election', 'head.known', () => 7),
    );
    expect(result).toBe(7);
    const [outer, inner] = [spans.one('node-1/epoch beacon.accepted'), spans.one('node-1/election head.known')];
    expect(outer.attributes).toEqual({ 'isochron.actor': 'node-1/epoch', 'isochron.event': 'beacon.accepted' });
    expect([outer.kind, parentOf(outer)]).toEqual([SpanKind.INTERNAL, undefined]);
    expect(parentOf(inner)).toBe(idOf(outer));
    expect(outer.instrumentationScope).toMatchObject({ name: 'isochron', version: '1.2.3' });
  });

  it('records an error on its span and rethrows it', async () => {
    const spans = registerSdk();
    const boom = () => {
      throw new Error('boom');
    };
    const tracing = await opened();
    expect(() => tracing.dispatch('a', 'b', boom)).toThrow('boom');
    const span = spans.one('a b');
    expect(span.status).toEqual({ code: SpanStatusCode.ERROR, message: 'boom' });
    expect(span.events.map(({ name }) => name)).toEqual(['exception']);
  });

  it("joins the sender's trace for a queued message", async () => {
    const spans = registerSdk();
    const tracing = await opened();
    const waiting = tracing.dispatch('sender', 'x', () => tracing.here());
    tracing.dispatch('other', 'y', () => tracing.dispatch('receiver', 'z', () => undefined, waiting));
    expect(parentOf(spans.one('receiver z'))).toBe(idOf(spans.one('sender x')));
  });
});

describe('a message over the bus', () => {
  it.each(['say', 'tell'] as const)('sent with %s forms one trace from the sender to the receiver', async (kind) => {
    const spans = registerSdk();
    const tracing = await opened();
    const { clock, a, b } = twoNodes(tracing);
    const heard: BusMessage[] = [];
    const handler = (message: BusMessage) => tracing.dispatch('node-b/x', 'arrived', () => void heard.push(message));
    if (kind === 'say') b.hear('test.news', handler);
    else b.receive('test.news', handler);
    tracing.dispatch('node-a/x', 'tick', () => {
      if (kind === 'say') a.say('test.news', { n: 1 });
      else a.tell('node-b', 'test.news', { n: 1 });
    });
    await clock.settle();
    const sent = spans.one(`${kind} test.news`);
    const received = spans.one(kind === 'say' ? 'hear test.news' : 'receive test.news');
    const { traceId, spanId } = sent.spanContext();
    expect(heard[0]?.traceparent).toBe(`00-${traceId}-${spanId}-01`);
    expect(parentOf(sent)).toBe(idOf(spans.one('node-a/x tick')));
    expect(parentOf(received)).toBe(idOf(sent));
    expect(parentOf(spans.one('node-b/x arrived'))).toBe(idOf(received));
    expect([sent.kind, received.kind]).toEqual([SpanKind.PRODUCER, SpanKind.CONSUMER]);
    expect(received.parentSpanContext?.isRemote).toBe(true);
    expect(new Set(spans.all().map((span) => span.spanContext().traceId)).size).toBe(1);
    expect(received.attributes).toEqual({
      'messaging.system': 'nats',
      'messaging.operation.name': kind === 'say' ? 'hear' : 'receive',
      'messaging.destination.name': 'test.news',
      'isochron.peer': 'node-a',
    });
  });

  it('has request and reply spans that last until the reply is sent', async () => {
    const spans = registerSdk();
    const { clock, a, b } = twoNodes(await opened());
    let answer: (reply: unknown) => void = () => undefined;
    const asked: BusRequest[] = [];
    b.answer('epoch.valid', (request) => {
      asked.push(request);
      return new Promise((resolve) => {
        answer = resolve;
      });
    });
    const reply = a.ask('node-b', 'epoch.valid', { epoch: 1 });
    await clock.settle();
    expect(spans.all()).toEqual([]);
    answer({ valid: true });
    await clock.settle();
    expect(await reply).toEqual({ valid: true });
    const [asking, answering] = [spans.one('ask epoch.valid'), spans.one('answer epoch.valid')];
    expect(parentOf(answering)).toBe(idOf(asking));
    expect([asking.kind, answering.kind]).toEqual([SpanKind.CLIENT, SpanKind.SERVER]);
    expect(asked[0]?.traceparent).toContain(idOf(asking));
  });

  it('marks both spans as errors when the handler throws', async () => {
    const spans = registerSdk();
    const { clock, a, b } = twoNodes(await opened());
    b.answer('epoch.valid', () => {
      throw new Error('boom');
    });
    const reply = a.ask('node-b', 'epoch.valid', { epoch: 1 }).catch(() => 'refused');
    await clock.settle();
    expect(await reply).toBe('refused');
    for (const name of ['ask epoch.valid', 'answer epoch.valid'])
      expect(spans.one(name).status.code).toBe(SpanStatusCode.ERROR);
  });

  it('continues the trace in an explicit traceparent', async () => {
    const spans = registerSdk();
    const { a } = twoNodes(await opened());
    a.say('test.news', {}, { traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01' });
    const span = spans.one('say test.news');
    expect(span.spanContext().traceId).toBe('0af7651916cd43dd8448eb211c80319c');
    expect(parentOf(span)).toBe('b7ad6b7169203331');
  });

  it.each([
    ['nothing', undefined],
    ['no trace', 'x'],
    ['a trace of zeros', `00-${'0'.repeat(32)}-${'0'.repeat(16)}-01`],
    ['no version', `ff-${'a'.repeat(32)}-${'b'.repeat(16)}-01`],
  ])('with %s starts a new trace', async (_, traceparent) => {
    const spans = registerSdk();
    const tracing = await opened();
    tracing.message({ kind: 'hear', name: 'test.news', traceparent }, () => undefined);
    expect(parentOf(spans.one('hear test.news'))).toBeUndefined();
  });

  it('sent from an interval starts a new trace on every tick', async () => {
    const spans = registerSdk();
    const tracing = await opened();
    const { clock, a } = twoNodes(tracing);
    const traced = withUntracedTimers(clock, tracing);
    const stop = new AbortController();
    tracing.dispatch('node-a/x', 'start', () => every(traced, 1_000, () => a.say('test.beat', {}), stop.signal));
    await clock.advance(3_000);
    stop.abort();
    const beats = spans.all().filter(({ name }) => name === 'say test.beat');
    expect(beats.map(parentOf)).toEqual([undefined, undefined, undefined]);
    expect(new Set(spans.all().map((span) => span.spanContext().traceId)).size).toBe(4);
  });

  it('leaves no open span and no active context', async () => {
    const spans = registerSdk();
    const { clock, a, b } = twoNodes(await opened());
    b.hear('test.news', () => undefined);
    for (let i = 0; i < 100; i++) a.say('test.news', { i });
    await clock.settle();
    expect(spans.all()).toHaveLength(200);
    expect(trace.getSpan(context.active())).toBeUndefined();
  });
});

describe('a node with an SDK', () => {
  it('shows the request, the reply and the handling actor in one trace', async () => {
    const spans = registerSdk();
    const tracing = await opened();
    const { world, operator, clock } = testWorld();
    const traced = { ...world, bus: tracedBus(world.bus, tracing), tracing };
    await new System({ world: traced, tree: group([child()]), onExit: () => undefined }).start();
    const asking = tracedBus(operator, tracing).ask('node-1', 'actor.send', {
      id: 'node-1/counter',
      event: { type: 'count' },
    });
    await clock.settle();
    expect(await asking).toMatchObject({ done: true });
    const [asked, answered] = [spans.one('ask actor.send'), spans.one('answer actor.send')];
    const handled = spans.all().filter(({ name }) => / count$/.test(name));
    expect(handled.map(({ attributes }) => attributes['isochron.event'])).toEqual(['count']);
    expect(parentOf(answered)).toBe(idOf(asked));
    expect(handled.map(parentOf)).toEqual([idOf(answered)]);
  });
});
