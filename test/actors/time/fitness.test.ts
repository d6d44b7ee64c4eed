/** A device is served despite a faulty leader, a broken link or a crashed actor. */
// @module-tag slow

import { describe, expect, test } from 'vitest';
import { currentKeysFact } from '../../../actors/facts.ts';
import { replyKey } from '../../support/cluster/replyKey.ts';
import { Site } from '../../support/cluster/site.ts';

/** The time that the manual states for the `lab` preset. */
const serviceDeadlineMs = 13_000;

const command = (site: Site, verb: 'supervisor.stop' | 'supervisor.start', id: string) =>
  site.settle(site.cluster.ask(id.split('/')[0] ?? '', verb, { id, by: 'test' }));

describe('a leader that cannot do its job', () => {
  const faults = {
    'a full disk': async (site: Site) => site.cluster.fillDisk('validator-2'),
    ...Object.fromEntries(
      ['beacon', 'keyRotation'].map((actor) => [
        `a stopped ${actor} actor`,
        async (site: Site) => {
          await command(site, 'supervisor.stop', `validator-2/${actor}`);
          return () => command(site, 'supervisor.start', `validator-2/${actor}`);
        },
      ]),
    ),
  };

  test.each(Object.entries(faults))('steps down with %s, and returns after the repair', async (_name, inject) => {
    const site = await Site.start();
    const repair = await inject(site);
    await site.advance(serviceDeadlineMs);
    expect(site.leaders()).toEqual(['validator-1']);
    expect(await site.newTokenVerdict()).toBe('ok');
    const term = site.term('device-1');
    await site.advance(10_000);
    expect(site.term('device-1')).toBe(term);
    await repair();
    await site.advance(serviceDeadlineMs);
    expect(site.leaders()).toEqual(['validator-2']);
  });

  test('keeps leading if no other validator is fitter', async () => {
    const site = await Site.start();
    const term = site.term('device-1');
    for (const node of ['validator-1', 'validator-2']) site.cluster.fillDisk(node);
    await site.advance(serviceDeadlineMs);
    expect([site.term('device-1'), site.cluster.isSynchronized('device-1')]).toEqual([term, true]);
  });

  test('a validator with a full disk keeps the time if the other one cannot send beacons', async () => {
    const site = await Site.start();
    site.cluster.fillDisk('validator-1');
    await command(site, 'supervisor.stop', 'validator-2/beacon');
    await site.advance(serviceDeadlineMs + 5_000);
    expect(site.leaders()).toEqual(['validator-1']);
    expect(site.cluster.isSynchronized('device-1')).toBe(true);
  });

  test('a leader that repeats an unstored term after a restart moves on to the next', async () => {
    const site = await Site.start({ validators: 1 });
    const restartWithFullDisk = () => {
      site.cluster.crash('validator-1');
      site.boot('validator-1');
      site.cluster.fillDisk('validator-1');
    };
    restartWithFullDisk();
    await site.advance(60_000);
    expect(site.cluster.isSynchronized('device-1')).toBe(true);
    const term = site.term('device-1');
    const reconnect = site.cluster.disconnect('device-1');
    restartWithFullDisk();
    await site.advance(10_000);
    expect(site.term('validator-1')).toBe(term);
    reconnect();
    await site.advance(8_000);
    expect(site.cluster.isSynchronized('device-1')).toBe(true);
  });
});

describe('with one broken link', () => {
  test.each([
    ['between the device and the leader', ['device-1'], ['validator-2']],
    ['from the leader to the device', ['validator-2'], ['device-1'], 'one way'],
    ['from the device to the leader', ['device-1'], ['validator-2'], 'one way'],
  ])('%s, another validator serves the device', async (_name, from, to, oneWay = undefined) => {
    const site = await Site.start();
    const { network } = site.cluster;
    const repair = oneWay === undefined ? network.partition(from, to) : network.cut(from, to);
    await site.advance(serviceDeadlineMs);
    expect(site.cluster.isSynchronized('device-1')).toBe(true);
    expect(site.cluster.facts('device-1').get(currentKeysFact)?.home).toBe('validator-1');
    repair();
    await site.advance(6_000);
    expect(site.cluster.facts('device-1').get(currentKeysFact)?.home).toBe('validator-2');
  });

  test('a validator and a device that boot behind it get the time and tokens', async () => {
    const site = await Site.start({ validators: 3 });
    site.cutPower('validator-1', 'device-1');
    site.cluster.network.partition(['validator-1', 'device-1'], ['validator-3']);
    site.cluster.network.partition(['device-1'], ['validator-2']);
    site.boot('validator-1', 'device-1');
    await site.advance(serviceDeadlineMs);
    for (let epoch = 0; epoch < 8; epoch++) {
      await site.advance(5_000);
      expect(site.cluster.isSynchronized('device-1')).toBe(true);
      expect(site.cluster.facts('device-1').get(currentKeysFact)?.epoch).toBeGreaterThanOrEqual(
        site.cluster.epochNow('validator-3') - 1,
      );
    }
    expect(site.leaders()).toEqual(['validator-3']);
  });
});

describe('during holdover', () => {
  const actors = ['membership', 'presence', 'time', 'epoch', 'resync', 'identity', 'keyRotation'];

  test.each(actors)("a crash of a device's %s leaves its keys published", async (actor) => {
    const site = await Site.start();
    for (const node of site.validators) site.cluster.crash(node);
    await site.advance(4_000);
    const keys = site.cluster.facts('device-1').get(currentKeysFact);
    expect(await site.settle(site.cluster.killActor('device-1', actor))).toBe(true);
    await site.advance(1_000);
    expect(keys).toBeTruthy();
    expect(site.cluster.facts('device-1').get(currentKeysFact)).toEqual(keys);
    await site.advance(35_000);
    expect(site.cluster.facts('device-1').get(currentKeysFact)).toBeNull();
  });

  test.each([...actors, 'mat', 'gossip'])("a crash of a validator's %s leaves it serving keys", async (actor) => {
    const site = await Site.start({ validators: 1 });
    await command(site, 'supervisor.stop', 'validator-1/beacon');
    await site.advance(4_000);
    expect(await site.settle(site.cluster.killActor('validator-1', actor))).toBe(true);
    if (actor !== 'time') await site.advance(6_000);
    else await site.advance(1_000);
    const request = { deviceMac: '020100000001', epoch: site.cluster.epochNow('validator-1') };
    expect(
      await site.settle(site.cluster.ask('validator-1', 'keys.get', { ...request, replyKey }, 'device-1')),
    ).toMatchObject(request);
  });
});

test('a leader sends no time requests to itself', async () => {
  const site = await Site.start({ validators: 1, devices: 0 });
  const events: string[] = [];
  site.cluster.observe('validator-1', ({ actor, event }) => actor === 'epoch' && events.push(event.type));
  await site.advance(10_000);
  expect(new Set(events)).toEqual(new Set(['beacon.sent', 'epoch.began']));
});
