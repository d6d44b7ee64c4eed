/** The client's subscriptions against a real handler, through a proxy that can answer in its place. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../../client/remote/index.ts';
import type { Access, AccessGrant } from '../../../index.ts';
import { deferred } from '../../../timing/promises.ts';
import { counter } from '../../support/durable/counter.ts';
import { startGateway } from '../../support/web/gateway.ts';

const realSetTimeout = globalThis.setTimeout;

/** Runs a body with fake timers of its own. The worker is shared, so other files may still be setting real timers. */
const withOwnTimers = async (body: () => Promise<void>): Promise<void> => {
  const isOwn = new AsyncLocalStorage<true>();
  const fakeSetTimeout = globalThis.setTimeout;
  const route = (run: () => void, ms: number) => (isOwn.getStore() ? fakeSetTimeout : realSetTimeout)(run, ms);
  Object.assign(globalThis, { setTimeout: route });
  try {
    await isOwn.run(true, body);
  } finally {
    globalThis.setTimeout = fakeSetTimeout;
    isOwn.disable();
  }
};

const setUp = async (
  allows: (access: Access) => boolean = () => true,
  grant: true | AccessGrant = { caller: 'ann' },
) => {
  const authorize = (access: Access) => allows(access) && grant;
  const { handler, deployment, system, settle } = await startGateway(counter, { authorize, reauthorizeMs: 1_000 });
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const requests: RequestInit[] = [];
  const proxy = {
    answer: (_request: RequestInit, _url: string): Response | Promise<Response> | undefined => undefined,
  };
  const app = connect<{ counter: typeof counter }>('http://app', {
    fetch: async (url, init) => {
      requests.push(init);
      return proxy.answer(init, url) ?? handler(new Request(url, init));
    },
  });
  const statuses: string[] = [];
  app.connection.subscribe(({ status }) => status === statuses.at(-1) || statuses.push(status));
  /** The count or the error status that each key has received last. */
  const shown: Record<string, number> = {};
  const subscribe = (key: string) =>
    app.actor('counter', key).subscribe({
      next: (view) => Object.assign(shown, { [key]: view?.context.count ?? 0 }),
      error: (error) => Object.assign(shown, { [key]: (error as Response).status }),
    });
  const wait = async (ms = 200): Promise<void> => {
    await vi.advanceTimersByTimeAsync(ms);
    await deployment.clock.advance(0);
  };
  return {
    app,
    proxy,
    requests,
    statuses,
    shown,
    subscribe,
    wait,
    openCount: () => requests.filter(({ signal }) => !signal?.aborted).length,
    add: (key: string) => settle(system.actor(counter, key).send({ type: 'add', by: 1 })),
    expireStreams: () => deployment.clock.advance(1_000).then(() => wait()),
  };
};

test('changing subscriptions share one stream, and leave no state or timer behind', async () => {
  const { app, subscribe, wait, add, shown, requests, openCount, statuses, expireStreams } = await setUp();
  await withOwnTimers(async () => {
    const subscriptions = ['a', 'b', 'c'].map(subscribe);
    await wait();
    subscriptions.shift()?.unsubscribe();
    subscriptions.push(subscribe('d'));
    await wait();
    expect(String(requests[1]?.body).match(/lastId/g)).toHaveLength(2);
    await expireStreams();
    for (const key of ['a', 'b', 'd']) await add(key);
    expect([shown, requests.length, openCount()]).toEqual([{ a: 0, b: 1, c: 0, d: 1 }, 3, 1]);
    for (const { unsubscribe } of subscriptions) unsubscribe();
    await wait();
    expect([app.actor('counter', 'b').getSnapshot(), openCount(), vi.getTimerCount()]).toEqual([undefined, 0, 0]);
    expect(statuses).toEqual(['idle', 'connecting', 'connected', 'idle']);
  });
});

const keysUpTo = (count: number): string[] => Array.from({ length: count }, (_, row) => `row-${row}`);

test('adding or removing a subscription does not repeat the others', async () => {
  const authorized: string[] = [];
  const { subscribe, wait, add, shown, openCount, statuses, expireStreams } = await setUp(
    ({ key }) => authorized.push(key) > 0,
  );
  const rows = keysUpTo(24).map(subscribe);
  /** Returns the keys that a change has sent to the server, and the number of open streams after it. */
  const costOf = async (change: () => unknown) => {
    authorized.length = 0;
    await change();
    await wait();
    return [authorized.length, openCount()];
  };
  await wait();
  const added: typeof rows = [];
  for (const round of [1, 2]) {
    expect(await costOf(() => added.push(subscribe(`a${round}`)))).toEqual([1, 2]);
    expect(await costOf(() => added.push(subscribe(`b${round}`)))).toEqual([2, 2]);
    expect(await costOf(() => rows.shift()?.unsubscribe())).toEqual([0, 2]);
    expect(await costOf(() => added.shift()?.unsubscribe())).toEqual([0, 2]);
    for (const key of [`a${round}`, `b${round}`, `row-${round - 1}`, 'row-23']) await add(key);
    await wait();
    expect(shown).toMatchObject({ [`a${round}`]: 0, [`b${round}`]: 1, [`row-${round - 1}`]: 0, 'row-23': round });
    expect(await costOf(() => added.shift()?.unsubscribe())).toEqual([0, 1]);
  }
  expect(await costOf(() => subscribe('row-0'))).toEqual([1, 2]);
  expect(shown['row-0']).toBe(1);
  expect(await costOf(expireStreams)).toEqual([23, 1]);
  expect(await costOf(() => rows.splice(0, 12).map((row) => row.unsubscribe()))).toEqual([11, 1]);
  expect(statuses).toEqual(['idle', 'connecting', 'connected']);
});

test('a list that keeps growing uses at most two streams, and repeats little', { tags: 'slow' }, async () => {
  let authorizedCount = 0;
  const { subscribe, wait, shown, openCount } = await setUp(() => ++authorizedCount > 0);
  for (const [row, key] of keysUpTo(300).entries()) {
    subscribe(key);
    if (row % 10 !== 9) continue;
    await wait();
    expect([Object.keys(shown).length, openCount() <= 2]).toEqual([row + 1, true]);
  }
  // Repeating all subscriptions for each batch would take 4,650 calls.
  expect(authorizedCount).toBeLessThan(2_000);
});

test.each(['stream', 'subscription'])('an added %s that fails is retried, and no change is lost', async (part) => {
  let isBroken = false;
  const { subscribe, wait, add, shown, proxy, openCount, statuses } = await setUp(({ key }) => {
    if (isBroken && key.startsWith('late')) throw new Error('the database is down');
    return true;
  });
  proxy.answer = () => (isBroken && part === 'stream' ? new Response(null, { status: 502 }) : undefined);
  for (const key of keysUpTo(10)) subscribe(key);
  await wait();
  for (const round of [1, 2]) {
    isBroken = true;
    subscribe(`late-${round}`);
    await wait(20);
    expect(statuses.at(-1)).toBe('reconnecting');
    isBroken = false;
    await add('row-0');
    await wait(500);
    expect([shown['row-0'], shown[`late-${round}`], openCount(), statuses.at(-1)]).toEqual([round, 0, 1, 'connected']);
  }
});

test.each([200, 404, 429, 500])("a proxy's %i interrupts subscriptions only until its Retry-After", async (status) => {
  const { app, subscribe, wait, add, shown, proxy, requests, statuses, expireStreams } = await setUp();
  subscribe('a');
  await wait();
  proxy.answer = () => new Response('maintenance', { status, headers: { 'retry-after': '5' } });
  await expireStreams();
  expect(app.connection.getSnapshot()).toMatchObject({ error: { status, isFromHandler: false } });
  proxy.answer = () => undefined;
  await add('a');
  subscribe('b');
  await wait(4_500);
  expect(requests).toHaveLength(2);
  await wait(1_000);
  expect([shown, statuses.slice(-2)]).toEqual([{ a: 1, b: 0 }, ['reconnecting', 'connected']]);
});

test('a revoked subscription ends alone, and an expired session ends all', async () => {
  const allowed = new Set(['a', 'b']);
  const { subscribe, wait, add, shown, proxy, statuses, expireStreams } = await setUp(({ key }) => allowed.has(key));
  for (const key of allowed) subscribe(key);
  await wait();
  allowed.delete('a');
  await expireStreams();
  await add('b');
  expect(shown).toEqual({ a: 403, b: 1 });
  proxy.answer = () => new Response('please log in', { status: 401 });
  await expireStreams();
  expect([shown.b, statuses.at(-1)]).toEqual([401, 'idle']);
});

test('a subscription that fails on the server is retried while the others continue', async () => {
  let isBroken = true;
  const { subscribe, wait, add, shown, statuses } = await setUp(({ key }) => {
    if (isBroken && key === 'a') throw new Error('the database is down');
    return true;
  });
  for (const key of ['a', 'b']) subscribe(key);
  await wait(50);
  await add('b');
  expect([shown, statuses.at(-1)]).toEqual([{ b: 1 }, 'reconnecting']);
  isBroken = false;
  await wait();
  expect([shown, statuses.at(-1)]).toEqual([{ a: 0, b: 1 }, 'connected']);
});

test.each(['authorize', 'a middleware'])(
  'subscriptions use separate streams while %s allows only GET',
  async (guard) => {
    let allowsPost = false;
    const { subscribe, wait, add, shown, proxy, openCount, expireStreams } = await setUp(
      ({ request }) => allowsPost || request.method === 'GET',
    );
    if (guard !== 'authorize')
      proxy.answer = ({ method }) =>
        method === 'POST' && !allowsPost ? new Response(null, { status: 405 }) : undefined;
    for (const key of ['a', 'b']) subscribe(key);
    await wait();
    await add('a');
    expect([shown, openCount()]).toEqual([{ a: 1, b: 0 }, 2]);
    allowsPost = true;
    await expireStreams();
    expect(openCount()).toBe(1);
  },
);

test('a silent connection is replaced', async () => {
  const { subscribe, wait, shown, proxy, statuses } = await setUp();
  const silent = [new Response(new ReadableStream(), { headers: { 'content-type': 'text/event-stream' } })];
  proxy.answer = () => silent.shift();
  subscribe('a');
  await wait(26_000);
  expect([shown, statuses.slice(-2)]).toEqual([{ a: 0 }, ['reconnecting', 'connected']]);
});

test('more subscriptions than one stream takes use a second one', { tags: 'slow' }, async () => {
  const { subscribe, wait, shown, openCount } = await setUp();
  for (let row = 0; row <= 1_000; row++) subscribe(`row-${row}`);
  await wait();
  expect([Object.keys(shown).length, openCount()]).toEqual([1_001, 2]);
});

test('subscriptions use separate streams if a CORS policy blocks the shared one', async () => {
  const { subscribe, wait, shown, proxy } = await setUp();
  proxy.answer = ({ method }) => {
    if (method === 'POST') throw new TypeError('Failed to fetch');
    return undefined;
  };
  subscribe('a');
  await wait(1_000);
  expect(shown).toEqual({ a: 0 });
});

test('a list that is too large for a middleware is split', async () => {
  const { subscribe, wait, shown, proxy, openCount } = await setUp();
  proxy.answer = ({ body }) => (String(body).length > 100 ? new Response(null, { status: 413 }) : undefined);
  for (const key of ['a', 'b', 'c', 'd']) subscribe(key);
  await wait();
  expect([Object.keys(shown).length, openCount()]).toEqual([4, 2]);
});

test.each(['a middleware', 'authorize'])('%s that guards a URL also guards its subscription', async (guard) => {
  const isPrivate = (url: string) => url.endsWith('/counter/private');
  const { subscribe, wait, add, shown, proxy, statuses } = await setUp(
    ({ request }) => guard !== 'authorize' || !isPrivate(request.url),
    true,
  );
  if (guard !== 'authorize')
    proxy.answer = (_, url) => (isPrivate(url) ? new Response(null, { status: 403 }) : undefined);
  for (const key of ['a', 'private']) subscribe(key);
  await wait();
  for (const key of ['a', 'private']) await add(key);
  await wait();
  expect([shown, statuses.at(-1)]).toEqual([{ a: 1, private: 403 }, 'connected']);
  proxy.answer = () => new Response(null, { status: 401 });
  await add('a');
  await wait();
  expect([shown.a, statuses.at(-1)]).toEqual([401, 'idle']);
});

test('a subscription works if authorize throws on the URL of the shared stream', async () => {
  const { subscribe, wait, shown } = await setUp(({ request }) => /counter\/(.*)/.exec(request.url)![1] === 'a', true);
  subscribe('a');
  await wait(1_000);
  expect(shown).toEqual({ a: 0 });
});

test('a change is read again after a failure, and after a read that it overtook', async () => {
  const { subscribe, wait, add, shown, proxy } = await setUp(undefined, true);
  const slow = deferred<Response>();
  const answers = [new Response(null, { status: 404 }), slow.promise];
  proxy.answer = (_, url) => (url.endsWith('/a') ? answers.shift() : undefined);
  for (const key of ['a', 'b']) subscribe(key);
  await wait(500);
  for (const key of ['a', 'a', 'b']) await add(key);
  await wait();
  expect(shown).toEqual({ b: 1 });
  slow.resolve(Response.json({ tags: [], context: { count: 1 } }));
  await wait();
  expect(shown).toEqual({ a: 2, b: 1 });
});
