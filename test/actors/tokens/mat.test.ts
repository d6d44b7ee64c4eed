/** Admission tokens: issuing, threshold signing, excluding faulty signers, and expiry. */

import { describe, expect, test, vi } from 'vitest';
import { keyring } from '../../../actors/identity/keyring.ts';
import type { AnyDefinition } from '../../../index.ts';
import { fromBase64, fromHex, toHex } from '../../../protocol/bytes.ts';
import { computeTokenRequestProof } from '../../../protocol/identity/featureKeys.ts';
import type { KeyMaterialReply } from '../../../protocol/identity/verbs.ts';
import type { TokenReply } from '../../../protocol/tokens/verbs.ts';
import { silentLog } from '../../../runtime/observability/log/log.ts';
import type { SimulatedCluster } from '../../../simulation/index.ts';
import { openSimulatedReply, replyKey } from '../../support/cluster/replyKey.ts';
import {
  ask,
  claimOf,
  grant,
  installKeys,
  keysOf,
  settled,
  startSimulatedCluster,
  verdict,
} from '../../support/cluster/tokens.ts';

const [first, second, third, device] = ['validator-1', 'validator-2', 'validator-3', 'device-1'] as const;
const clusters = new Map<number, Promise<SimulatedCluster>>();
/** One cluster that is shared by the tests that do not modify it. */
const shared = (validators = 2): Promise<SimulatedCluster> => {
  const cluster = clusters.get(validators) ?? startSimulatedCluster({ validators });
  clusters.set(validators, cluster);
  return cluster;
};

const askAsDevice = (cluster: SimulatedCluster, claim: object, node: string = first): Promise<TokenReply> =>
  settled<TokenReply>(cluster, cluster.connect(device).ask(node, 'mat.issue', claim));
/** Derives keys with a validator, and returns the device's token request for them. */
const derivedWith = async (cluster: SimulatedCluster, validator: string) => {
  const { mac } = cluster.member(device);
  const epoch = cluster.epochNow(validator);
  // Use application-derived keys, because the device announces its own keys to the other validators.
  const request = { deviceMac: toHex(mac), epoch, features: { count: 12, bits: 'q8A=' }, replyKey };
  const stopDroppingAnnouncements = cluster.onStep(({ name }) => name === 'keys.get' || name === 'keys.replicate');
  const asked = cluster.connect(device).ask(validator, 'keys.derive', request);
  const reply = await settled<KeyMaterialReply>(cluster, asked);
  stopDroppingAnnouncements();
  const { pseudonym } = reply;
  const { featureKey } = openSimulatedReply(cluster, device, reply);
  const proof = toHex(computeTokenRequestProof(featureKey, epoch, fromHex(pseudonym)));
  return { devicePseudonym: pseudonym, epoch, proof };
};
const exclusions = (cluster: SimulatedCluster, node: string) =>
  cluster
    .metrics(node)
    .filter(({ name }) => name === 'signers_left_out_total')
    .map(({ labels, value }) => ({ ...labels, value }));

describe('a device', () => {
  test('that proves its keys gets a token that every validator accepts', { tags: 'slow' }, async () => {
    const cluster = await shared();
    const keys = keysOf(cluster.epochNow(first));
    installKeys(keys, cluster.world(first));
    const { mat, token } = await askAsDevice(cluster, claimOf(keys));
    expect(mat).toMatchObject({ issuers: [first], devicePseudonym: toHex(keys.pseudonym), epoch: keys.epoch });
    for (const node of [first, second]) expect(await verdict(cluster, node, token)).toBe('ok');
  });

  test('gets no token without a valid proof, and is told why', async () => {
    const cluster = await shared();
    const epoch = cluster.epochNow(first);
    const keys = keysOf(epoch);
    installKeys(keys, cluster.world(first));
    const claim = claimOf(keys);
    await expect(askAsDevice(cluster, { ...claim, proof: '00'.repeat(32) })).rejects.toMatchObject({
      code: 'BAD_PROOF',
    });
    await expect(askAsDevice(cluster, claimOf(keysOf(epoch, 8)))).rejects.toMatchObject({ code: 'UNKNOWN_PSEUDONYM' });
    await expect(askAsDevice(cluster, { ...claim, epoch: epoch + 2 })).rejects.toMatchObject({
      code: 'EPOCH_NOT_TOLERATED',
    });
  });

  test('gets a token from a validator that has to fetch its keys from another', async () => {
    const cluster = await shared();
    const claim = await derivedWith(cluster, second);
    expect(await askAsDevice(cluster, claim)).toMatchObject({
      mat: { issuers: [first], devicePseudonym: claim.devicePseudonym },
    });
  });

  test('leaves no expired keys on a validator that receives them too late', async () => {
    const cluster = await startSimulatedCluster({ network: { loss: 0, delayMs: 50, jitterMs: 0, duplication: 0 } });
    const claim = await derivedWith(cluster, second);
    // The request is sent in the epoch after that of the keys, and the reply arrives one epoch later.
    const endsMs = Date.UTC(2026, 0, 1) + (claim.epoch + 2) * cluster.parameters.epochDurationMs;
    await cluster.clock.advance(endsMs - cluster.clock.now() - 130);
    await askAsDevice(cluster, claim);
    expect(cluster.epochNow(first)).toBe(claim.epoch + 2);
    expect(keyring.of(cluster.world(first)).epochs()).not.toContain(claim.epoch);
  });
});

describe('a token', () => {
  test('expires after its TTL, even if it was issued for the next epoch', async () => {
    const cluster = await startSimulatedCluster();
    const { token } = await grant(cluster, first);
    const next = await grant(cluster, first, cluster.epochNow(first) + 1);
    await cluster.clock.advance(cluster.parameters.matTtlMs - 1_000);
    expect(await verdict(cluster, second, next.token)).toBe('ok');
    await cluster.clock.advance(1_100);
    expect(await verdict(cluster, second, token)).toBe('expired');
    await cluster.clock.advance(2 * cluster.parameters.epochDurationMs);
    expect(await verdict(cluster, second, next.token)).toBe('expired');
  });

  test('from the previous epoch expires when the next epoch begins, however new it is', async () => {
    const cluster = await startSimulatedCluster();
    await cluster.clock.advance(cluster.parameters.epochDurationMs / 2);
    const { token } = await grant(cluster, first, cluster.epochNow(first) - 1);
    expect(await verdict(cluster, second, token)).toBe('ok');
    await cluster.clock.advance(cluster.parameters.epochDurationMs / 2);
    expect(await verdict(cluster, second, token)).toBe('expired');
  });

  test('can be granted and revoked by operators, whom the audit log records', async () => {
    const lines: object[] = [];
    const info = (action: string, fields?: object) => void (action === 'audit' && lines.push({ ...fields }));
    const cluster = await startSimulatedCluster({
      log: () => ({ ...silentLog, info, child: () => ({ ...silentLog, info }) }),
    });
    const { mat } = await grant(cluster, first);
    await ask(cluster, second, 'mat.revoke', { matId: mat.matId, by: 'eve@desk/7' });
    expect(lines).toMatchObject([
      { verb: 'mat.grant', from: 'operator', by: 'unknown', devicePseudonym: mat.devicePseudonym, epoch: mat.epoch },
      { verb: 'mat.revoke', from: 'operator', by: 'eve@desk/7', matId: mat.matId },
    ]);
  });

  test('is counted by each of its signers if an operator granted it', { tags: 'slow' }, async () => {
    const cluster = await startSimulatedCluster({ validators: 3 });
    const grantsOf = (node: string) => cluster.metrics(node).find(({ name }) => name === 'tokens_granted_total')?.value;
    await askAsDevice(cluster, await derivedWith(cluster, first));
    const { issuers } = (await grant(cluster, first)).mat;
    expect(issuers).toHaveLength(2);
    for (const node of [first, second, third]) expect(grantsOf(node) ?? 0).toBe(issuers.includes(node) ? 1 : 0);
  });

  test('is granted for the current epoch by default, even just after the epoch has begun', {
    tags: 'slow',
  }, async () => {
    const cluster = await startSimulatedCluster({});
    const epoch = cluster.epochNow(first) + 1;
    while (cluster.epochNow(first) < epoch) await cluster.clock.advance(1);
    await cluster.clock.advance(2);
    for (const grantee of [{ device }, { devicePseudonym: '0'.repeat(24) }])
      expect(await ask(cluster, first, 'mat.grant', grantee)).toMatchObject({ mat: { epoch } });
  });

  test('that cannot be decoded is reported as malformed', async () => {
    const cluster = await shared();
    expect(await verdict(cluster, first, 'not base64!')).toBe('malformed');
    expect(await verdict(cluster, first, '')).toBe('malformed');
    expect(await verdict(cluster, first, 'AAAA'.repeat(100_000))).toBe('malformed');
  });
});

test('a validator that signs alone takes no transition for a token', {
  tags: 'slow',
}, async () => {
  const cluster = await startSimulatedCluster();
  const steps: string[] = [];
  cluster.system(first).watch(`${first}/mat`, ({ type }, { value }) => void steps.push(`${type} ${value}`));
  for (let count = 0; count < 3; count++) await grant(cluster, first);
  await cluster.clock.advance(500);
  expect(steps.filter((step) => step.startsWith('token.requested'))).toEqual([]);
  expect(await cluster.system(first).look(`${first}/mat`)).toMatchObject({
    value: 'idle',
    context: { tokens: { issued: 3 } },
  });
});

describe('validators with threshold signing', () => {
  test('sign with two of three shares, and the group key verifies the token', async () => {
    const cluster = await shared(3);
    const { mat, token } = await grant(cluster, second);
    expect(mat.issuers).toHaveLength(2);
    expect(mat.issuers).toContain(second);
    expect(await verdict(cluster, first, token)).toBe('ok');
  });

  test("each verify the device's proof", { tags: 'slow' }, async () => {
    const cluster = await shared(3);
    const keys = keysOf(cluster.epochNow(first));
    installKeys(keys, cluster.world(first));
    // No other validator has the keys or can fetch them.
    await expect(askAsDevice(cluster, claimOf(keys))).rejects.toMatchObject({ code: 'MAT_NOT_SIGNED' });
    installKeys(keys, cluster.world(third));
    expect((await askAsDevice(cluster, claimOf(keys))).mat.issuers).toEqual([first, third]);
  });

  test('reject only the bad token, not those queued behind it', { tags: 'slow' }, async () => {
    const cluster = await startSimulatedCluster({
      validators: 3,
      network: { loss: 0, delayMs: 5, jitterMs: 0, duplication: 0 },
    });
    const epoch = cluster.epochNow(first);
    const keys = keysOf(epoch);
    // No other validator has the keys, as when a device claims a pseudonym that is not its own.
    installKeys(keys, cluster.world(first));
    const refused = cluster.connect(device).ask(first, 'mat.issue', claimOf(keys));
    const outcomes = [refused.catch(({ code }: { readonly code: string }) => code)];
    for (let n = 0; n < 6; n++) {
      await cluster.clock.advance(5);
      const granted = cluster.ask(first, 'mat.grant', { devicePseudonym: n.toString(16).padStart(24, '0'), epoch });
      outcomes.push(granted.then(() => 'signed').catch(({ code }: { readonly code: string }) => code));
    }
    const all = await settled<readonly string[]>(cluster, Promise.all(outcomes));
    expect(all).toEqual(['MAT_NOT_SIGNED', ...Array.from({ length: 6 }, () => 'signed')]);
  });

  test('continue without an unresponsive signer, and report it', async () => {
    const cluster = await startSimulatedCluster({ validators: 3 });
    const { issuers } = (await grant(cluster, first)).mat;
    // The validator with the most unused commitments is chosen next.
    const next = [second, third].find((name) => !issuers.includes(name)) ?? '';
    cluster.crash(next);
    expect((await grant(cluster, first)).mat.issuers).toEqual(issuers);
    expect(exclusions(cluster, first)).toEqual([{ reason: 'silent', signer: next, value: 1 }]);
  });

  test('continue without a signer that sends invalid shares, and report it', async () => {
    const cluster = await startSimulatedCluster({ validators: 3, replace: cheating(second) });
    for (let tokens = 0; tokens < 3; tokens++)
      expect((await grant(cluster, first)).mat.issuers).toEqual([first, third]);
    expect(exclusions(cluster, first)).toEqual([{ reason: 'cheated', signer: second, value: 1 }]);
  });

  test('report when too few signers are left', async () => {
    const cluster = await startSimulatedCluster({ validators: 3 });
    cluster.crash(second);
    cluster.crash(third);
    await expect(grant(cluster, first)).rejects.toMatchObject({ code: 'MAT_NOT_SIGNED' });
  });

  test('sign again after their prepared nonces were lost', { tags: 'slow' }, async () => {
    const cluster = await startSimulatedCluster({ validators: 3 });
    await grant(cluster, first);
    for (const node of [first, second, third]) await settled(cluster, cluster.killActor(node, 'signer'));
    await cluster.clock.advance(1_000);
    expect((await grant(cluster, first)).mat.issuers).toHaveLength(2);
  });

  test('report a restarted signer as lacking nonces rather than as faulty', { tags: 'slow' }, async () => {
    const warn = vi.fn();
    const cluster = await startSimulatedCluster({
      validators: 3,
      log: () => ({ ...silentLog, warn, child: () => ({ ...silentLog, warn }) }),
    });
    await grant(cluster, first);
    for (const node of [second, third]) await settled(cluster, cluster.killActor(node, 'signer'));
    await grant(cluster, first);
    const errors = warn.mock.calls.flatMap(([action, { error }]) => (action === 'signer_left_out' ? [error] : []));
    expect(errors).toContain('this signer has no unused nonces for these commitments');
  });

  test('sign many concurrent requests, each with its own token', async () => {
    const cluster = await shared(3);
    const epoch = cluster.epochNow(first);
    const asked = Array.from({ length: 8 }, (_, n) =>
      cluster.ask(first, 'mat.grant', { devicePseudonym: n.toString(16).padStart(24, '0'), epoch }),
    );
    const replies = await settled<readonly TokenReply[]>(cluster, Promise.all(asked));
    expect(new Set(replies.map(({ mat }) => mat.devicePseudonym)).size).toBe(8);
    expect(fromBase64(replies[0]?.token ?? '').length).toBeGreaterThan(64);
  });
});

/** A signer that flips a bit in one validator's signature shares. */
const cheating =
  (cheat: string) =>
  (definition: AnyDefinition): AnyDefinition => {
    if (definition.name !== 'signer') return definition;
    return {
      ...definition,
      effects: (world) => {
        const actor = (id: string) => ({
          id,
          send: (event: { readonly outcome?: { readonly value?: readonly { readonly value?: Uint8Array }[] } }) => {
            const part = event.outcome?.value?.[0]?.value;
            if (part !== undefined && world.identity.name === cheat) part[0] = (part[0] ?? 0) ^ 1;
            return world.actor(id).send(event as never);
          },
        });
        return definition.effects?.({ ...world, actor: actor as never }) as never;
      },
    };
  };
