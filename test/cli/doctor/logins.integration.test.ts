/** Tests that every shape of generated configuration requires credentials, and that `doctor` finds a port that does not. */
import { randomBytes } from 'node:crypto';
import { expect, it, onTestFinished } from 'vitest';
import type { ServerConfig } from '../../../bus/nats/serverConfig.ts';
import { loginsCheck } from '../../../cli/doctor/logins.ts';
import { probeAnonymousLogin } from '../../../cluster/host/servers/loginProbe.ts';
import { startNatsServer } from '../../../cluster/host/servers/natsServer.ts';
import { createClock } from '../../../index.ts';
import { generateNkey } from '../../../protocol/identity/identity.ts';
import { clusterLogins, requireNatsServer } from '../../support/servers/natsServer.ts';
import { reservePorts } from '../../support/servers/ports.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const clock = createClock();
const systemKey = generateNkey(randomBytes).publicKey;

const start = async (config: ServerConfig | string) => {
  const server = await startNatsServer({ directory: temporaryDirectory(), clock, binary: requireNatsServer(), config });
  onTestFinished(() => server.stop());
  return server;
};

/** nats-server opens its route port only after it has logged that it is ready. */
const waitUntilRoutePortOpens = (port: number) =>
  expect
    .poll(() => probeAnonymousLogin({ kind: 'route', host: '127.0.0.1', port, hasTls: false }, clock))
    .toMatch(/admits|rejects/);

it.for([
  ['without JetStream', {}],
  ['with only a system account', { accounts: [{ name: '$SYS', users: [{ name: 'system', natsKey: systemKey }] }] }],
] as const)('a clustered server %s rejects strangers on every port', { tags: 'nats' }, async ([, shape]) => {
  const [port = 0] = await reservePorts(1);
  const routes = { server: 'validator-3', port, secret: 'a'.repeat(64), others: [] };
  const config = { cluster: 'test', users: clusterLogins(), systemKey, routes, port: -1, websocketPort: -1 };
  const server = await start({ ...config, ...shape });
  await waitUntilRoutePortOpens(port);
  expect(await loginsCheck([{ ...server, routes }], clock)).toMatchObject({
    status: 'ok',
    detail: expect.stringContaining('3 ports of 1 server'),
  });
});

it('names each open port, and does not pass a server that is down', { tags: 'nats' }, async () => {
  const [port = 0] = await reservePorts(1);
  const server = await start(
    `listen: "127.0.0.1:-1"\nwebsocket { listen: "127.0.0.1:-1", no_tls: true }\ncluster { name: c, listen: "127.0.0.1:${port}" }`,
  );
  await waitUntilRoutePortOpens(port);
  const { detail, status } = await loginsCheck([{ ...server, routes: { port } }], clock);
  expect([status, detail.match(/\(\w+\)/g)]).toEqual(['warn', ['(client)', '(websocket)', '(route)']]);
  await server.stop();
  expect(await loginsCheck([server], clock)).toMatchObject({
    status: 'warn',
    detail: expect.stringContaining('could not test'),
  });
});
