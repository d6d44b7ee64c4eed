/** Which new routes make a nats-server reload again. */
import { expect, it } from 'vitest';
import { RouteRepair } from '../../../../cluster/host/servers/routeRepair.ts';
import { createVirtualClock } from '../../../../runtime/clock/virtualClock.ts';

const reloaded = 'Reloaded server configuration';
const created = (id: number) => `127.0.0.1:6222 - rid:${id} - Route connection created`;
const closed = (id: number) => `127.0.0.1:6222 - rid:${id} - Router connection closed: Duplicate Route`;

it.each([
  ['routes after a reload', '2.9.10', 1, [reloaded, created(1), created(2), created(3), closed(3)]],
  ['a route before the first reload', '2.9.10', 0, [created(1), reloaded]],
  ['a route that closes at once', '2.9.10', 0, [reloaded, created(1), closed(1)]],
  ['a route after a reload', '2.10.27', 0, [reloaded, created(1)]],
])('for %s on %s, the number of reloads is %i', async (_, version, expectedCount, lines) => {
  const clock = createVirtualClock();
  let reloadCount = 0;
  const repair = new RouteRepair(clock, () => reloadCount++);
  for (const line of [`  Version:  ${version}`, ...lines]) repair.onLogLine(`[7] 2026/01/01 12:00:00.0 [INF] ${line}`);
  await clock.advance(60_000);
  expect(reloadCount).toBe(expectedCount);
});
