/** When a nats-server is reloaded, in virtual time. */
import { expect, it } from 'vitest';
import { routeRecoveryMs, ServerReloader } from '../../../../cluster/host/servers/serverReloader.ts';
import { createVirtualClock } from '../../../../runtime/clock/virtualClock.ts';
import { clusterLogins } from '../../../support/servers/natsServer.ts';

it('after a user is removed, each server in turn drops its routes so that the others reconnect', async () => {
  const clock = createVirtualClock();
  const logins = clusterLogins();
  const seen: string[] = [];
  for (const server of ['validator-1', 'validator-2', 'validator-3']) {
    const routes = { server, port: 6222, secret: '0'.repeat(64), others: ['127.0.0.1:6223', '127.0.0.1:6224'] };
    const reloads = new ServerReloader(clock, { cluster: 'lab', users: logins, routes }, (text) => {
      seen.push(`${server} ${text.includes('6223') ? 'with' : 'without'} routes`);
      return true;
    });
    reloads.scheduleReload({ cluster: 'lab', users: logins.filter(({ name }) => name !== 'device-2'), routes });
  }
  await clock.advance(routeRecoveryMs(3));
  expect(seen.slice(3)).toEqual([
    'validator-1 without routes',
    'validator-1 with routes',
    'validator-2 without routes',
    'validator-2 with routes',
  ]);
});

it.each([
  ['a device', 'device-2', '0', [true]],
  ['a device together with the route secret', 'device-2', '1', [true, false, true]],
  ['a validator', 'validator-3', '0', [true, false, true]],
])('on current servers, removing %s drops the routes only if needed', async (_what, removed, digit, expected) => {
  const clock = createVirtualClock();
  const routes = { server: 'validator-1', port: 6222, secret: '0'.repeat(64), others: ['127.0.0.1:6223'] };
  const config = { cluster: 'lab', users: clusterLogins(), routes };
  const hasRoutes: boolean[] = [];
  const reloads = new ServerReloader(clock, config, (text) => hasRoutes.push(text.includes('6223')) > 0);
  const users = config.users.filter(({ name }) => name !== removed);
  reloads.scheduleReload({ ...config, users, routes: { ...routes, secret: digit.repeat(64) } }, true);
  await clock.advance(routeRecoveryMs(3));
  expect(hasRoutes).toEqual(expected);
});

it('after the route secret changes, the routes are renewed once the refused ones have been retried', async () => {
  const clock = createVirtualClock();
  const routes = { server: 'validator-1', port: 6222, secret: '0'.repeat(64), others: ['127.0.0.1:6223'] };
  const config = { cluster: 'lab', users: clusterLogins(), routes };
  const seen: { hasRoutes: boolean; atMs: number }[] = [];
  const reloads = new ServerReloader(clock, config, (text) => {
    seen.push({ hasRoutes: text.includes('6223'), atMs: clock.elapsed() });
    return true;
  });
  reloads.scheduleReload({ ...config, routes: { ...routes, secret: '1'.repeat(64) } });
  await clock.advance(routeRecoveryMs(2));
  expect(seen.map(({ hasRoutes }) => hasRoutes)).toEqual([true, false, true]);
  // nats-server retries a route after a second, plus up to 10 % jitter.
  expect(seen[1]!.atMs - seen[0]!.atMs).toBeGreaterThan(1_500);
});

it('a configuration that cannot be written to a full disk is written once there is space', async () => {
  const clock = createVirtualClock();
  const users = clusterLogins();
  const written: boolean[] = [];
  const reloads = new ServerReloader(clock, { cluster: 'lab', users }, () => {
    written.push(written.length > 1);
    return written.length > 2;
  });
  reloads.scheduleReload({ cluster: 'lab', users: users.slice(1) });
  await clock.advance(60_000);
  expect(written).toEqual([false, false, true]);
});

it('the routes are renewed even if the disk was full at first', async () => {
  const clock = createVirtualClock();
  const users = clusterLogins();
  const routes = { server: 'validator-1', port: 6222, secret: '0'.repeat(64), others: ['127.0.0.1:6223'] };
  const hasRoutes: boolean[] = [];
  const reloads = new ServerReloader(clock, { cluster: 'lab', users, routes }, (text) => {
    if (clock.elapsed() < 8_000) return false;
    hasRoutes.push(text.includes('6223'));
    return true;
  });
  reloads.scheduleReload({ cluster: 'lab', users: users.slice(0, -1), routes });
  await clock.advance(60_000);
  expect(hasRoutes).toEqual([true, false, true]);
});

it('a reload counts only once the server has confirmed it, and is repeated after a rejection', async () => {
  const clock = createVirtualClock();
  const users = clusterLogins();
  let reloadCount = 0;
  const reloads = new ServerReloader(clock, { cluster: 'lab', users }, () => ++reloadCount > 0);
  reloads.scheduleReload({ cluster: 'lab', users: users.slice(1) });
  expect(reloads.status.isPending).toBe(true);
  await clock.advance(1_000);
  expect(reloads.status.isPending).toBe(true);
  reloads.onLogLine('[7] 2026/01/01 12:00:00.000000 [ERR] Failed to reload server configuration: no key');
  await clock.advance(10_000);
  expect([reloadCount, reloads.status.failure]).toEqual([2, 'no key']);
  reloads.onLogLine('[7] 2026/01/01 12:00:06.000000 [INF] Reloaded server configuration');
  expect(reloads.status).toEqual({ isPending: false, failure: undefined });
});
