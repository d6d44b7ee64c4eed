/** Real power cuts never change a device key that was handed out. `ISOCHRON_SEED` selects other moments. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { createSeededRandom } from '../../runtime/world/random.ts';
import { FieldSite } from '../support/cluster/fieldSite.ts';
import { scaled } from './scale.ts';

const seed = Number(process.env.ISOCHRON_SEED ?? 1);
const cutCount = Number(process.env.ISOCHRON_RUNS ?? scaled(6));

test(`${cutCount} power cuts change no key that was handed out (seed ${seed})`, {
  tags: ['network-namespaces', 'loop-devices', 'nats-2-10'],
}, async () => {
  const random = createSeededRandom(seed);
  // A sole validator has no nats-server of its own, so the site has a second one that stays off during the cuts.
  // With this tolerance, keys stay valid across several cuts, and each epoch still brings a new secret.
  const site = await FieldSite.start(2, '--set', 'epochTolerance=10');
  const validator = site.validators[0]!;
  writeFileSync(join(site.root, 'fleet.txt'), `060000000001 ${'09'.padEnd(64, '0')}\n`);
  expect(await site.admin('enrol', 'fleet.txt', '--dir', 'site')).toMatchObject({ code: 0 });
  await site.cutPower(site.validators.slice(1));
  const lastEpoch = (): number => Math.max(0, ...validator.logged('keys_read').map(({ epoch }) => Number(epoch)));
  for (let cut = 0; cut <= cutCount; cut++) {
    const handedOutEpoch = lastEpoch();
    await site.cutPower([validator]);
    validator.boot({ env: { KEY_DEVICES: '020100000001,060000000001' } });
    if (cut > 0) await validator.next('keys_read', ({ epoch }) => epoch === handedOutEpoch - 1);
    // Half of the cuts follow the first keys of an epoch, whose secret has only just been written.
    const knownEpoch = lastEpoch();
    await validator.next('keys_read', ({ epoch }) => Number(epoch) > knownEpoch);
    if (cut % 2 === 1) await setTimeout(random.fraction() * 3_000);
  }
  const lines = validator.logged('keys_read');
  const requests = new Set(lines.map(({ deviceMac, epoch }) => `${deviceMac} ${epoch}`));
  expect(new Set(lines.map(({ digest }) => digest)).size).toBe(requests.size);
  expect(validator.logged('keys_damaged')).toEqual([]);
});
