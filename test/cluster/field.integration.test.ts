// @module-tag slow
/** A real cluster with an application lives through the faults of a field site, without an operator. */
import { expect, test } from 'vitest';
import { type FieldMachine, FieldSite } from '../support/cluster/fieldSite.ts';
import { until } from '../support/until.ts';

test('a site survives a power cut with cold clocks, a full disk, a broken link and a lost disk', {
  tags: ['network-namespaces', 'loop-devices', 'nats-2-10'],
  timeout: 600_000,
}, async () => {
  const site = await FieldSite.start(3);
  const { device, machines } = site;
  const [first, second, leader] = site.validators as [FieldMachine, FieldMachine, FieldMachine];
  const isLedByLeader = ({ term }: Record<string, unknown>) => Number(term) % 256 === Number(leader.name.at(-1));
  /** Keys stay valid for one more epoch, so only a later epoch proves that the device is still served. */
  const isStillServed = () => site.isServed(Number(second.logged('epoch_began').at(-1)?.epoch) + 2);

  await site.cutPower(machines);
  const env = { EARLIER_BADGE: String(device.logged('badge_renewed').at(-1)?.badge) };
  const renewalCount = device.logged('badge_renewed').length;
  for (const machine of machines) machine.boot({ hasClock: false, env });
  await site.works();
  expect(site.losses()).toEqual([]);
  const earlierVerdicts = device
    .logged('badge_renewed')
    .slice(renewalCount)
    .map(({ earlierVerdict }) => earlierVerdict);
  expect(earlierVerdicts).toContain('expired');
  expect(earlierVerdicts).not.toContain('ok');
  expect(await site.admin('membership', 'renew', '--dir', 'site', '--yes')).toMatchObject({ code: 0 });

  await second.next('epoch_began', isLedByLeader);
  const repairLink = site.breakLink(first, leader);
  // Beacons can now pass only through the second server. After a slow boot, a node may already have moved there.
  const usesSecondServer = (machine: FieldMachine) =>
    String(machine.logged('bus_connected').at(-1)?.server).startsWith(`${second.address}:`);
  await until('a move to the second server', () => [first, leader].find(usesSecondServer));
  await Promise.all([isStillServed(), site.works()]);
  repairLink();

  // On a busy machine, the leader may lose an election before it can step down.
  const unfit = leader.next('unfit_to_lead');
  const freeDisk = leader.fillDisk();
  await unfit;
  await second.next('epoch_began', (line) => !isLedByLeader(line));
  await isStillServed();
  freeDisk();
  await site.works();

  await site.cutPower([leader]);
  leader.install();
  leader.boot({ hasClock: false });
  await site.works();
  expect(site.losses()).toEqual([]);

  const backup = await site.admin('backup', 'meters.backup', '--from', 'site', '--json');
  expect(backup).toMatchObject({ code: 0, text: expect.stringContaining('"actors":3') });
});
