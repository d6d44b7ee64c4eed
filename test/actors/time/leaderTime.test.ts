/** Cluster time after power cuts, and with system clocks that are wrong. */
// @module-tag slow
import { describe, expect, test } from 'vitest';
import { dayMs, hourMs, Site } from '../../support/cluster/site.ts';

const yearMs = 365 * dayMs;

describe('after a power cut', () => {
  test.each([1, 2])(
    'with %i validators in 1970, an old token stays invalid and a new one is valid',
    async (validators) => {
      const site = await Site.start({ validators });
      // The token is from the end of an epoch, so it would outlive a step to the next one.
      await site.advance(3_800);
      const token = await site.token();
      site.cutPower(...site.cluster.nodes);
      await site.advance(hourMs);
      site.boot(...site.cluster.nodes);
      expect(await site.verdicts(token, 4_000)).not.toContain('ok');
      expect(await site.newTokenVerdict()).toBe('ok');
    },
  );

  test('a second boot in 1970 does not pass for a quick restart', async () => {
    const site = await Site.start({ validators: 1 });
    site.cutPower('validator-1', 'device-1');
    site.boot('validator-1', 'device-1');
    await site.advance(2_000);
    const token = await site.token();
    site.cutPower('validator-1', 'device-1');
    await site.advance(hourMs);
    site.boot('validator-1');
    expect(await site.verdicts(token, 3_000)).not.toContain('ok');
  });

  test('a clock that was restored from an earlier time counts as an unknown outage', async () => {
    const site = await Site.start({ validators: 1 });
    const token = await site.token();
    site.cluster.crash('validator-1');
    site.cluster.crash('device-1');
    await site.advance(hourMs);
    site.cluster.setClock('validator-1', -hourMs - 3_000);
    site.boot('validator-1');
    expect(await site.verdicts(token, 3_000)).not.toContain('ok');
  });

  test('a quick restart with a correct clock keeps the time and its tokens', async () => {
    const site = await Site.start({ validators: 1 });
    const token = await site.token();
    site.cluster.crash('validator-1');
    await site.advance(1_000);
    site.boot('validator-1');
    expect(await site.verdicts(token, 1_000)).toContain('ok');
    expect(Math.abs(site.aheadMs('validator-1'))).toBeLessThan(10);
  });

  test('a validator resumes after the epoch in a record of release 0.6', async () => {
    const site = await Site.start({ validators: 1 });
    const token = await site.token();
    const { epoch, term, seq } = site.cluster.store('validator-1').get('epoch.record') as Record<string, never>;
    site.cluster.store('validator-1').put('epoch.record', { epoch, term, seq } as never);
    site.cutPower('validator-1', 'device-1');
    site.boot('validator-1', 'device-1');
    expect(await site.verdicts(token, 4_000)).not.toContain('ok');
    expect(await site.newTokenVerdict()).toBe('ok');
  });

  /** The validator with the highest priority fails first, so the other one has used a later time. */
  const siteWithStaleLeader = async () => {
    const site = await Site.start();
    site.cutPower('validator-2');
    await site.advance(14_000);
    const token = await site.token();
    site.cutPower('validator-1', 'device-1');
    await site.advance(hourMs);
    return { site, token };
  };

  test('the leader resumes after the latest time of any validator', async () => {
    const { site, token } = await siteWithStaleLeader();
    site.boot(...site.cluster.nodes);
    expect(await site.verdicts(token, 12_000)).not.toContain('ok');
    expect(site.leaders()).toEqual(['validator-2']);
    expect(await site.newTokenVerdict()).toBe('ok');
  });

  test('a validator never adopts a time that it has used, and moves the cluster forward', async () => {
    const site = await Site.start();
    site.cutPower('validator-2');
    await site.advance(30_000);
    const token = await site.token();
    site.cutPower('validator-1', 'device-1');
    site.boot('validator-2');
    await site.advance(3_000);
    site.boot('validator-1', 'device-1');
    const verdicts = new Set<string>();
    for (let step = 0; step < 60; step++) {
      await site.advance(100);
      verdicts.add(site.cluster.judge('validator-1', token));
    }
    expect([...verdicts]).not.toContain('ok');
    expect(site.aheadMs('validator-2')).toBeGreaterThan(0);
    expect(await site.newTokenVerdict('validator-2')).toBe('ok');
  });

  test('a device that kept its power is served, because the cluster follows its epoch', async () => {
    const site = await Site.start();
    site.cutPower(...site.validators);
    await site.advance(120_000);
    site.boot(...site.validators);
    await site.advance(6_000);
    expect(Math.abs(site.aheadMs('validator-1'))).toBeLessThan(5_000);
    expect(await site.newTokenVerdict()).toBe('ok');
  });
});

describe('a device that is ahead', () => {
  const rebootAhead = async (site: Site, epoch: number) => {
    site.cluster.store('device-1').put('epoch.record', { epoch, term: 0, seq: 0 });
    site.cluster.crash('device-1');
    site.boot('device-1');
    await site.advance(4_000);
  };

  test("cannot move a cluster whose time a validator's clock confirms", async () => {
    const site = await Site.start();
    await rebootAhead(site, 1_000);
    expect(Math.abs(site.aheadMs('validator-2'))).toBeLessThan(10);
  });

  test('moves any other cluster only once, and not close to the expiry of its membership', async () => {
    const site = await Site.start({ validators: 1 });
    site.cluster.stepClock('validator-1', -hourMs);
    await rebootAhead(site, (0.9 * yearMs) / 5_000);
    expect(site.cluster.epochNow('validator-1')).toBeLessThan(10);
    await rebootAhead(site, 1_000);
    await rebootAhead(site, 2_000);
    expect(site.cluster.epochNow('validator-1')).toBeGreaterThanOrEqual(1_000);
    expect(site.cluster.epochNow('validator-1')).toBeLessThan(1_010);
  });
});

describe('one validator whose clock is far ahead', () => {
  const expectRealTime = async (site: Site) => {
    for (const node of site.cluster.nodes) expect(Math.abs(site.aheadMs(node)), node).toBeLessThan(20_000);
    expect(await site.newTokenVerdict('validator-2')).toBe('ok');
  };

  test.each([2 * dayMs, 20 * yearMs])('does not move the cluster after leading alone (%i ms)', async (aheadMs) => {
    const site = await Site.start();
    site.cluster.crash('validator-2');
    site.cluster.setClock('validator-2', aheadMs);
    const heal = site.cluster.network.partition(['validator-2'], ['validator-1', 'device-1']);
    site.boot('validator-2');
    await site.advance(6_000);
    expect(site.leaders()).toHaveLength(2);
    heal();
    await site.advance(8_000);
    await expectRealTime(site);
  });

  test('does not set the time at a cold start', async () => {
    const site = await Site.start();
    for (const node of site.cluster.nodes) site.cluster.crash(node);
    await site.advance(hourMs);
    site.cluster.setClock('validator-2', yearMs);
    site.boot(...site.cluster.nodes);
    await site.advance(4_000);
    await expectRealTime(site);
  });

  test('continues the running time if it wins an election before it is synchronised', async () => {
    const site = await Site.start();
    site.cluster.crash('validator-2');
    site.cluster.setClock('validator-2', 12 * hourMs);
    site.cluster.system('validator-1').supervisor('validator-1/time').command('command.stop', 'election');
    site.boot('validator-2');
    await site.advance(8_000);
    expect(site.leaders()).toEqual(['validator-2']);
    await expectRealTime(site);
  });

  test('does not move the cluster when its clock is set while it leads', async () => {
    const site = await Site.start();
    site.cluster.stepClock('validator-2', yearMs);
    await site.advance(4_000);
    await expectRealTime(site);
  });

  test('never leads with an epoch that release 0.6 took from that clock', async () => {
    const site = await Site.start();
    site.cluster.store('validator-2').put('epoch.record', { epoch: yearMs / 5_000, term: 0, seq: 0 });
    site.cluster.crash('validator-2');
    await site.advance(3_000);
    site.boot('validator-2');
    await site.advance(8_000);
    expect(site.leaders()).toEqual(['validator-1']);
    expect(Math.abs(site.aheadMs('validator-1'))).toBeLessThan(10);
  });
});

test('after an outage of a week, the cluster catches up as soon as two clocks agree', async () => {
  const site = await Site.start();
  for (const node of site.cluster.nodes) site.cluster.crash(node);
  await site.advance(7 * dayMs);
  site.boot('validator-2');
  await site.advance(5_000);
  expect(site.aheadMs('validator-2')).toBeLessThan(-6 * dayMs);
  site.boot('validator-1', 'device-1');
  await site.advance(6_000);
  for (const node of site.cluster.nodes) expect(Math.abs(site.aheadMs(node)), node).toBeLessThan(10);
  expect(await site.newTokenVerdict()).toBe('ok');
});

test('two clocks that are far ahead do not outvote two that are correct', async () => {
  const site = await Site.start({ validators: 3 });
  for (const node of ['validator-3', 'device-1']) site.cluster.stepClock(node, 30 * dayMs);
  await site.advance(4_000);
  expect(Math.abs(site.aheadMs('validator-3'))).toBeLessThan(10);
});

test('a device that boots in 1970 accepts the term of a cluster that has held many elections', async () => {
  const site = await Site.start({ validators: 1 });
  site.cutPower('device-1');
  site.cluster.store('validator-1').put('election.term', { term: 5_000 * 256 + 1, atMs: 0, credit: 8 });
  site.cluster.crash('validator-1');
  site.boot('validator-1', 'device-1');
  await site.advance(4_000);
  expect(await site.newTokenVerdict()).toBe('ok');
});
