// @module-tag slow
/** Real nodes without a service manager apply signed parameters, and nobody visits them. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { updateNodeConfig } from '../chaos/runner/machine.ts';
import { FieldSite } from '../support/cluster/fieldSite.ts';
import { until } from '../support/until.ts';

test('a site applies parameters despite an outage and a full disk, and a harmful value is undone remotely', {
  tags: ['network-namespaces', 'loop-devices', 'nats-2-10'],
  timeout: 600_000,
}, async () => {
  const site = await FieldSite.start(3);
  const { device, machines } = site;
  const third = site.machine('validator-3');
  const sign = async (parameters: object): Promise<void> => {
    updateNodeConfig(join(site.root, 'site'), { parameters });
    expect(await site.admin('membership', 'renew', '--dir', 'site', '--yes')).toMatchObject({ code: 0 });
  };
  const restartCounts = () => machines.map((machine) => machine.logged('parameters_changed').length);
  const untilRestarts = (...counts: number[]) => expect.poll(restartCounts, { timeout: 120_000 }).toEqual(counts);
  const untilStatus = (pattern: RegExp) =>
    until(`status to say ${pattern}`, async () => {
      const { text } = await site.admin('status', '--dir', 'site');
      if (!pattern.test(text)) throw new Error(text);
      return true;
    });

  await site.cutPower([third, device]);
  await sign({ gossipFanout: 2 });
  await untilStatus(/validator-1: .*older values of the parameters gossipFanout.* after validator-3/);
  expect(restartCounts()).toEqual([0, 0, 0, 0]);
  for (const machine of [third, device]) machine.boot();
  await untilRestarts(1, 1, 1, 1);
  await site.works();

  // No node can synchronise with this value, so it gets no further than the first validator.
  await sign({ beaconFreshnessMs: 1, beaconIntervalMs: 1_000, beaconTimeoutMs: 1_001, maxLocalEpochs: 0 });
  await untilRestarts(2, 1, 1, 2);
  await untilStatus(/validator-2: .*older values.* after validator-1/);
  await sign({ gossipFanout: 2 });
  await untilRestarts(3, 1, 1, 3);
  await site.works();

  const freeDisk = device.fillDisk();
  await sign({});
  await untilRestarts(4, 2, 2, 3);
  await untilStatus(/device-1: the disk .* is full/);
  freeDisk();
  await untilRestarts(4, 2, 2, 4);
  await site.works();
  expect(site.losses()).toEqual([]);
});
