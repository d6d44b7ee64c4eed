/** Tests the fetch handler in virtual time, with standard requests and no server. */
import { describe, expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { defineActor, type HttpHandlerOptions, httpHandler, IsochronError, keyed } from '../../../index.ts';
import { heartbeatMs } from '../../../runtime/gateway/eventStream.ts';
import { defaultReauthorizeMs } from '../../../runtime/gateway/openStreams.ts';
import { counter } from '../../support/durable/counter.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../support/durable/deployment.ts';

const jsonType = { 'content-type': 'application/json' };
const add = (by: unknown): string => JSON.stringify({ type: 'add', by });

const setUp = async (options: Partial<HttpHandlerOptions> = {}, kind: StorageKind = 'a local store') => {
  const deployment = createDeployment(kind);
  const { settle } = deployment;
  const start = async (name: string) => {
    const process = await deployment.start([keyed(counter, { project: (view) => view })], { name });
    const handler = httpHandler(process.system, { counter }, { authorize: () => true, ...options });
    const fetch = (path: string, init?: RequestInit) => settle(handler(new Request(`http://app/api/${path}`, init)));
    const call = async (path: string, init?: RequestInit) => {
      const response = await fetch(path, init);
      return { status: response.status, ...((await response.json()) as object) };
    };
    const post = (body: NonNullable<RequestInit['body']>, headers = {}, path = 'counter/a') =>
      call(path, { method: 'POST', body, headers: { ...jsonType, ...headers }, duplex: 'half' });
    const subscribe = async (headers = {}) => {
      const { body } = await fetch('counter/a', { headers: { accept: 'text/event-stream', ...headers } });
      const reader = body!.getReader();
      const next = async () => new TextDecoder().decode((await settle(reader.read())).value);
      return { next, cancel: () => reader.cancel() };
    };
    return { ...process, fetch, call, post, subscribe, keys: () => settle(process.system.keys(counter)) };
  };
  return { ...(await start('one')), deployment, start };
};

const dataOf = (text: string): unknown => JSON.parse(/^data: (.*)$/m.exec(text)?.[1] ?? '');
const idOf = (text: string): string => /^id: (.*)$/m.exec(text)?.[1] ?? '';

describe('requests', () => {
  it('sends an event once per idempotency key, and reads the state', async () => {
    const { post, call } = await setUp();
    const view = { value: 'counting', context: { count: 2 }, tags: ['open'] };
    for (const _ of ['first attempt', 'retry'])
      expect(await post(add(2), { 'idempotency-key': 'x' })).toMatchObject({ status: 200, reply: { count: 2 }, view });
    expect(await post(add(3), { 'idempotency-key': 'x' })).toMatchObject({
      status: 422,
      error: { code: 'REQUEST_ID_REUSED' },
    });
    expect(await call('counter/a')).toMatchObject(view);
  });

  it('returns a business error, and hides the cause of a crash', async () => {
    const { post } = await setUp();
    expect(await post(add(0))).toMatchObject({ status: 422, outcome: 'refused', error: { code: 'NOT_POSITIVE' } });
    expect(await post('{"type":"crash"}')).toEqual({ status: 500, outcome: 'failed', reason: 'crashed' });
  });

  it('refuses an event that every guard rejects, also on a retry', async () => {
    const machine = createMachine({ on: { pay: { guard: ({ event }) => event.card === true } } });
    const order = defineActor({ name: 'order', machine, durable: { version: 1 }, operable: ['pay'] });
    const deployment = createDeployment('a local store');
    const { system } = await deployment.start([keyed(order)]);
    const handler = httpHandler(system, { order }, { authorize: () => true });
    const pay = async (card: boolean) => {
      const headers = { ...jsonType, 'idempotency-key': String(card) };
      const init = { method: 'POST', headers, body: JSON.stringify({ type: 'pay', card }) };
      const response = await deployment.settle(handler(new Request('http://app/api/order/a', init)));
      return { status: response.status, ...((await response.json()) as object) };
    };
    for (const _ of ['first attempt', 'retry']) {
      expect(await pay(false)).toMatchObject({ status: 409, outcome: 'refused' });
      expect(await pay(true)).toMatchObject({ status: 200, outcome: 'handled' });
    }
  });

  it('decodes the key, and converts values that JSON lacks', async () => {
    const { system, deployment, call } = await setUp();
    const note = [new Date(0), new Set([1n]), new Map([['k', Uint8Array.of(255)]]), new Error('declined')];
    await deployment.settle(system.actor(counter, 'ä/b %').send({ type: 'note', note }));
    const { context } = (await call(`counter/${encodeURIComponent('ä/b %')}`)) as { context?: unknown };
    expect(context).toEqual({
      count: 0,
      note: ['1970-01-01T00:00:00.000Z', ['1'], [['k', 'ff']], { name: 'Error', message: 'declined' }],
    });
  });

  it('can expose an event that the machine handles with a wildcard', () => {
    const machine = createMachine({ on: { 'note.*': {} } });
    expect(() => defineActor({ name: 'notes', machine, operable: ['note.add'] })).not.toThrow();
    expect(() => defineActor({ name: 'notes', machine, operable: ['notes.add'] })).toThrow('not an event');
  });

  it('rejects invalid requests without creating the actor or a dead letter', async () => {
    const { post, call, subscribe, keys, system } = await setUp({ bodyBytesMax: 1_000 });
    const endless = new ReadableStream({ pull: (controller) => controller.enqueue(new Uint8Array(100)) });
    const cases = [
      [() => call('counter/a'), 404, 'NO_STATE'],
      [() => call('other/a'), 404, 'NOT_FOUND'],
      [() => call('constructor/a'), 404, 'NOT_FOUND'],
      [() => call('counter/%ff'), 400, 'BAD_REQUEST'],
      [() => call(`counter/${'k'.repeat(129)}`), 400, 'BAD_REQUEST'],
      [() => call('counter/a', { method: 'DELETE' }), 405, 'METHOD_NOT_ALLOWED'],
      [() => post('{"type":"reset"}'), 403, 'NOT_OPERABLE'],
      [() => post(add('two')), 400, 'BAD_REQUEST'],
      [() => post('null'), 400, 'BAD_REQUEST'],
      [() => post('{"type":'), 400, 'PAYLOAD_MALFORMED'],
      [() => post(`{"type":"note","note":${'['.repeat(99)}${']'.repeat(99)}}`), 400, 'BAD_REQUEST'],
      [() => post('{"type":"note","note":{"__proto__":{}}}'), 400, 'BAD_REQUEST'],
      [() => post(add(1), { 'idempotency-key': '' }), 400, 'BAD_REQUEST'],
      [() => post(add(1), { 'content-type': 'text/plain' }), 415, 'FORMAT_UNSUPPORTED'],
      [() => post(new ReadableStream(), { 'content-length': '1001' }), 413, 'PAYLOAD_TOO_LARGE'],
      [() => post(endless), 413, 'PAYLOAD_TOO_LARGE'],
      [() => post(new ReadableStream()), 408, 'BODY_INCOMPLETE'],
    ] as const;
    for (const [request, status, code] of cases)
      expect(await request(), String(request)).toMatchObject({ status, error: { code } });
    expect(dataOf(await (await subscribe()).next())).toBeNull();
    expect(await keys()).toMatchObject({ total: 0 });
    expect(system.deadLetters()).toMatchObject({ total: 0 });
  });
});

describe('authorisation', () => {
  const throwing = (error: Error) => (): never => {
    throw error;
  };

  it.each([
    ['returns false', () => false, 403, 'FORBIDDEN'],
    ['returns something other than true', () => 'yes' as never, 403, 'FORBIDDEN'],
    ['throws a status', throwing(new IsochronError('LOG_IN', 401, 'log in')), 401, 'LOG_IN'],
    ['fails', throwing(new Error('secret')), 500, 'INTERNAL'],
  ])('exposes nothing if authorize %s', async (_, authorize, status, code) => {
    const { post, call, keys } = await setUp({ authorize });
    const stream = { headers: { accept: 'text/event-stream' } };
    const responses = [
      await post(add(1)),
      await post(add('two')),
      await call('counter/a'),
      await call('counter/a', stream),
    ];
    const error = { code, message: expect.not.stringContaining('secret'), details: {} };
    expect(responses).toEqual(responses.map(() => ({ status, error })));
    expect(await keys()).toMatchObject({ total: 0 });
  });

  it('leaves the state out of the response if the caller may only send', async () => {
    const { post } = await setUp({ authorize: ({ event }) => event?.type === 'add' });
    expect(await post(add(1))).toEqual({ status: 200, outcome: 'handled', reply: { count: 1 } });
  });

  it('cannot be omitted, and only keyed actors can be exposed', async () => {
    const { system } = await setUp();
    expect(() => httpHandler(system, { counter }, undefined as never)).toThrow(/authorize/);
    const other = { ...counter, name: 'other' };
    expect(() => httpHandler(system, { other }, { authorize: () => true })).toThrow(/not a keyed actor/);
  });
});

describe('event streams', () => {
  it.each(storageKinds)('a slow subscriber gets only the newest state (%s)', async (kind) => {
    const { post, subscribe, deployment } = await setUp({}, kind);
    const { next } = await subscribe();
    expect(dataOf(await next())).toBeNull();
    for (let i = 0; i < 20; i++) await post(add(1));
    await deployment.clock.advance(1_000);
    expect(dataOf(await next())).toMatchObject({ context: { count: 20 } });
    expect(await next()).toBe(':\n\n');
  });

  it('resumes on another process after a crash, and sends only a state that the client lacks', async () => {
    const one = await setUp({}, 'a broker');
    await one.post(add(1));
    const resuming = { 'last-event-id': idOf(await (await one.subscribe()).next()) };
    const two = await one.start('two');
    one.kill();
    const { next } = await two.subscribe(resuming);
    expect(await next()).not.toContain('data:');
    await two.post(add(1));
    expect(dataOf(await next())).toMatchObject({ context: { count: 2 } });
    expect(dataOf(await (await two.subscribe(resuming)).next())).toMatchObject({ context: { count: 2 } });
  });

  it('releases its timers when it is cancelled, and ends when it expires or the system stops', async () => {
    const { subscribe, clock, deployment, stop, call } = await setUp();
    const idle = clock.pending();
    await (await subscribe()).cancel();
    expect(clock.pending()).toBe(idle);
    const stalled = await subscribe();
    await deployment.clock.advance(defaultReauthorizeMs + heartbeatMs);
    expect(clock.pending()).toBe(idle);
    expect([await stalled.next(), await stalled.next()]).toEqual([expect.stringContaining('data: null'), '']);
    const open = await subscribe();
    await open.next();
    await stop();
    expect(await open.next()).toBe('');
    expect(await call('counter/a')).toMatchObject({ status: 503, error: { code: 'UNAVAILABLE' } });
  });
});
