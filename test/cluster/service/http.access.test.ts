/** Every method of a node's local API that is not about time needs the exact token. */
import { expect, test } from 'vitest';
import type { ServedNode } from '../../../actors/service/methods.ts';
import { createServiceServer } from '../../../cluster/service/http.ts';
import { httpMethodOf, serviceMethods, servicePath } from '../../../protocol/service/methods.ts';
import { testWorld } from '../../support/runtime/runtime.ts';
import { httpVerdict, listenDuringTest } from '../../support/web/requests.ts';

// Each of these requests is rejected before it reaches the node.
const serve = () =>
  listenDuringTest(
    createServiceServer({ ...testWorld().world, node: {} as ServedNode, token: { file: 'token', text: 'secret' } }),
  );
const openMethods = ['get_current_epoch', 'is_epoch_valid', 'get_feature_config'];

test.each(Object.entries(serviceMethods).filter(([name]) => !openMethods.includes(name)))(
  '%s needs the token',
  async (name, method) => {
    const body = httpMethodOf(method) === 'POST' ? {} : undefined;
    expect(await httpVerdict(await serve(), servicePath(name), {}, body)).toBe('TOKEN_REQUIRED');
  },
);

test.each([
  [{ authorization: 'Bearer secret' }, 'BAD_REQUEST'],
  [{ authorization: 'Bearer secre' }, 'TOKEN_REQUIRED'],
  [{ authorization: 'Bearer secrets' }, 'TOKEN_REQUIRED'],
  [{ authorization: 'Bearer SECRET' }, 'TOKEN_REQUIRED'],
  [{ authorization: 'Bearer secret', host: 'page.test' }, 'ORIGIN_DENIED'],
  [{ authorization: 'Bearer secret', origin: 'http://localhost:1' }, 'ORIGIN_DENIED'],
])('a request without arguments and with %j: %s', async (headers, verdict) => {
  expect(await httpVerdict(await serve(), servicePath('get_key_material'), headers, {})).toBe(verdict);
});
