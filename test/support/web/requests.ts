/** HTTP requests to a test's own server, with headers that `fetch` does not let callers set. */

import { request, type Server } from 'node:http';
import { text } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';
import { listenOnPort } from '../../../runtime/observability/http.ts';

/** Listens on a free loopback port until the test ends, and returns the URL. */
export const listenDuringTest = (server: Server): Promise<string> => {
  onTestFinished(() => new Promise<void>((resolve) => server.close(() => resolve()).closeAllConnections()));
  return listenOnPort(server, '127.0.0.1', 0);
};

/** Sends a GET request, or a POST request if there is a body. Returns the error code, or else the status. */
export const httpVerdict = (
  url: string,
  path: string,
  headers: Record<string, string> = {},
  body?: object,
): Promise<string | number | undefined> =>
  new Promise((resolve, reject) => {
    const options = { path, headers, method: body === undefined ? 'GET' : 'POST', agent: false };
    const sent = request(url, options, (response) => {
      text(response).then(
        (reply) => resolve(/^\{"error":\{"code":"(\w+)"/.exec(reply)?.[1] ?? response.statusCode),
        reject,
      );
    });
    sent.on('error', reject).end(JSON.stringify(body));
  });
