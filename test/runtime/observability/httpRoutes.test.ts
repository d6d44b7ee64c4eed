/** The router that all built-in HTTP servers share. */
import { createServer } from 'node:http';
import { expect, test } from 'vitest';
import { toHttpErrorResponse } from '../../../cluster/service/requests.ts';
import { IsochronError } from '../../../index.ts';
import { jsonResponse } from '../../../runtime/observability/http.ts';
import { type Route, serveRoutes } from '../../../runtime/observability/httpRoutes.ts';
import { httpVerdict, listenDuringTest } from '../../support/web/requests.ts';

const routes: readonly Route[] = [
  { path: '/size', methods: ['POST'], handle: async ({ body }) => jsonResponse(200, { size: (await body()).length }) },
  { matches: ({ path }) => path.startsWith('/raw/'), handle: ({ response }) => void response.writeHead(204).end() },
];

const serve = (options: Partial<Parameters<typeof serveRoutes>[0]> = {}): Promise<string> =>
  listenDuringTest(
    createServer(serveRoutes({ routes, bodyBytesMax: 3, formatError: toHttpErrorResponse, ...options })),
  );

test.each([
  { path: '/size?query', body: [1], verdict: 200 },
  { path: '/size', body: [10], verdict: 'BODY_TOO_LARGE' },
  { path: '/size', body: undefined, verdict: 'METHOD_NOT_ALLOWED' },
  { path: '/size/', body: [1], verdict: 'NOT_FOUND' },
  { path: '/raw/file', body: undefined, verdict: 204 },
])('$path with the body $body gets $verdict', async ({ path, body, verdict }) => {
  expect(await httpVerdict(await serve(), path, {}, body)).toBe(verdict);
});

test.each(['/size', '/missing', '/raw/file'])(
  'a rejected request for %s reveals nothing about the routes',
  async (path) => {
    const url = await serve({ checkRequest: () => Promise.reject(new IsochronError('DENIED', 403, 'denied')) });
    expect(await httpVerdict(url, path)).toBe('DENIED');
  },
);

test('a handler gets a body that the request check has already read', async () => {
  const url = await serve({ checkRequest: async ({ body }) => void (await body()) });
  const response = await fetch(`${url}/size`, { method: 'POST', body: 'abc' });
  expect(await response.json()).toEqual({ size: 3 });
});

test('a response closes the connection, unless the server replaces the default headers', async () => {
  const defaultResponse = await fetch(await serve());
  const keepAliveResponse = await fetch(await serve({ serverHeaders: {} }));
  expect(defaultResponse.headers.get('connection')).toBe('close');
  expect(keepAliveResponse.headers.get('connection')).toBe('keep-alive');
});
