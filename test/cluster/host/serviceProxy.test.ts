/** While a node's process is restarting, its HTTP addresses stay open and tell clients to retry. */
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openServiceProxy } from '../../../cluster/host/serviceProxy.ts';
import { createClock } from '../../../index.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { deferred } from '../../../timing/promises.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { until } from '../../support/until.ts';

const get = (socketPath: string) =>
  new Promise((resolve, reject) => {
    request({ socketPath, path: '/v1/get_current_epoch' }, (response) => {
      response.resume().on('end', () => resolve([response.statusCode, response.headers['retry-after']]));
    })
      .on('error', reject)
      .end();
  });

test('a request gets 503 with Retry-After while the node is down, and is forwarded once it is up', async () => {
  const dir = temporaryDirectory();
  const served = deferred();
  const writeEntry = (_level: string, action: string) => served.resolve(action);
  const proxy = openServiceProxy({ dir, config: {} } as never, { writeEntry } as never, createClock());
  onTestFinished(() => proxy.close());
  expect(await served.promise).toBe('service_served');
  expect(await get(join(dir, 'service.sock'))).toEqual([503, '2']);
  const node = createServer((_, response) => response.end('{}'));
  onTestFinished(() => void node.close());
  await new Promise<void>((resolve) => node.listen(join(dir, 'node.sock'), resolve));
  expect(await get(join(dir, 'service.sock'))).toEqual([200, undefined]);
});

test('a port that is in use is opened once it is free', async () => {
  const dir = temporaryDirectory();
  const other = createServer().listen(0, '127.0.0.1');
  await once(other, 'listening');
  const { port } = other.address() as { port: number };
  const actions: string[] = [];
  const writeEntry = (_level: string, action: string, { url }: { url: string }) => {
    if (url.startsWith('http')) actions.push(action);
  };
  const clock = createVirtualClock();
  const proxy = openServiceProxy({ dir, config: { service: { port } } } as never, { writeEntry } as never, clock);
  onTestFinished(() => proxy.close());
  await until('a log entry about the port', () => actions[0]);
  await clock.advance(10_000);
  await new Promise((resolve) => other.close(resolve));
  await until('an open port', async () => {
    await clock.advance(10_000);
    return actions[1];
  });
  expect(actions).toEqual(['service_unavailable', 'service_served']);
});

test('the proxy closes a connection that the client keeps half open after the response', async () => {
  const dir = temporaryDirectory();
  const served = deferred();
  const proxy = openServiceProxy(
    { dir, config: {} } as never,
    { writeEntry: () => served.resolve(undefined) } as never,
    createClock(),
  );
  const node = createServer((_, response) => response.setHeader('Connection', 'close').end('{}'));
  onTestFinished(() => {
    proxy.close();
    node.close();
  });
  await new Promise<void>((resolve) => node.listen(join(dir, 'node.sock'), resolve));
  await served.promise;
  const client = connect({ path: join(dir, 'service.sock'), allowHalfOpen: true });
  client.write('GET / HTTP/1.1\r\nHost: node\r\n\r\n');
  await once(client.resume(), 'end');
  let error: Error | undefined;
  client.on('error', (cause) => {
    error = cause;
  });
  const refused = await until('the connection to be closed', () => {
    if (error === undefined) client.write('more');
    return error;
  });
  expect(refused).toMatchObject({ code: 'EPIPE' });
});
