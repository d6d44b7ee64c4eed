/** Revocation gossip: how fast revocations spread, and that a validator with a stale list accepts no token. */
import { describe, expect, test } from 'vitest';
import { countIndexedTokens, recordToken } from '../../../actors/tokens/issuedTokens.ts';
import { revocations, StoredRevocations } from '../../../actors/tokens/revocations.ts';
import type { NodeConfig } from '../../../actors/world.ts';
import type { Log } from '../../../index.ts';
import { fromHex } from '../../../protocol/bytes.ts';
import { labParameters } from '../../../protocol/parameters.ts';
import { revocationsMax } from '../../../protocol/tokens/mats.ts';
import { type TokenReply, tokensPerReplyMax } from '../../../protocol/tokens/verbs.ts';
import type { VerbReply } from '../../../protocol/verbs.ts';
import { signMessage } from '../../../protocol/wire.ts';
import { silentLog } from '../../../runtime/observability/log/log.ts';
import type { LogFields } from '../../../runtime/world/world.ts';
import { SimulatedCluster, type SimulationOptions } from '../../../simulation/index.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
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

const [first, second, third] = ['validator-1', 'validator-2', 'validator-3'] as const;
const validators = (options: Partial<SimulationOptions> = {}) => startSimulatedCluster({ devices: 0, ...options });

const revoke = (cluster: SimulatedCluster, node: string, matId: string) =>
  ask<{ readonly revoked: boolean }>(cluster, node, 'mat.revoke', { matId });
const revocationsOf = (cluster: SimulatedCluster, node: string) => revocations.of(cluster.world(node));
const knows = (cluster: SimulatedCluster, node: string, matId: string): boolean =>
  revocationsOf(cluster, node).inMemory.has(matId);
const idOf = (n: number): string => n.toString(16).padStart(32, '0');

describe('a revoked token', () => {
  test('is rejected everywhere immediately', async () => {
    const cluster = await validators();
    const { mat, token } = await grant(cluster, first);
    expect(await verdict(cluster, second, token)).toBe('ok');
    expect(await revoke(cluster, first, mat.matId)).toEqual({ revoked: true });
    expect(await verdict(cluster, second, token)).toBe('revoked');
    expect(await revoke(cluster, second, mat.matId)).toEqual({ revoked: false, already: true });
  });

  test('is recorded even if no token has its ID, and the reply says so', async () => {
    const cluster = await validators();
    const { mat } = await grant(cluster, first);
    const mistyped = mat.matId.replace(/.$/, (digit) => (digit === '0' ? '1' : '0'));
    expect(await revoke(cluster, second, mistyped)).toEqual({ revoked: false, already: false });
    expect(knows(cluster, first, mistyped)).toBe(true);
    expect(await revoke(cluster, second, mat.matId)).toEqual({ revoked: true });
  });

  test('stays revoked after a restart, and is pruned once it has expired', async () => {
    const cluster = await validators();
    await revoke(cluster, first, idOf(1));
    cluster.crash(first);
    cluster.start(first);
    expect(knows(cluster, first, idOf(1))).toBe(true);
    await cluster.clock.advance(6 * cluster.parameters.epochDurationMs);
    expect([first, second].map((node) => knows(cluster, node, idOf(1)))).toEqual([false, false]);
    expect(cluster.store(second).keys('revocations.')).toEqual([]);
  });

  test('stays revoked after two restarts, along with thousands of others', () => {
    const store = createMemoryStore();
    const read = () => new StoredRevocations({ store, config: { parameters: labParameters } as NodeConfig });
    const entries = Array.from({ length: 3_001 }, (_, n) => ({ matId: fromHex(idOf(n)), epoch: 10 }));
    for (const more of [entries.slice(1), entries.slice(0, 1)]) {
      const stored = read();
      stored.merge(more, 10);
      stored.save();
    }
    const stored = read();
    expect(stored.inMemory.size).toBe(3_001);
    stored.prune(14);
    expect(store.keys('revocations.')).toEqual([]);
  });

  test('cannot be recorded before the epoch is known', async () => {
    const cluster = await SimulatedCluster.create({ seed: 1, preset: 'lab', devices: 0 });
    cluster.start(first);
    await expect(revoke(cluster, first, idOf(1))).rejects.toMatchObject({ code: 'NOT_SYNCHRONIZED' });
  });
});

test('revocations from both sides of a partition spread soon after it heals', async () => {
  const cluster = await validators({ validators: 3 });
  const heal = cluster.network.partition([first], [second, third]);
  await revoke(cluster, first, idOf(1));
  // This is more than fits in one message.
  const epoch = cluster.epochNow(second);
  const many = Array.from({ length: 600 }, (_, i) => ({ matId: fromHex(idOf(i + 2)), epoch }));
  revocationsOf(cluster, second).merge(many, epoch);
  await cluster.clock.advance(1_000);
  expect([knows(cluster, first, idOf(2)), knows(cluster, third, idOf(601)), knows(cluster, third, idOf(1))]).toEqual([
    false,
    true,
    false,
  ]);
  heal();
  await cluster.clock.advance(2_000);
  for (const node of [first, second, third])
    expect([1, 2, 601].map((n) => knows(cluster, node, idOf(n)))).toEqual([true, true, true]);
});

test('at the revocation limit, validators reject further revocations but still verify tokens', {
  tags: 'slow',
}, async () => {
  const cluster = await validators();
  const epoch = cluster.epochNow(first) + 1;
  const many = Array.from({ length: revocationsMax }, (_, n) => ({ matId: fromHex(idOf(n)), epoch }));
  for (const node of [first, second]) revocationsOf(cluster, node).merge(many, epoch);
  await cluster.clock.advance(2 * cluster.parameters.gossipIntervalMs);
  await expect(revoke(cluster, first, idOf(revocationsMax))).rejects.toMatchObject({ code: 'REVOCATIONS_FULL' });
  expect(await revoke(cluster, first, idOf(0))).toEqual({ revoked: false, already: true });
  const { token } = await grant(cluster, first);
  expect(await verdict(cluster, second, token)).toBe('ok');
});

describe('issued tokens', () => {
  const listed = (cluster: SimulatedCluster, node: string, fresh = false) =>
    ask<VerbReply<'mat.list'>>(cluster, node, 'mat.list', { fresh });
  /** Issues a token to device-1, which proves the keys that `node` has for it. */
  const issuedTo = async (cluster: SimulatedCluster, node: string, fill: number) => {
    const { mac } = cluster.member('device-1');
    const keys = { ...keysOf(cluster.epochNow(node), fill), deviceMac: mac };
    installKeys(keys, cluster.world(node));
    return settled<TokenReply>(cluster, cluster.connect('device-1').ask(node, 'mat.issue', claimOf(keys)));
  };

  test('are listed by every validator until they expire, even after the issuer has died', async () => {
    const cluster = await validators({ devices: 1 });
    const { mat } = await issuedTo(cluster, first, 7);
    const expected = { ...mat, device: 'device-1', revoked: false };
    expect((await listed(cluster, second, true)).tokens).toEqual([expected]);
    const other = await issuedTo(cluster, first, 8);
    await cluster.clock.advance(2 * cluster.parameters.gossipIntervalMs);
    cluster.crash(first);
    expect((await listed(cluster, second)).tokens).toEqual([expected, { ...expected, ...other.mat }]);
    await cluster.clock.advance(cluster.parameters.matTtlMs);
    expect((await listed(cluster, second)).tokens).toEqual([]);
  });

  test('can be revoked by device or pseudonym, whoever issued them, and each is audited', async () => {
    const lines: (LogFields | undefined)[] = [];
    const info = (action: string, fields?: LogFields) => void (action === 'audit' && lines.push(fields));
    const log: Log = { ...silentLog, info, child: () => log };
    const cluster = await validators({ devices: 1, log: () => log });
    const tokens = [await issuedTo(cluster, first, 7), await issuedTo(cluster, second, 8)];
    const granted = await grant(cluster, first);
    const ids = tokens.map(({ mat }) => mat.matId);
    const by = (wanted: object) => ask<VerbReply<'mat.revoke'>>(cluster, second, 'mat.revoke', wanted);
    const revoked = await by({ device: 'device-1' });
    expect([revoked.revoked, revoked.matIds?.toSorted()]).toEqual([true, ids.toSorted()]);
    for (const { token } of tokens) expect(await verdict(cluster, first, token)).toBe('revoked');
    expect(await verdict(cluster, first, granted.token)).toBe('ok');
    const { devicePseudonym, matId } = granted.mat;
    expect(await by({ devicePseudonym })).toEqual({ revoked: true, matIds: [matId], cutoffs: 1 });
    expect(lines.flatMap((line) => line?.matId ?? []).toSorted()).toEqual([...ids, matId].toSorted());
    await expect(by({ devicePseudonym, matId })).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  });

  test('spread soon after a partition heals, even if they need several replies', { tags: 'slow' }, async () => {
    // With a fanout of one, the delay would depend on the random choice of partners.
    const cluster = await validators({ validators: 3, parameters: { gossipFanout: 2 } });
    const heal = cluster.network.partition([first], [second, third]);
    const { mat } = await grant(cluster, second);
    for (let n = 0; n < 2 * tokensPerReplyMax; n++) recordToken(cluster.world(third), { ...mat, matId: idOf(n) });
    heal();
    await cluster.clock.advance(2_500);
    expect(countIndexedTokens(cluster.world(first))).toBe(2 * tokensPerReplyMax + 1);
  });
});

describe('a validator with a possibly stale revocation list', () => {
  test('rejects tokens while its gossip actor is stopped', async () => {
    const cluster = await validators();
    const { token } = await grant(cluster, first);
    const gossip = { id: `${second}/gossip`, by: 'test' };
    await ask(cluster, second, 'supervisor.stop', gossip);
    expect(await verdict(cluster, second, token)).toBe('stale_view');
    await ask(cluster, second, 'supervisor.start', gossip);
    await cluster.clock.advance(cluster.parameters.gossipIntervalMs);
    expect(await verdict(cluster, second, token)).toBe('ok');
  });

  test('rejects tokens after a suspend, until it has caught up', async () => {
    const cluster = await validators({ preset: 'field', validators: 3, threshold: 1 });
    await cluster.clock.advance(2 * cluster.parameters.epochDurationMs);
    const sleptMs = 10 * cluster.parameters.epochDurationMs;
    cluster.clockOf(first)?.suspend(sleptMs);
    await cluster.clock.advance(sleptMs - 100);
    const { mat, token } = await grant(cluster, second);
    await revoke(cluster, second, mat.matId);
    const verdicts = new Set<string>();
    for (let ms = 0; ms < 2 * cluster.parameters.gossipIntervalMs; ms += 100) {
      verdicts.add(await verdict(cluster, first, token));
      await cluster.clock.advance(100);
    }
    expect([...verdicts]).toEqual(['epoch', 'stale_view', 'revoked']);
  });

  test('accepts tokens if it is the only validator left', async () => {
    const cluster = await validators();
    cluster.crash(second);
    for (let epochs = 0; epochs < 4; epochs++) {
      const { token } = await grant(cluster, first);
      expect(await verdict(cluster, first, token)).toBe('ok');
      await cluster.clock.advance(cluster.parameters.epochDurationMs);
    }
  });
});

test('a rejected token and a validator in another epoch are logged once, however often they occur', async () => {
  const lines: string[] = [];
  const warn = (action: string, fields: LogFields = {}) => void lines.push(`${action} ${fields.reason}`);
  const log: Log = { ...silentLog, warn, child: () => log };
  const cluster = await validators({ log: (node) => (node === first ? log : silentLog) });
  for (let times = 0; times < 3; times++) await verdict(cluster, first, 'AAAA');
  const { identity } = cluster.world(second);
  const ahead = { type: 'gossip', from: identity.mac, version: 1, revocations: [], epoch: 44, matCount: 0 } as const;
  for (let times = 0; times < 3; times++)
    cluster.inject(second, 'gossip.revoked', signMessage(ahead, 'sim', identity.sign));
  await cluster.clock.advance(100);
  expect(lines).toEqual(['token_refused malformed', `epoch_gap ${second}`]);
});

test('validators that agree exchange very few messages', { tags: 'slow' }, async () => {
  const cluster = await validators();
  let messages = 0;
  cluster.listen(({ subject }) => {
    if (subject.includes('.gossip.')) messages++;
  });
  await cluster.clock.advance(60_000);
  expect(messages / 60).toBeLessThan(8);
  expect(messages / 60).toBeGreaterThan(1);
});

/** docs/limits.md gives the figures for 30 validators. */
const manyValidators = Number(process.env.VALIDATORS ?? 10);

test(`a revocation reaches ${manyValidators} validators within a second (p99) despite 10 % loss`, {
  tags: 'slow',
}, async () => {
  const cluster = await validators({
    validators: manyValidators,
    network: { loss: 0.1, delayMs: 1, jitterMs: 20, duplication: 0.01 },
  });
  const tookMs: number[] = [];
  for (let n = 1; n <= 8; n++) {
    const matId = idOf(n);
    const asked = cluster.ask(`validator-${n}`, 'mat.revoke', { matId });
    const waiting = new Set(cluster.nodes);
    for (let ms = 0; waiting.size > 0 && ms < 5_000; ms += 10) {
      await cluster.clock.advance(10);
      for (const node of waiting) if (knows(cluster, node, matId) && waiting.delete(node)) tookMs.push(ms + 10);
    }
    expect([...waiting]).toEqual([]);
    await asked;
  }
  expect(tookMs).toHaveLength(8 * manyValidators);
  const p99 = tookMs.sort((a, b) => a - b)[Math.ceil(0.99 * tookMs.length) - 1];
  expect(p99).toBeLessThanOrEqual(1_000);
});
