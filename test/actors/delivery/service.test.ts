/** End-to-end scenarios in which five holders, each with only a key file and a server address, recover a secret. */
// @module-tag slow
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { handlers, runMaintenance } from '../../../actors/delivery/service.ts';
import { publicKeyFromLine } from '../../../client/delivery/key.ts';
import { utf8 } from '../../../protocol/bytes.ts';
import { deliveryMethods } from '../../../protocol/delivery/verbs.ts';
import { createCli } from '../../support/cli.ts';
import { createDiskValidator } from '../../support/delivery/deliveryDisk.ts';
import { serve } from '../../support/delivery/deliveryPorts.ts';
import { serveMaliciously } from '../../support/delivery/maliciousServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const dayMs = 86_400_000;
const people = ['alice', 'bob', 'carol', 'dave', 'erin'] as const;
type Person = (typeof people)[number];

/** A server with its own disk and port, and a CLI for each holder that runs in the holder's own folder. */
const start = async () => {
  const validator = createDiskValidator(temporaryDirectory());
  const desk = await validator.desk();
  const { rest } = await serve(async (verb, message) => {
    const name = verb as keyof typeof handlers;
    return handlers[name](desk, deliveryMethods[name].request.parse(message) as never);
  });
  const cli = createCli();
  const fileOf = (person: Person, name: string): string => join(cli.root, person, name);
  const type = async (person: Person, line: string): Promise<string> => {
    const env = person === 'alice' ? { ISOCHRON_PASSPHRASE: 'the passphrase of alice' } : {};
    const at = cli.with({ cwd: join(cli.root, person), env });
    const { code, stderr, stdout } = await at.call('delivery', ...line.split(' '));
    if (code !== 0) throw new Error(stderr);
    return stdout.trim();
  };
  const administrator = validator.dealer(async (verb, message) => handlers[verb](desk, message as never) as never);
  const share = async (secret: string, to: readonly Person[], threshold: number): Promise<string> =>
    (await administrator.share(utf8(secret), threshold, to)).backupId;
  const register = async (person: Person, key: string): Promise<void> => {
    await validator.approve(person, publicKeyFromLine(await type(person, `key -o ${key}`)));
  };
  for (const person of people) {
    mkdirSync(join(cli.root, person));
    await register(person, 'my.key');
  }
  const request = (person: Person, backup: string, key = 'my.key') =>
    type(person, `request ${backup} --as ${key} --server ${rest} -o my.share`);
  const advanceDays = async (days: number): Promise<void> => {
    validator.clock.aheadMs += days * dayMs;
    await runMaintenance(desk);
  };
  return { administrator, desk, fileOf, pass: advanceDays, register, request, rest, share, type, validator };
};

test('five holders recover a secret despite a lost key, a damaged share and a late holder', async () => {
  const { fileOf, pass: advanceDays, register, request, rest, share, type } = await start();
  const backup = await share('the secret', [...people], 3);
  for (const person of ['alice', 'bob', 'erin'] as const) await request(person, backup);

  // Carol's laptop is off for a week, and Dave has lost his key.
  await advanceDays(8);
  await request('carol', backup);
  await register('dave', 'new.key');
  await expect(request('dave', backup)).rejects.toThrow('this key is not registered');
  await expect(request('dave', backup, 'new.key')).rejects.toThrow('the other holders must reshare the secret');

  // Carol repeats the request, as she would after a lost reply or to check that her share is still readable.
  expect(await request('carol', backup)).toContain(`share 3 of 5 for backup ${backup}`);
  await type('carol', `confirm my.share --as my.key --server ${rest}`);

  const text = readFileSync(fileOf('erin', 'my.share'), 'utf8');
  writeFileSync(
    fileOf('erin', 'my.share'),
    text.replace(/.(?=.{50}\n)/, (letter) => (letter === 'A' ? 'B' : 'A')),
  );
  await expect(type('erin', 'check my.share')).rejects.toThrow('my.share: the share was changed');

  // Bob has only his printed copy.
  await type('bob', 'print my.share -o my.html');
  const words = readFileSync(fileOf('bob', 'my.html'), 'utf8').match(/(?<=<li>)\w+/g) ?? [];
  writeFileSync(fileOf('bob', 'typed'), words.join(' '));
  const shares = [fileOf('carol', 'my.share'), fileOf('bob', 'typed'), fileOf('alice', 'my.share')];
  await type('alice', `combine -o secret ${shares.join(' ')}`);
  expect(readFileSync(fileOf('alice', 'secret'), 'utf8')).toBe('the secret');
});

test('resharing after a holder leaves succeeds even if the server is restored from a backup', async () => {
  const { administrator, desk, fileOf, register, request, rest, share, type, validator } = await start();
  for (const person of people) await register(person, 'new.key');
  const backup = await share('the secret', ['alice', 'bob', 'carol'], 2);
  for (const person of ['alice', 'bob', 'carol'] as const) await request(person, backup, 'new.key');
  const contribute = (person: Person) => type(person, `contribute my.share --as new.key --server ${rest} --yes`);
  const reshare = (more = {}) => handlers['delivery.reshare'](desk, { backup_id: backup, ...more });
  // A fake server has a copy of the real one's data, and uses its own administrator key.
  const fakeServer = await serveMaliciously(desk, backup);
  await expect(type('bob', `contribute my.share --as new.key --server ${fakeServer} --yes`)).rejects.toThrow(
    'not signed by the system key',
  );
  await administrator.reshare(backup, 2, ['carol', 'dave', 'erin']);
  await expect(type('bob', `contribute my.share --as new.key --server ${rest}`)).rejects.toThrow(
    'lets any 2 of carol, dave, erin recover the secret; without a terminal it needs --yes',
  );
  await contribute('alice');
  const lastNight = await validator.daily();
  await contribute('carol');
  await handlers['delivery.restore'](desk, { backup: lastNight });
  expect(await reshare()).toMatchObject({ state: 'splitting', taken: ['alice'] });
  await contribute('carol');
  const { next_backup_id: next } = await reshare();
  for (const person of ['carol', 'dave', 'erin'] as const)
    await type(person, `request ${next} --as new.key --server ${rest} -o new.share`);
  expect(await reshare()).toMatchObject({ state: 'replaced' });
  await expect(type('bob', `confirm my.share --as new.key --server ${rest}`)).rejects.toThrow('delete this share');
  await type('dave', `combine -o secret new.share ${fileOf('erin', 'new.share')}`);
  expect(readFileSync(fileOf('dave', 'secret'), 'utf8')).toBe('the secret');
});
