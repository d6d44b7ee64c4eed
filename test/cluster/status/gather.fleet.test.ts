// @module-tag slow
/** Watching a simulated fleet costs its healthy devices nothing, and tells slow nodes from dead ones. */
import { expect, test } from 'vitest';
import { conditionReporter, healthSource } from '../../../actors/membership/deviceCondition.ts';
import { runNodeChecks } from '../../../cluster/host/nodeHealth.ts';
import { watchingDevices } from '../../../cluster/status/deviceViews.ts';
import { Gatherer, type GatherSelection } from '../../../cluster/status/gather.ts';
import { healthReportOf } from '../../../cluster/status/health.ts';
import { SimulatedOperator } from '../../../simulation/operator.ts';
import { delay } from '../../../timing/waiting.ts';
import { startSimulatedCluster } from '../../support/cluster/tokens.ts';

const startFleet = async () => {
  const cluster = await startSimulatedCluster({ preset: 'field', devices: 3 }, 30_000);
  const { clock } = cluster;
  const gatherer = new Gatherer({ bus: cluster.connect('desk', 'operator'), clock });
  const look = async (selection: GatherSelection = { summarizesDevices: true }) => {
    const addressees = new Set<string>();
    let downloads = 0;
    const stopListening = cluster.listen(({ from, subject, to }) => {
      if (from === 'desk' && to.startsWith('device')) addressees.add(to);
      if (subject.endsWith('membership.get')) downloads++;
    });
    let isDone = false;
    const view = gatherer.gather({ trees: true, ...selection }).finally(() => {
      isDone = true;
    });
    await clock.runUntil(() => isDone, 60_000, 'a view');
    stopListening();
    return { ...healthReportOf(await view), view: await view, queried: [...addressees], downloads };
  };
  return { cluster, look };
};

test('healthy devices are counted without a query unless named, and an unchanged membership is fetched once', async () => {
  const { look } = await startFleet();
  expect(await look()).toMatchObject({ health: 'healthy', answering: 5, synchronized: 5, queried: [] });
  for (let round = 0; round < 25; round++) expect(await look()).toMatchObject({ downloads: 0, queried: [] });
  expect((await look({ summarizesDevices: true, focus: 'device-2' })).queried).toEqual(['device-2']);
});

test('devices are listed by version without a query, and an absent one as unknown', async () => {
  const { cluster, look } = await startFleet();
  const checks = () => [{ name: 'member', ready: true, version: '1.2.3' }];
  const world = cluster.world('device-2');
  healthSource.set(world, { ...healthSource.of(world)!, checks });
  // A device does this whenever it starts.
  conditionReporter.of(world).requestPings();
  await cluster.clock.advance(7_000);
  expect(await look()).toMatchObject({
    queried: [],
    versions: { '0.11 or earlier': expect.arrayContaining(['device-1', 'device-3']), '1.2.3': ['device-2'] },
  });
  cluster.crash('device-1');
  expect((await look({ summarizesDevices: true, focus: 'device-1' })).versions?.unknown).toContain('device-1');
});

test('a device with a problem is queried, but not at every poll', async () => {
  const { cluster, look } = await startFleet();
  await Promise.all([cluster.killActor('device-2', 'resync'), cluster.clock.advance(7_000)]);
  expect((await look(watchingDevices)).queried).toEqual(['device-2']);
  expect((await look(watchingDevices)).queried).toEqual([]);
});

test('a device is queried after each command, and not while a large reply occupies its link', async () => {
  const { cluster, look } = await startFleet();
  cluster.network.throttle('device-1', 32);
  const link = { commandedAtMs: Number.NEGATIVE_INFINITY, pendingReads: 0 };
  const queriedAfter = async (ms: number) => {
    await cluster.clock.advance(ms);
    return (await look({ reusesReplies: true, linkOf: (name) => (name === 'device-1' ? link : undefined) })).queried;
  };
  await queriedAfter(0);
  expect(await queriedAfter(40_000)).toEqual([]);
  for (let command = 0; command < 2; command++) {
    link.commandedAtMs = cluster.clock.now();
    expect([await queriedAfter(1), await queriedAfter(1)]).toEqual([['device-1'], []]);
    await cluster.clock.advance(100_000);
  }
  link.commandedAtMs = cluster.clock.now();
  await queriedAfter(1);
  link.pendingReads = 1;
  expect(await queriedAfter(28_000)).toEqual([]);
  link.pendingReads = 0;
  expect(await queriedAfter(1)).toEqual(['device-1']);
});

test('a wrong clock is reported without a query', async () => {
  const { cluster, look } = await startFleet();
  cluster.stepClock('device-1', 600_000);
  await cluster.clock.advance(7_000);
  expect(await look()).toMatchObject({ queried: [], problems: ["device-1's clock is 10 minutes ahead of the others"] });
});

test('a device that shuts down is reported at once, and one that loses power after its next heartbeat is due', async () => {
  const { cluster, look } = await startFleet();
  cluster.system('device-1').stop();
  await cluster.clock.advance(100);
  cluster.crash('device-1');
  expect((await look()).problems).toEqual(['device-1 is not connected']);
  cluster.crash('device-2');
  await cluster.clock.advance(35_000);
  expect((await look()).problems).toEqual(['device-1 is not connected', 'device-2 is not connected']);
});

test('a slow device is named as slow, and replies to a query in time', async () => {
  const { cluster, look } = await startFleet();
  cluster.network.throttle('device-1', 9.6);
  await cluster.clock.advance(100_000);
  const { components, health } = await look({});
  expect(health).toBe('healthy');
  expect(components[0]?.warnings).toEqual([expect.stringContaining('slow link to device-1 (round trip')]);
});

test.each<GatherSelection>([{ pacesDevices: true }, { ...watchingDevices, focus: 'device-1' }])(
  'polling every second with %j takes under a tenth of a slow link, and reports the age of the figures',
  async (selection) => {
    const { cluster, look } = await startFleet();
    cluster.network.throttle('device-1', 9.6);
    await cluster.clock.advance(20_000);
    let bytes = 0;
    cluster.listen(({ data, from, to }) => {
      if (from === 'device-1' && to === 'desk') bytes += data.length;
    });
    const agesMs: number[] = [];
    for (let round = 0; round < 90; round++) {
      const { health, view } = await look(selection);
      expect(health).toBe('healthy');
      agesMs.push(view.nodes.find(({ name }) => name === 'device-1')!.ageMs!);
      await cluster.clock.advance(1_000);
    }
    expect(bytes).toBeLessThan(0.1 * 1_200 * 90);
    expect(agesMs.filter((ageMs) => ageMs === 0).length).toBeGreaterThan(1);
    expect(Math.max(...agesMs)).toBeGreaterThan(20_000);
  },
);

test('the figures of a device that has stopped responding grow older with every failed query', async () => {
  const { cluster, look } = await startFleet();
  const selection = { ...watchingDevices, focus: 'device-1' };
  await look(selection);
  const silentFromMs = cluster.clock.now();
  cluster.clockOf('device-1')!.stall(60_000);
  for (let query = 0; query < 2; query++) {
    const { ageMs, trouble } = (await look(selection)).view.nodes.find(({ name }) => name === 'device-1')!;
    expect(trouble?.code).toBe('ASK_TIMEOUT');
    expect(ageMs).toBeGreaterThan(cluster.clock.now() - silentFromMs - 1_000);
    expect(ageMs).toBeGreaterThan(1_000);
  }
});

test('a device that restarts with a wrong clock and cannot get the membership is named with the reason', async () => {
  const { cluster, look } = await startFleet();
  cluster.crash('device-1');
  const operator = new SimulatedOperator(cluster);
  for (const name of operator.validators) {
    cluster.crash(name);
    operator.replaceKeys(name);
    cluster.start(name);
  }
  await cluster.clock.advance(60_000);
  cluster.removeClockBattery('device-1');
  for (const name of operator.validators) cluster.network.cut(['device-1'], [name]);
  cluster.start('device-1');
  await cluster.clock.advance(5_000);
  const { problems, synchronized } = await look();
  expect(synchronized).toBe(4);
  expect(problems[0]).toMatch(/^device-1 .* stranded .* it has version 1, and its clock is \d+ days behind/);
});

test("the observer's own slow link is named, and is not blamed on the nodes", async () => {
  const cluster = await startSimulatedCluster({}, 10_000);
  const { clock } = cluster;
  const bus = cluster.connect('desk', 'operator');
  for (const node of cluster.nodes) cluster.network.slow(node, 'desk', 1_500);
  // The simulated server's own replies bypass the network, so they are delayed here.
  const ask: typeof bus.ask = (...request) =>
    bus.ask(...request).catch((error: unknown) => delay(clock, 1_500).then(() => Promise.reject(error)));
  const gatherer = new Gatherer({ bus: { ask, cluster: 'sim' }, clock });
  const [view] = await Promise.all([gatherer.gather({ summarizesDevices: true }), clock.advance(30_000)]);
  const { components, problems } = healthReportOf(view);
  expect(problems).toEqual([]);
  expect(components[0]?.warnings).toEqual(['slow link from this machine to the cluster (round trip 1.5 s)']);
});

test('a validator warns while its link to another validator is too slow for stored data', async () => {
  const cluster = await startSimulatedCluster({ preset: 'field' }, 10_000);
  const warningAfter = async (ms: number) => {
    await cluster.clock.advance(ms);
    const checks = runNodeChecks(cluster.world('validator-1'), cluster.system('validator-1'), {});
    return checks.find(({ name }) => name === 'links')?.warning;
  };
  const repair = cluster.network.slow('validator-1', 'validator-2', 600);
  expect(await warningAfter(15_000)).toContain('the link to validator-2 is too slow for stored data');
  repair();
  expect(await warningAfter(5_000)).toBeUndefined();
});
