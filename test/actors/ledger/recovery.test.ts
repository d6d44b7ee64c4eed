/** Ledger recovery and resumption in simulated clusters. */
import { describe, expect, test } from 'vitest';
import { nextRecoveryStep } from '../../../actors/ledger/recoveryStep.ts';
import { ValidatorSet } from '../../../protocol/ledger/certificate.ts';
import { ledgerParametersSchema, syncRetryMsMax } from '../../../protocol/ledger/config.ts';
import { ledgerValidatorsOf, type RecoveryFields, signRecovery } from '../../../protocol/ledger/recovery.ts';
import { issueAdminProof } from '../../../protocol/material.ts';
import { signSnapshot } from '../../../protocol/membership/sign.ts';
import { nextSnapshot } from '../../../protocol/membership/successor.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import { parseScenario, runScenario } from '../../../simulation/index.ts';
import { roundSteps } from '../../../simulation/steps.ts';
import { lost, start, survivor } from '../../support/cluster/ledgerRecovery.ts';
import { ask, settled } from '../../support/cluster/tokens.ts';

test('a validator accepts only a necessary authorisation of its validators by its current administrator', async () => {
  const { cluster, operator, membership } = await start({}, 100);
  const { admin, adminProof, system } = cluster.material;
  const signer = nkeySigner(admin.seed);
  const set = new ValidatorSet(0, ledgerValidatorsOf(membership()));
  const send = (changes: Partial<RecoveryFields> = {}) => {
    const fields = { chain: 'sim', set, afterHeight: 0, adminProof, issuedAtMs: cluster.clock.now() };
    const envelope = signRecovery({ ...fields, voters: ledgerValidatorsOf(membership()), ...changes }, [signer]);
    return ask(cluster, survivor, 'ledger.recover', { envelope });
  };
  await expect(send()).rejects.toThrow('still have a quorum');
  operator.removeMember(lost);
  await cluster.clock.advance(10);
  await expect(send({ voters: set.validators })).rejects.toThrow('does not list the current validators');
  const appointment = { cluster: 'sim', admin: admin.publicKey, fromNs: 10n ** 18n };
  await expect(send({ adminProof: issueAdminProof(appointment, system), issuedAtMs: 1e12 })).rejects.toThrow('expired');
  const newProof = issueAdminProof({ ...appointment, fromNs: membership().issuedAtNs, generation: 1 }, system);
  await ask(cluster, survivor, 'membership.push', {
    envelope: signSnapshot(nextSnapshot(membership(), 0, {}), newProof, signer),
  });
  await expect(send()).rejects.toThrow('former administrator');
  await expect(send({ adminProof: newProof })).resolves.toEqual({});
});

describe('recovery', { tags: 'slow' }, () => {
  test.each([2, 3])(
    '%i validators continue once it is authorised, and an empty node verifies it',
    async (validators) => {
      const { cluster, status, replace, recover, restart, expectGrowth, hashAt } = await start({ validators });
      const { height, hash } = await status();
      await replace(lost);
      expect(await status()).toMatchObject({ height, nextSet: { needsRecovery: true } });
      await recover();
      await restart(lost);
      await expectGrowth();
      await restart(survivor, () => cluster.replaceDisk(survivor));
      await expectGrowth();
      expect(await hashAt(survivor, height)).toBe(hash);
    },
  );

  test('a block that only the lost validator knew to be committed is preserved', async () => {
    const { cluster, status, replace, recover, expectGrowth, hashAt } = await start();
    const { height } = await status();
    const lift = cluster.onStep(({ name }) => name === 'ledger.round:decided' || name === 'ledger.fetch');
    await ask(cluster, lost, 'mat.revoke', { matId: 'ab'.repeat(16) });
    await cluster.clock.advance(4_000);
    const committed = await hashAt(lost, height + 1);
    expect(await status()).toMatchObject({ height });
    lift();
    await replace(lost);
    await recover();
    await expectGrowth();
    expect(await hashAt(lost, height + 1)).toBe(committed);
  });

  test('a survivor that saw the proof of a block, but could not download it, votes again', async () => {
    const { cluster, status, replace, recover, expectGrowth, hashAt } = await start();
    const { height } = await status();
    let allowedFetches = 0;
    const lift = cluster.onStep(
      ({ name, from }) =>
        name === 'ledger.round:decided' || (name === 'ledger.fetch' && from === survivor && allowedFetches-- <= 0),
    );
    await ask(cluster, lost, 'mat.revoke', { matId: 'ab'.repeat(16) });
    await cluster.clock.advance(4_000);
    const committed = await hashAt(lost, height + 1);
    // The first request of a sync asks for the chain tip.
    allowedFetches = 1;
    await ask(cluster, survivor, 'ledger.start', {});
    await cluster.clock.advance(15_000);
    expect(await status()).toMatchObject({ height, targetHeight: height + 1, votes: false });
    cluster.crash(lost);
    lift();
    await replace(lost);
    await cluster.clock.advance(syncRetryMsMax);
    await recover();
    await expectGrowth();
    expect(await hashAt(lost, height + 1)).toBe(committed);
  });

  test('the last validator continues alone, and the removed one commits nothing in a partition or after it', async () => {
    const { cluster, operator, status, recover, restart, expectGrowth } = await start();
    const { hash } = await status();
    cluster.crash(lost);
    operator.removeMember(lost);
    await cluster.clock.advance(100);
    const heal = cluster.network.partition([survivor], [lost]);
    cluster.start(lost);
    await restart(survivor);
    await recover();
    await expectGrowth([survivor]);
    expect(await status(lost)).toMatchObject({ hash });
    heal();
    await cluster.clock.advance(35_000);
    await expectGrowth([survivor]);
    const tip = await status(lost);
    expect(await ask(cluster, survivor, 'ledger.show', { height: tip.height })).toMatchObject({ hash: tip.hash });
  });

  test('the chain continues after every validator was replaced in turn', async () => {
    const { status, replace, recover, expectGrowth, hashAt } = await start();
    const { height, hash } = await status();
    await replace(lost);
    await replace(survivor);
    await recover();
    await expectGrowth();
    expect(await hashAt(survivor, height)).toBe(hash);
  });

  test('the administrator waits for a validator that is stopped or down', async () => {
    const { cluster, replace, membership } = await start();
    await replace(lost);
    const nextStep = () => settled(cluster, nextRecoveryStep(cluster.connect('operator', 'operator'), membership()));
    await ask(cluster, lost, 'ledger.stop', {});
    expect(await nextStep()).toEqual({ type: 'wait', reason: `${lost} is not voting (stopped)` });
    cluster.crash(lost);
    expect(await nextStep()).toEqual({ type: 'wait', reason: expect.stringContaining('not responding') });
  });

  test('a replacement does not inherit the ban of the stolen validator', async () => {
    const { cluster, restart, replace, recover, expectGrowth } = await start();
    const banned = [[lost, cluster.clock.now() + 86_400_000, 12, 'bad_proof']];
    cluster.store(survivor).put('ledger.peers', { banned, removed: [] });
    await restart(survivor);
    await replace(lost);
    await recover();
    await expectGrowth();
  });

  test('a survivor that missed the last block does not wait for its next poll', async () => {
    const { cluster, operator, status, recover } = await start({ validators: 3, preset: 'field' }, 35_000);
    const lift = cluster.onStep(({ name }) => name === 'ledger.round:decided');
    await ask(cluster, lost, 'mat.revoke', { matId: 'ab'.repeat(16) });
    await cluster.clock.advance(30_000);
    lift();
    cluster.crash(lost);
    operator.removeMember(lost);
    await cluster.clock.advance(100);
    expect((await status()).height).toBe((await status('validator-3')).height - 1);
    await recover();
    await recover();
    expect(await status()).toMatchObject({ nextSet: { needsRecovery: false } });
  });

  test('an outdated membership does not make a stalled ledger look recovered', async () => {
    const { cluster, replace, membership } = await start();
    const outdated = membership();
    await replace(lost);
    const step = nextRecoveryStep(cluster.connect('operator', 'operator'), outdated);
    expect(await settled(cluster, step)).toMatchObject({ type: 'wait' });
  });

  test('a block that is locked under one authorisation is committed under the next', async () => {
    const { cluster, operator, status, replace, recover, expectGrowth, hashAt } = await start();
    await replace(lost);
    const { height } = await status();
    const lift = cluster.onStep(({ name }) => name === 'ledger.round:decided' || name === 'ledger.fetch');
    await recover();
    const committed = await hashAt(lost, height + 1);
    expect(await status()).toMatchObject({ height });
    cluster.crash(lost);
    lift();
    operator.removeMember(lost);
    await cluster.clock.advance(15_000);
    // The interrupted block introduces a set that includes the second lost key.
    await recover();
    await recover();
    await expectGrowth([survivor]);
    expect(await hashAt(survivor, height + 1)).toBe(committed);
  });

  test('fast sync installs a snapshot from after two recoveries', async () => {
    const ledger = ledgerParametersSchema.parse({
      defaultStrategy: 'fast',
      snapshotInterval: 1,
      strategySwitchThreshold: 1,
    });
    const { cluster, replace, recover, restart, expectGrowth, hashAt } = await start({ parameters: { ledger } });
    for (const node of [survivor, lost]) {
      await replace(node);
      await recover();
    }
    await restart(survivor, () => cluster.replaceDisk(survivor));
    await expectGrowth();
    await expect(hashAt(survivor, 1)).rejects.toMatchObject({ code: 'BLOCK_NOT_FOUND' });
  });

  test.each(roundSteps)('it survives a power cut at %s', async (step) => {
    const faults = [
      { type: 'keyLoss', node: lost, atMs: 6_000, forMs: 500 },
      { type: 'interrupt', step, effect: 'powerCut', atMs: 10_500, forMs: 8_000, outageMs: 500 },
    ];
    const scenario = parseScenario({ preset: 'lab', devices: 0, liveness: true, durationMs: 1, faults });
    let hasStruck = false;
    const { violations } = await runScenario(scenario, {
      onEntry: (entry) => {
        hasStruck ||= entry.type === 'fault' && entry.value.type === 'crash';
      },
    });
    expect({ hasStruck, violations }).toEqual({ hasStruck: true, violations: [] });
  });
});

describe('resumption', { tags: 'slow' }, () => {
  test.each([
    ['validator-1', 'crash'],
    ['validator-2', 'crash'],
    ['validator-1', 'partition'],
  ])('a block is committed within seconds when %s returns from a long %s', async (absent, fault) => {
    const { cluster, status } = await start({ preset: 'field' }, 35_000);
    const other = absent === survivor ? lost : survivor;
    const heal = cluster.network.partition([absent], [other]);
    if (fault === 'crash') cluster.crash(absent);
    await cluster.clock.advance(207_000);
    await ask(cluster, other, 'mat.revoke', { matId: 'ab'.repeat(16) });
    const { height } = await status(other);
    heal();
    if (fault === 'crash') cluster.start(absent);
    await cluster.clock.advance(8_000);
    expect((await status(absent)).height).toBeGreaterThan(height);
  });

  test('after its actors have crashed, a validator still fetches a missed block before its next poll', async () => {
    const { cluster, status } = await start();
    await settled(cluster, cluster.killActor(survivor, 'sync'));
    await cluster.clock.advance(1_000);
    const { height } = await status();
    cluster.onStep(({ name }) => name === 'ledger.round:decided');
    for (const id of ['ab', 'cd']) {
      await ask(cluster, lost, 'mat.revoke', { matId: id.repeat(16) });
      await cluster.clock.advance(6_000);
    }
    expect((await status()).height).toBeGreaterThan(height);
  });

  test('a stop and a start both survive a restart of the node', async () => {
    const { cluster, status, restart } = await start({ validators: 1 });
    await ask(cluster, survivor, 'ledger.stop', {});
    await restart(survivor);
    expect(await status()).toMatchObject({ state: 'stopped', votes: false });
    await ask(cluster, survivor, 'ledger.start', {});
    await restart(survivor);
    expect(await status()).toMatchObject({ state: 'inStep', votes: true });
  });

  test('a stop takes effect on a full disk, and the operator is told that it was not stored', async () => {
    const { cluster, status } = await start({ validators: 1 });
    cluster.fillDisk(survivor);
    await expect(ask(cluster, survivor, 'ledger.stop', {})).rejects.toMatchObject({ code: 'STORE_FULL' });
    expect(await status()).toMatchObject({ state: 'stopped', votes: false });
  });
});
