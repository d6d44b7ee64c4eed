/** Runs `isochron mat` against three validator processes. */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { createSharedCli } from '../../support/cli.ts';
import { until } from '../../support/until.ts';

const cli = createSharedCli();
const pseudonym = '9f3c51d07a2be84466d1c0aa';

/** Long `field` epochs give a busy machine enough time, while `lab` election timeouts elect a leader quickly. */
const parameters = {
  electionTimeoutMs: 1_200,
  answerTimeoutMs: 300,
  coordinatorTimeoutMs: 450,
  heartbeatIntervalMs: 400,
  beaconIntervalMs: 1_000,
  gossipIntervalMs: 200,
};

beforeAll(async () => {
  const settings = Object.entries(parameters).flatMap(([name, value]) => ['--set', `${name}=${value}ms`]);
  const made = await cli.call('init', 'lab', '--preset', 'field', '--validators', '3', '--devices', '1', ...settings);
  expect(made.code).toBe(0);
  await cli.start(['up', 'lab', '--json']).line('ready');
});

/** Retries the grant, because a busy machine may exceed the time that validators wait for each other. */
const granted = (
  device = pseudonym,
): Promise<{ readonly mat: { readonly issuers: string[]; matId: string }; token: string }> =>
  until('a token', async () => {
    const { code, stdout, stderr } = await cli.call('mat', 'grant', device, '--json');
    if (code !== 0) throw new Error(`${stdout}${stderr}${(await cli.call('status')).stdout}`);
    return JSON.parse(stdout);
  });

describe('isochron mat', () => {
  it('grants a token signed by two of three validators, verifies it, and revokes it everywhere', async () => {
    const { mat, token } = await granted();
    expect(mat.issuers).toHaveLength(2);
    expect(await cli.call('mat', 'verify', token)).toMatchObject({ code: 0, stdout: 'ok\n' });
    const listed = JSON.parse((await cli.call('mat', 'list', '--json')).stdout);
    expect(listed.tokens).toMatchObject([{ ...mat, revoked: false }]);
    const copied = `${token.slice(0, 60)}\n${token.slice(60)} `;
    expect(await cli.call('mat', 'verify', copied)).toMatchObject({ code: 0, stdout: 'ok\n' });
    expect(await cli.call('mat', 'revoke', token)).toMatchObject({ code: 0, stdout: `${mat.matId} is revoked\n` });
    expect(await cli.call('mat', 'verify', token)).toMatchObject({ code: 1, stdout: 'revoked\n' });
    expect((await cli.call('mat', 'revoke', mat.matId)).stdout).toBe(`${mat.matId} was already revoked\n`);
  });

  it('grants a token to a device by name, and explains when a device has no keys', async () => {
    const { mat } = await granted('device-1');
    const { tokens } = JSON.parse((await cli.call('mat', 'list', '--json')).stdout);
    expect(tokens).toContainEqual(expect.objectContaining({ matId: mat.matId, device: 'device-1' }));
    expect(await cli.call('mat', 'grant', '06:00:00:00:77:01')).toMatchObject({
      code: 4,
      stderr: expect.stringContaining('has no keys for epoch'),
    });
  });

  it('reports a revocation even if no validator can list a token', async () => {
    const { stdout } = await cli.call('mat', 'revoke', 'ab'.repeat(12));
    expect(stdout).toContain(`all tokens issued to ${'ab'.repeat(12)} so far are revoked`);
  });

  it('explains invalid arguments', async () => {
    expect(await cli.call('mat', 'verify', 'AAAA')).toMatchObject({ code: 1, stdout: 'malformed\n' });
    expect((await cli.call('mat', 'grant', 'nobody')).code).toBe(2);
    expect((await cli.call('mat', 'revoke', 'nothing')).code).toBe(2);
    expect((await cli.call('mat', 'grant')).stderr).toContain('missing required argument <device>');
    expect((await cli.call('mat', 'grant', pseudonym, '--epoch', '999999')).code).toBe(1);
  });

  it('enrols a fleet with all validators', async () => {
    const key = 'de9edb7d7b7dc1b4d35b61c2ece435373f8343c85b78674dadfc7e146f882b4f';
    const lines = Array.from({ length: 300 }, (_, i) => `06000000${(i + 256).toString(16).padStart(4, '0')},${key}`);
    writeFileSync(join(cli.root, 'fleet.txt'), `# MAC, key\n${lines.join('\n')}\n`);
    expect(await cli.call('enrol', 'fleet.txt')).toMatchObject({
      code: 0,
      stdout: '300 devices enrolled with validator-1, validator-2, validator-3\n',
    });
    const useless = `06:00:00:00:09:00,${'00'.repeat(32)}`;
    writeFileSync(join(cli.root, 'fleet.txt'), [...lines.slice(0, 9), useless, ...lines.slice(9)].join('\n'));
    expect(await cli.call('enrol', 'fleet.txt')).toMatchObject({
      code: 1,
      stdout: '300 devices enrolled with validator-1, validator-2, validator-3\n',
      stderr: expect.stringContaining('device 060000000900: '),
    });
    writeFileSync(join(cli.root, 'fleet.txt'), `${lines[0]}\n06:00,${key}\n`);
    expect(await cli.call('enrol', 'fleet.txt')).toMatchObject({ code: 2, stderr: expect.stringContaining('line 2') });
    expect((await cli.call('enrol', 'nothing.txt')).code).toBe(2);
  });

  it('rotates the key shares and signs tokens with them without a restart', async () => {
    const redealt = JSON.parse((await cli.call('mat', 'redeal', '--json')).stdout);
    expect(redealt).toMatchObject({ threshold: 2, validators: 3, seq: 2 });
    expect(redealt.running).toBe(true);
    expect(redealt.nodes).toContainEqual(expect.objectContaining({ node: 'validator-1', error: null }));
    const { token } = await granted();
    expect((await cli.call('mat', 'verify', token)).stdout).toMatch(/ok|stale_view/);
  });
});
