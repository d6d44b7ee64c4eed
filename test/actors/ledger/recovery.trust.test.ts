/** The cases in which a ledger recovery must not be trusted, and revocations that wait for the ledger. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { nextRecoveryStep, type RecoveryStep } from '../../../actors/ledger/recoveryStep.ts';
import { decodeCertificate, Voter } from '../../../actors/ledger/voter.ts';
import { revocations } from '../../../actors/tokens/revocations.ts';
import { encodeCertificate, ValidatorSet } from '../../../protocol/ledger/certificate.ts';
import { encodeRecovery, ledgerValidatorsOf, signRecovery } from '../../../protocol/ledger/recovery.ts';
import type { BlockSummary } from '../../../protocol/ledger/verbs.ts';
import { issueAdminProof } from '../../../protocol/material.ts';
import { signSnapshot } from '../../../protocol/membership/sign.ts';
import { nextSnapshot, withoutMember } from '../../../protocol/membership/successor.ts';
import type { SnapshotFields } from '../../../protocol/membership/types.ts';
import { verifySnapshot } from '../../../protocol/membership/verify.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import type { SimulatedCluster } from '../../../simulation/index.ts';
import { lost, start, survivor } from '../../support/cluster/ledgerRecovery.ts';
import { ask, settled } from '../../support/cluster/tokens.ts';

describe('limits of a recovery', { tags: 'slow' }, () => {
  const revokeId = (cluster: SimulatedCluster, node: string) =>
    ask(cluster, node, 'mat.revoke', { matId: 'cd'.repeat(16) });

  /** Signs a recovery of the current set for the current validators. */
  const prepareRecovery = async ({ cluster, membership }: Awaited<ReturnType<typeof start>>) => {
    const step = await settled<RecoveryStep>(
      cluster,
      nextRecoveryStep(cluster.connect('operator', 'operator'), membership()),
    );
    if (step.type !== 'authorise') throw new Error(`expected a recovery, got ${JSON.stringify(step)}`);
    return step;
  };

  test.each([
    ['revoked', 'outdated_recovery'],
    ['expired', 'bad_certificate'],
  ])('no validator votes under the authorisation of a %s administrator', async (kind, reason) => {
    const run = await start();
    const { cluster, membership, replace, status } = run;
    await replace(lost);
    const { admin, adminProof, system } = cluster.material;
    const signer = nkeySigner(admin.seed);
    const appointment = { cluster: 'sim', admin: admin.publicKey };
    const { plan } = await prepareRecovery(run);
    const issuedAtMs = cluster.clock.now();
    const expiredDating = {
      adminProof: issueAdminProof({ ...appointment, fromNs: 10n ** 18n }, system),
      issuedAtMs: 1e12,
    };
    const dating = kind === 'expired' ? expiredDating : { adminProof, issuedAtMs };
    const recovery = encodeRecovery(signRecovery({ ...plan, ...dating }, [signer]));
    const generation = Number(kind === 'revoked');
    const newProof = issueAdminProof({ ...appointment, fromNs: membership().issuedAtNs, generation }, system);
    const envelope = signSnapshot(nextSnapshot(membership(), 0, {}), newProof, signer);
    await ask(cluster, survivor, 'membership.push', { envelope });
    // A malicious leader attaches the outdated authorisation to the votes that it has collected.
    const { handleRequest } = Voter.prototype;
    const refusals = new Set<string | undefined>();
    const spy = vi.spyOn(Voter.prototype, 'handleRequest').mockImplementation(function (this: Voter, from, request) {
      if (request.step !== 'commit') return handleRequest.call(this, from, request);
      const certificate = encodeCertificate({ ...decodeCertificate(request.certificate), recovery });
      const reply = handleRequest.call(this, from, { ...request, certificate });
      refusals.add(reply.refused);
      return reply;
    });
    onTestFinished(() => spy.mockRestore());
    const current = signRecovery({ ...plan, adminProof: newProof, issuedAtMs }, [signer]);
    for (const node of [survivor, lost]) await ask(cluster, node, 'ledger.recover', { envelope: current });
    await cluster.clock.advance(3_000);
    expect([...refusals]).toEqual([reason]);
    expect(await status()).toMatchObject({ height: plan.afterHeight });
  });

  test('a survivor that came back with an empty disk does not count', async () => {
    const run = await start({ validators: 3 });
    await run.replace(lost);
    expect((await prepareRecovery(run)).survivors.withoutVotes).toEqual([]);
    await run.restart('validator-3', () => run.cluster.replaceDisk('validator-3'));
    const { survivors } = await prepareRecovery(run);
    expect(survivors).toMatchObject({ withoutVotes: ['validator-3'], withVotes: { length: 1 } });
  });

  test('validators that were recovered on both sides of a partition halt when they meet again', async () => {
    const { cluster, membership, status } = await start();
    const { admin, adminProof, system } = cluster.material;
    const signer = nkeySigner(admin.seed);
    const base = membership();
    const push = (node: string, fields: SnapshotFields) =>
      ask(cluster, node, 'membership.push', { envelope: signSnapshot(fields, adminProof, signer) });
    const heal = cluster.network.partition([survivor], [lost]);
    for (const [node, other] of [
      [survivor, lost],
      [lost, survivor],
    ] as const) {
      const envelope = signSnapshot(nextSnapshot(base, 0, withoutMember(base, other)), adminProof, signer);
      await ask(cluster, node, 'membership.push', { envelope });
      await cluster.clock.advance(8_000);
      const set = new ValidatorSet(0, ledgerValidatorsOf(base));
      const voters = ledgerValidatorsOf(verifySnapshot(envelope, { systemKey: system.publicKey }));
      const fields = { chain: 'sim', set, afterHeight: 0, voters, adminProof, issuedAtMs: cluster.clock.now() };
      await ask(cluster, node, 'ledger.recover', { envelope: signRecovery(fields, [signer]) });
      await cluster.clock.advance(6_000);
      await revokeId(cluster, node);
      await cluster.clock.advance(6_000);
      expect(await status(node)).toMatchObject({ nextSet: { number: 1 } });
    }
    heal();
    await push(survivor, { ...nextSnapshot(base, cluster.clock.now(), {}), seq: 3 });
    await cluster.clock.advance(45_000);
    expect([(await status()).state, (await status(lost)).state]).toEqual(['halted', 'halted']);
  });

  test('a revocation that only a follower knows reaches the ledger after an outage longer than its lifetime', async () => {
    const { cluster, status } = await start();
    const { height } = await status();
    cluster.crash(lost);
    await revokeId(cluster, survivor);
    await cluster.clock.advance(60_000);
    await ask(cluster, survivor, 'ledger.stop', {});
    cluster.start(lost);
    await cluster.clock.advance(20_000);
    await ask(cluster, survivor, 'ledger.start', {});
    await cluster.clock.advance(40_000);
    const keys: string[] = [];
    for (let at = height + 1; at <= (await status()).height; at++)
      keys.push(
        ...(await ask<BlockSummary>(cluster, survivor, 'ledger.show', { height: at })).entries.map(({ key }) => key),
      );
    expect(keys).toContain(`revoked.${'cd'.repeat(16)}`);
    expect(revocations.of(cluster.world(survivor)).inMemory.size).toBe(0);
  });
});
