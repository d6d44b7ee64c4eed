/** What a caller with only some permissions can do and see. */
import { expect, test } from 'vitest';
import { type HttpHandlerOptions, httpHandler, keyed } from '../../../index.ts';
import { counter } from '../../support/durable/counter.ts';
import { createDeployment } from '../../support/durable/deployment.ts';

const add = { type: 'add', by: 1 };

const serve = async (options: HttpHandlerOptions) => {
  const { start, settle } = createDeployment('a local store');
  const { system } = await start([keyed(counter, { project: (view) => view })]);
  await settle(system.actor(counter, 'a').send({ type: 'note', note: 'confidential' }));
  const handler = httpHandler(system, { counter }, options);
  const call = (init: RequestInit = {}, key = 'a') => settle(handler(new Request(`http://app/counter/${key}`, init)));
  const post = (event: object, headers = {}) =>
    call({ method: 'POST', body: JSON.stringify(event), headers: { 'content-type': 'application/json', ...headers } });
  return { call, post };
};

test.each([
  ['handled', 200, add],
  ['refused', 422, { type: 'add', by: 0 }],
  ['failed', 500, { type: 'crash' }],
])('a send-only caller sees no state with the outcome %s, even on a retry', async (outcome, status, event) => {
  const { post } = await serve({ authorize: async ({ action }) => action === 'send' });
  for (const attempt of ['first attempt', 'retry']) {
    const response = await post(event, { 'idempotency-key': 'x' });
    const body = await response.json();
    expect([response.status, body], attempt).toMatchObject([status, { outcome }]);
    expect(body).not.toHaveProperty('view');
    expect(JSON.stringify(body)).not.toContain('confidential');
  }
});

test.each(['application/json', 'text/event-stream'])('a send-only caller cannot read %s', async (accept) => {
  const { call } = await serve({ authorize: ({ action }) => action === 'send' });
  expect((await call({ headers: { accept } })).status).toBe(403);
});

test('a caller that may read one key can neither send to it nor learn whether another key exists', async () => {
  const { call, post } = await serve({ authorize: ({ action, key }) => action === 'read' && key === 'a' });
  expect((await post(add)).status).toBe(403);
  expect((await call({}, 'b')).status).toBe(403);
  expect(await (await call()).json()).toMatchObject({ context: { count: 0 } });
});

test.each([
  ['application/json; charset=utf-8', 200],
  ['text/plain; application/json', 415],
  ['application/jsonp', 415],
])('the content type %s gets the status %i', async (type, status) => {
  const { post } = await serve({ authorize: () => true });
  expect((await post(add, { 'content-type': type })).status).toBe(status);
});

test('a body may be exactly as large as the limit', async () => {
  const bodyBytesMax = JSON.stringify(add).length;
  const { post } = await serve({ authorize: () => true, bodyBytesMax });
  expect((await post(add, { 'content-length': String(bodyBytesMax) })).status).toBe(200);
  expect((await post({ ...add, by: 10 })).status).toBe(413);
});
