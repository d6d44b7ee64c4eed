/** Tests the remote client against a real handler, over a network that can lose responses and connections. */
import { expect, expectTypeOf, it, onTestFinished } from 'vitest';
import { createMachine } from 'xstate';
import { connect, type RemoteView } from '../../../client/remote/index.ts';
import { createSystem, defineActor, defineSupervisor, httpHandler, keyed } from '../../../index.ts';
import { counter } from '../../support/durable/counter.ts';

type Fault = (response: Response) => Response;

const setUp = async () => {
  const children = [keyed(counter, { project: (view) => view, hungAfterMs: Number.POSITIVE_INFINITY })];
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });
  const system = await createSystem({ tree, attributeErrors: false, store: ':memory:' });
  onTestFinished(async () => void (await system.stop()));
  const handler = httpHandler(system, { counter }, { authorize: ({ key }) => key !== 'private' });
  const faults: Fault[] = [];
  const streams: { readonly request: Request; readonly cut: () => void }[] = [];
  const fetch = async (url: string, init: RequestInit): Promise<Response> => {
    const connection = new AbortController();
    init.signal?.addEventListener('abort', () => connection.abort());
    const request = new Request(url, { ...init, signal: connection.signal });
    if (request.headers.get('accept') === 'text/event-stream') streams.push({ request, cut: () => connection.abort() });
    const response = await handler(request);
    return faults.shift()?.(response) ?? response;
  };
  return { system, faults, streams, app: connect<{ counter: typeof counter }>('http://app/actors/', { fetch }) };
};

const lost: Fault = () => {
  throw new TypeError('fetch failed');
};
const badGateway: Fault = () => new Response('<h1>Bad Gateway</h1>', { status: 502 });

it('handles events once and in order, even if responses are lost', { tags: 'slow' }, async () => {
  const { app, faults } = await setUp();
  const ref = app.actor('counter', 'a/b');
  expect(await ref.peek()).toBeNull();
  faults.push(lost, badGateway);
  const outcomes = await Promise.all([1, 10, 0].map((by) => ref.request({ type: 'add', by })));
  expect(outcomes.map(({ reply, error }) => reply?.count ?? error?.code)).toEqual([1, 11, 'NOT_POSITIVE']);
  expectTypeOf(outcomes[0]?.reply).toEqualTypeOf<{ count: number } | undefined>();
  const view = await ref.peek();
  expect([view?.context.count, view?.matches('counting'), view?.tags.has('open')]).toEqual([11, true, true]);
});

it('rejects a request that the server does not allow, and reports unknown if there is no response', async () => {
  const { app } = await setUp();
  const ref = app.actor('counter', 'a');
  await expect(ref.send({ type: 'reset' })).rejects.toMatchObject({ status: 403, code: 'NOT_OPERABLE' });
  expect(await ref.send({ type: 'add', by: 1 })).toBe(true);
  const cause = new TypeError('fetch failed');
  const offline = connect('/actors', { fetch: () => Promise.reject(cause) }).actor('counter', 'a');
  expect(await offline.request({ type: 'add' }, { withinMs: 1 })).toEqual({
    outcome: 'unknown',
    id: expect.any(String),
    cause,
  });
  expect(() => app.actor('counter', '..')).toThrow(TypeError);
  expect(() => connect('localhost:8081/actors')).toThrow(TypeError);
});

it('sends nothing if JSON would lose a value of the event or the input', async () => {
  const bodies: unknown[] = [];
  const fetch = async (_url: string, { body }: RequestInit): Promise<Response> => {
    bodies.push(JSON.parse(String(body)));
    return Response.json({ outcome: 'handled' });
  };
  const ref = connect('/actors', { fetch }).actor('counter', 'a');
  const collections = [new Set([1]), new Map([[1, 2]]), Uint8Array.of(1), Buffer.of(1), new ArrayBuffer(1)];
  const others = [Number.NaN, Number.POSITIVE_INFINITY, 1n, new Date(Number.NaN), new Error('a'), /a/, () => {}];
  for (const value of [...collections, ...others, [undefined]]) {
    await expect(ref.send({ type: 'set', nested: [{ value }] })).rejects.toThrow('which JSON cannot carry');
    await expect(ref.create(value)).rejects.toThrow(TypeError);
  }
  expect(bodies).toEqual([]);
  await ref.send({ type: 'set', at: new Date(0), url: new URL('http://app/'), note: undefined, list: [null, 0, ''] });
  await ref.create();
  expect(bodies).toEqual([{ type: 'set', at: new Date(0).toJSON(), url: 'http://app/', list: [null, 0, ''] }, {}]);
});

it('types a field as present only if the type of `project` says so', () => {
  const context = { total: 0, lines: [{ price: 0 }], placedAt: new Date(0) };
  const order = defineActor({ name: 'order', machine: createMachine({ context }) });
  const project = (view: { context: typeof context }) => ({ context: { placedAt: view.context.placedAt } });
  const app = connect<{ plain: typeof order; projected: typeof order & { project: typeof project } }>('/actors');
  expectTypeOf(app.actor('plain', 'a').getSnapshot()?.context).toEqualTypeOf<
    { total?: number; lines?: { price?: number }[]; placedAt?: string } | undefined
  >();
  const projected = app.actor('projected', 'a');
  expectTypeOf(projected.getSnapshot()?.context).toEqualTypeOf<{ placedAt: string } | undefined>();
  type Created = NonNullable<Awaited<ReturnType<typeof projected.create>>['view']>;
  expectTypeOf<Created['context']>().toEqualTypeOf<{ placedAt: string }>();
});

it('shares one stream among observers, and catches up after a reconnect', { tags: 'slow' }, async () => {
  const { app, system, streams, faults } = await setUp();
  const ref = app.actor('counter', 'a');
  expect(app.actor('counter', 'a')).toBe(ref);
  expect(ref.getSnapshot()).toBeUndefined();
  const seen: (RemoteView<typeof counter.machine> | null)[] = [];
  const subscriptions = [ref.subscribe((view) => seen.push(view)), ref.subscribe({})];
  await expect.poll(() => seen).toEqual([null]);
  expect(streams).toHaveLength(1);
  faults.push(badGateway);
  streams[0]?.cut();
  await system.actor(counter, 'a').send({ type: 'add', by: 5 });
  await expect.poll(() => streams.length).toBe(3);
  await expect.poll(() => seen).toMatchObject([null, { context: { count: 5 } }]);
  expect(ref.getSnapshot()).toBe(seen[1]);
  for (const { unsubscribe } of subscriptions) unsubscribe();
  expect(streams.map(({ request }) => request.signal.aborted)).toEqual([true, true, true]);
});

it('reports a rejected subscription until its observers have left', async () => {
  const ref = (await setUp()).app.actor('counter', 'private');
  const errors: unknown[] = [];
  const { unsubscribe } = ref.subscribe({ error: (error) => errors.push(error) });
  await expect.poll(() => errors).toMatchObject([{ status: 403, code: 'FORBIDDEN' }]);
  expect(ref.getSnapshot).toThrow(/does not allow/);
  unsubscribe();
  expect(ref.getSnapshot()).toBeUndefined();
});
