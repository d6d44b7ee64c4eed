import { expect, onTestFinished, test } from 'vitest';
import { watchService } from '../../cluster/serviceWatch.ts';
import { createVirtualClock } from '../../runtime/clock/virtualClock.ts';
import { silentLog } from '../../runtime/observability/log/log.ts';

const urls = ['tls://a:4222', 'tls://b:4222', 'tls://c:4222'];

/** Connects a node to server `a`, and returns the servers that it moves to. */
const watch = ({ serving = '', down = [] as string[], isCongested = false }) => {
  const clock = createVirtualClock();
  const abort = new AbortController();
  onTestFinished(() => abort.abort());
  const visited = ['a'];
  const context = {
    bus: { status: () => ({ type: 'connected', server: `${visited.at(-1)}:4222` }) as const },
    clock,
    log: silentLog,
    beaconTimeoutMs: 3_000,
    receivesBeacons: () => visited.at(-1) === serving,
    wasCongestedSince: () => isCongested,
    servers: () => urls,
    isServerUp: async (url: string) => !down.includes(new URL(url).hostname),
    reconnect: ([url = '']: readonly string[]) => void visited.push(new URL(url).hostname),
  };
  void watchService(context, abort.signal);
  return { clock, visited };
};

test.each([
  ['stays on a server that delivers beacons', { serving: 'a' }, ['a']],
  ['tries each server in turn until one delivers beacons', { serving: 'c' }, ['a', 'b', 'c']],
  ['skips a server that is down', { serving: 'c', down: ['b'] }, ['a', 'c']],
  ['stays while the beacons are queued behind other data', { isCongested: true }, ['a']],
  ['stays if no other server is running', { down: ['b', 'c'] }, ['a']],
])('a node %s', async (_name, site, expected) => {
  const { clock, visited } = watch(site);
  await clock.advance(60_000);
  expect(visited).toEqual(expected);
});

test('a node waits out a failover, and slows down without ever giving up if no server helps', async () => {
  const { clock, visited } = watch({});
  await clock.advance(2_900);
  expect(visited).toHaveLength(1);
  await clock.advance(120_000);
  const { length } = visited;
  await clock.advance(240_000);
  expect(visited.length - length).toBe(10);
});
