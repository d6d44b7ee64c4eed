/** Tests that one trace follows a request through keyed actors, the outbox, a singleton and a job. */
import { context, propagation, SpanStatusCode, trace } from '@opentelemetry/api';
import { expect, test } from 'vitest';
import { setup } from 'xstate';
import { action, actor, defineActor, defineJob, httpHandler, jobs, keyed, singleton, task } from '../../../index.ts';
import { openTracing } from '../../../runtime/observability/trace.ts';
import { counter } from '../../support/durable/counter.ts';
import { createDeployment, storageKinds } from '../../support/durable/deployment.ts';
import { registerSdk } from '../../support/runtime/tracing.ts';

const durable = { version: 1 };
const machine = setup({ actions: { pass: action() } }).createMachine({ on: { go: { actions: 'pass' } } });
const mail = defineJob({ name: 'mail', run: () => trace.getTracer('test').startSpan('smtp').end() });
const audit = defineActor({ name: 'audit', machine, durable, effects: () => ({ pass: () => {} }) });
const stock = defineActor({
  name: 'stock',
  machine,
  durable,
  effects: (world) => ({ pass: () => void world.actor(audit).send({ type: 'go' }) }),
});
const order = defineActor({
  name: 'order',
  machine,
  durable,
  effects: (world, key) => ({
    pass: () => {
      void world.actor(stock, 'shared').send({ type: 'go' });
      void world.pool(mail).run(null, { id: key });
    },
  }),
});

test.each(storageKinds)('concurrent requests each have one trace, on %s', { tags: 'slow' }, async (kind) => {
  const spans = registerSdk();
  const tracing = await openTracing('1.2.3');
  const { start, settle, clock } = createDeployment(kind);
  const children = [
    keyed(order),
    keyed(stock),
    singleton(audit),
    jobs(mail, { isolation: 'inline', workers: 1, keepMs: 60_000 }),
  ];
  if (kind === 'a broker') await start(children, { name: 'two', tracing });
  const { system } = await start(children, { tracing });
  const request = (key: string) =>
    trace.getTracer('test').startActiveSpan('request', async (span) => {
      await system.actor(order, key).request({ type: 'go' });
      return span.spanContext().traceId;
    });
  const traceIds = await settle(Promise.all(['a', 'b', 'c', 'd'].map(request)));
  await clock.advance(10_000);
  const expected = ['audit go', 'mail job', 'order go', 'smtp', 'stock go'];
  for (const traceId of traceIds) {
    const names = spans.all().flatMap((span) => (span.spanContext().traceId === traceId ? [span.name] : []));
    expect(names.filter((name) => expected.includes(name)).sort()).toEqual(expected);
  }
});

test("the HTTP handler continues the caller's trace on a server without instrumentation", async () => {
  const spans = registerSdk();
  const { start, settle } = createDeployment('a local store');
  const { system } = await start([keyed(counter)], { tracing: await openTracing('1.2.3') });
  const traceId = 'a'.repeat(32);
  const headers = { 'content-type': 'application/json', traceparent: `00-${traceId}-${'b'.repeat(16)}-01` };
  const request = new Request('http://app/counter/a', { method: 'POST', headers, body: '{"type":"add","by":1}' });
  await settle(httpHandler(system, { counter }, { authorize: () => true })(request));
  const span = spans.all().find(({ name }) => name === 'counter add');
  expect(span?.spanContext().traceId).toBe(traceId);
});

test('the span of a failed event has the error, and that of a refused event does not', async () => {
  const spans = registerSdk();
  const { start, settle } = createDeployment('a local store');
  const children = [keyed(counter), actor({ ...counter, name: 'plain' })];
  const { system } = await start(children, { tracing: await openTracing('1.2.3') });
  await settle(system.actor(counter, 'a').request({ type: 'add', by: 0 }));
  await settle(system.actor(counter, 'a').request({ type: 'crash' }));
  await settle(system.actor('plain').send({ type: 'crash' }));
  expect(spans.one('counter add').status.code).toBe(SpanStatusCode.UNSET);
  const status = { code: SpanStatusCode.ERROR, message: expect.stringContaining('the database') };
  for (const name of ['counter crash', 'plain crash'])
    expect(spans.one(name)).toMatchObject({ status, events: [{ name: 'exception' }] });
});

test.each(storageKinds)(
  'tracestate and baggage pass through a keyed actor and its outbox, on %s',
  { tags: 'slow' },
  async (kind) => {
    const spans = registerSdk();
    const { start, settle, clock } = createDeployment(kind);
    const seen: unknown[] = [];
    const pass = () => void seen.push(propagation.getBaggage(context.active())?.getAllEntries());
    const exposed = { ...stock, operable: ['go'] };
    const children = [keyed(exposed), singleton({ ...audit, effects: () => ({ pass }) })];
    const { system } = await start(children, { tracing: await openTracing('1.2.3') });
    const headers = {
      'content-type': 'application/json',
      traceparent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`,
      tracestate: 'vendor=1,other=2',
      baggage: 'tenant = a%20b%2C+&;property, token=x=',
    };
    const request = new Request('http://app/exposed/a', { method: 'POST', headers, body: '{"type":"go"}' });
    await settle(httpHandler(system, { exposed }, { authorize: () => true })(request));
    await clock.advance(5_000);
    expect(seen).toEqual([Object.entries({ tenant: { value: 'a b,+&' }, token: { value: 'x=' } })]);
    expect(spans.one('audit go').spanContext().traceState?.serialize()).toBe(headers.tracestate);
  },
);

test('a task keeps its trace and baggage while it waits for a slot or a retry', async () => {
  registerSdk();
  const attempts: string[] = [];
  const payment = defineActor({
    name: 'payment',
    durable,
    restore: { idempotent: true, concurrency: 1, retriesErrors: true, backoff: { minMs: 50, maxMs: 50 } },
    machine: setup({ actors: { pay: task<void>() } }).createMachine({
      initial: 'new',
      states: { new: { on: { go: 'paying' } }, paying: { invoke: { src: 'pay', onDone: 'paid' } }, paid: {} },
    }),
    effects: ({ clock }, key) => ({
      pay: async () => {
        const tenant = propagation.getActiveBaggage()?.getEntry('tenant')?.value;
        const count = attempts.push(`${key} ${tenant} ${trace.getActiveSpan()?.spanContext().traceId}`);
        await new Promise<void>((resolve) => clock.after(100, resolve));
        if (count <= 2) throw new Error('unavailable');
      },
    }),
  });
  const { start, settle } = createDeployment('a local store');
  const { system } = await start([keyed(payment)], { tracing: await openTracing('1.2.3') });
  const request = (key: string) => {
    const baggage = propagation.setBaggage(context.active(), propagation.createBaggage({ tenant: { value: key } }));
    return trace.getTracer('test').startActiveSpan('request', {}, baggage, async (span) => {
      await system.actor(payment, key).request({ type: 'go' }, { until: 'paid' });
      return `${key} ${key} ${span.spanContext().traceId}`;
    });
  };
  const expected = await settle(Promise.all(['a', 'b'].map(request)));
  expect(attempts).toEqual([...expected, ...expected]);
});

test.each(storageKinds)(
  "a singleton's event has one span in its sender's trace, with its error, on %s",
  async (kind) => {
    const spans = registerSdk();
    const { start, clock } = createDeployment(kind);
    const { system } = await start([singleton(counter)], { tracing: await openTracing('1.2.3') });
    const traceId = trace.getTracer('test').startActiveSpan('request', (span) => {
      for (const event of [{ type: 'reset' }, { type: 'crash' }] as const) void system.actor(counter).send(event);
      return span.spanContext().traceId;
    });
    await clock.advance(1_000);
    expect(spans.one('counter reset').status.code).toBe(SpanStatusCode.UNSET);
    const span = spans.one('counter crash');
    expect(span.status).toEqual({ code: SpanStatusCode.ERROR, message: expect.stringContaining('the database') });
    expect(span.spanContext().traceId).toBe(traceId);
  },
);
