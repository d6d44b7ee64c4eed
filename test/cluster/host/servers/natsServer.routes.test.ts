/** The configuration of a server while it renews its routes. */
import { expect, it } from 'vitest';
import { ServerReloader } from '../../../../cluster/host/servers/serverReloader.ts';
import { createVirtualClock } from '../../../../runtime/clock/virtualClock.ts';
import { clusterLogins } from '../../../support/servers/natsServer.ts';

it("a removed validator's server keeps a route to itself, because JetStream cannot restart without any", async () => {
  const clock = createVirtualClock();
  const users = clusterLogins();
  const routes = { server: 'validator-1', port: 6222, secret: '0'.repeat(64), others: ['127.0.0.1:6223'] };
  const addresses: unknown[] = [];
  const reloads = new ServerReloader(clock, { cluster: 'lab', users, routes }, (text) => {
    addresses.push(text.match(/@[\d.:]+/g));
    return true;
  });
  reloads.scheduleReload({ cluster: 'lab', users: users.filter(({ name }) => name !== 'validator-1'), routes });
  await clock.advance(60_000);
  expect(addresses).toEqual([['@127.0.0.1:6223'], ['@127.0.0.1:6222'], ['@127.0.0.1:6223']]);
});
