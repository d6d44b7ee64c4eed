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
  const untilSettled = () => untilStatus(/^site {2}healthy/);

  for (const machine of [third, device]) await machine.halt();
  await sign({ gossipFanout: 2 });
  await untilStatus(/validator-1: .*older values of the parameters gossipFanout.* after validator-3/);
  expect(restartCounts()).toEqual([0, 0, 0, 0]);
  for (const machine of [third, device]) machine.boot();
  await untilRestarts(1, 1, 1, 1);
  await site.works();

  // No time request is answered this quickly. The outage gives the value to two validators at once.
  await third.halt();
  await sign({ gossipFanout: 2, answerTimeoutMs: 1 });
  await untilRestarts(1, 1, 1, 2);
  await untilStatus(/validator-2: .*older values of the parameters answerTimeoutMs/);
  for (const machine of site.validators) await machine.halt();
  for (const machine of site.validators) machine.boot();
  await untilStatus(/version .*validator-1, validator-2, validator-3, device-1/);
  await sign({ gossipFanout: 2 });
  await untilSettled();
  await site.works();

  const freeDisk = device.fillDisk();
  const counts = restartCounts();
  const afterNextRestart = counts.map((count) => count + 1);
  await sign({});
  await untilRestarts(...afterNextRestart.slice(0, -1), ...counts.slice(-1));
  await untilStatus(/device-1: the disk .* is full/);
  freeDisk();
  await untilRestarts(...afterNextRestart);
  await untilSettled();
  await site.works();
  expect(site.losses()).toEqual([]);
});
