/** How the handler behaves behind proxies and middleware, and under overload. */
import { expect, test } from 'vitest';
import { counter } from '../../support/durable/counter.ts';
import { startGateway } from '../../support/web/gateway.ts';

const add = { type: 'add', by: 1 };

test.each([
  ['/actors', 'actors/counter/a', 200, ['a']],
  ['/actors/', 'actors/counter/shop/counter/7', 200, ['shop/counter/7']],
  ['/', 'counter/a', 200, ['a']],
  ['/actors', 'actors/v1/counter/a', 404, []],
  ['/actors', 'actorscounter/a', 404, []],
  [undefined, 'actors/v1/counter/a', 200, ['a']],
  [undefined, 'counter/shop/counter/7?actor-key=shop%2Fcounter%2F7', 400, []],
])('with the basePath %s, the path %s gets %i', async (basePath, path, status, keys) => {
  const { fetch, settle, system } = await startGateway(counter, basePath === undefined ? {} : { basePath });
  expect((await settle(fetch(path, {}, add))).status).toBe(status);
  expect((await settle(system.keys(counter))).actors.map(({ key }) => key)).toEqual(keys);
});

test('a body that a middleware has consumed is logged as a mistake of the server', async () => {
  const { handler, settle, logged } = await startGateway(counter);
  const headers = { 'content-type': 'application/json', 'content-length': '20' };
  expect((await settle(handler(new Request('http://app/counter/a', { method: 'POST', headers })))).status).toBe(500);
  expect(JSON.stringify(logged('http_request_failed'))).toContain('express.json()');
});

test('an event beyond the capacity gets a retryable status and no outcome', async () => {
  const { fetch, settle } = await startGateway(counter, {}, { capacity: 1 });
  const [first, shed] = await settle(Promise.all([fetch('counter/a', {}, add), fetch('counter/b', {}, add)]));
  expect([first.status, shed.status, shed.headers.get('retry-after')]).toEqual([200, 503, '1']);
  expect(await shed.json()).toEqual({ error: expect.objectContaining({ code: 'OVERLOADED' }) });
});
