/** The recipes for Hono, Express and Fastify. Those for Next.js and nginx run in test/long. */
// @module-tag slow
import { expect, test } from 'vitest';
import { findFreeServerPort } from '../../cluster/host/servers/ports.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { checkRecipe, createApplication, startServer } from '../support/web/recipes.ts';

const origin = 'https://app.example.com';

test.each([
  ['hono.mjs', origin],
  ['express.mjs', null],
  ['fastify.mjs', origin],
])('%s serves requests and streams with its CORS headers, and fires timers after a restart', async (file, allowed) => {
  const folder = createApplication(file);
  const port = await findFreeServerPort(createRandom());
  await checkRecipe(port, () => startServer(folder, file, port));
  for (const [method, path, body] of [
    ['OPTIONS', '-/subscriptions', null],
    ['POST', '-/subscriptions', '{"subscriptions":[{"actor":"counter","key":"a"}]}'],
    ['POST', 'counter/a', '{"type":"add","by":1}'],
    ['GET', 'counter/private', null],
  ] as const) {
    const headers = { origin, 'content-type': 'application/json', 'access-control-request-method': 'POST' };
    const response = await fetch(`http://127.0.0.1:${port}/actors/${path}`, { method, headers, body });
    await response.body?.cancel();
    expect(response.headers.get('access-control-allow-origin'), `${method} ${path}`).toBe(allowed);
  }
});
