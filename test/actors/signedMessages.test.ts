/** A node rejects invalid messages, counts them by reason, and does not change its state. */
// @module-tag slow
import { beforeEach, expect, test } from 'vitest';
import { clockFact, leaderFact, membersFact } from '../../actors/facts.ts';
import { type Beacon, roundOf, termOf, type UnsignedMessage } from '../../protocol/messages.ts';
import { makeFeatureConfig } from '../../protocol/time/featureConfig.ts';
import { decodeMessage } from '../../protocol/wire.ts';
import { SimulatedCluster } from '../../simulation/index.ts';
import { signedBy as signed } from '../support/cluster/beacons.ts';

const nodeName = 'device-1';
const headName = 'validator-2';
let cluster: SimulatedCluster;

beforeEach(async () => {
  cluster = await SimulatedCluster.create({ seed: 7, preset: 'lab', validators: 3 });
  // The highest-priority validator stays down, so that the leader has both a higher and a lower-priority peer.
  for (const name of ['validator-1', headName, nodeName]) cluster.start(name);
  await cluster.clock.advance(15_000);
  expect(cluster.facts(nodeName).get(clockFact)).toMatchObject({ head: headName, synchronized: true });
});

const material = (name: string) => cluster.member(name);
const signedBy = (name: string, message: UnsignedMessage, clusterId = 'sim') =>
  signed(cluster, name, message, clusterId);

/** Builds the leader's next beacon, optionally with changed fields. */
const nextBeacon = (change: Partial<Extract<UnsignedMessage, { type: 'beacon' }>> = {}) => {
  const { epoch, term } = cluster.facts(nodeName).get(clockFact)!;
  return {
    type: 'beacon',
    epoch,
    timestampMs: Math.floor(cluster.clock.now()),
    deltaTMs: cluster.parameters.epochDurationMs,
    clusterHead: material(headName).mac,
    beaconSeq: 1_000,
    featureConfig: makeFeatureConfig(cluster.parameters, {
      version: 1,
      configId: new Uint8Array(16),
      seed: new Uint8Array(8),
      trainingPattern: new Uint8Array(4),
    }),
    term,
    epochStartMs: Date.UTC(2026, 0, 1) + epoch * 5_000,
    ...change,
  } as const;
};

/**
 * Injects a message from `from`, and returns the reason why the device rejected it, or undefined if it was accepted.
 */
const refusalOf = async (
  bytes: Uint8Array,
  from = headName,
  topic: Parameters<SimulatedCluster['inject']>[1] = 'beacon.beacon',
) => {
  const count = () => cluster.metrics(nodeName).filter(({ name }) => name === 'messages_refused_total');
  const before = count();
  const state = cluster.facts(nodeName).get(clockFact);
  cluster.inject(from, topic, bytes);
  await cluster.clock.settle();
  const grown = count().find(
    ({ labels, value }) => value > (before.find((one) => one.labels.reason === labels.reason)?.value ?? 0),
  );
  if (grown !== undefined) expect(cluster.facts(nodeName).get(clockFact)).toEqual(state);
  return grown?.labels.reason;
};

test('the unmodified beacon is accepted', async () => {
  expect(await refusalOf(signedBy(headName, nextBeacon()))).toBeUndefined();
});

test('a beacon signed by another member is rejected', async () => {
  const forged = signedBy('validator-1', nextBeacon());
  expect(await refusalOf(forged)).toBe('bad_signature');
});

test('a changed byte invalidates the signature', async () => {
  const bytes = signedBy(headName, nextBeacon()).slice();
  bytes[6] = (bytes[6] ?? 0) ^ 1;
  expect(await refusalOf(bytes)).toBe('bad_signature');
});

test('a beacon signed for another cluster is rejected', async () => {
  expect(await refusalOf(signedBy(headName, nextBeacon(), 'other'))).toBe('bad_signature');
});

test("the leader's beacon is rejected if another node sends it", async () => {
  expect(await refusalOf(signedBy(headName, nextBeacon()), 'validator-1')).toBe('wrong_sender');
});

test('a replayed beacon is rejected', async () => {
  const bytes = signedBy(headName, nextBeacon());
  expect(await refusalOf(bytes)).toBeUndefined();
  expect(await refusalOf(bytes)).toBe('replayed');
});

test('a beacon outside the freshness window is rejected, whether early or late', async () => {
  const { beaconFreshnessMs } = cluster.parameters;
  for (const offMs of [-beaconFreshnessMs - 50, beaconFreshnessMs + 50]) {
    const timestampMs = Math.floor(cluster.clock.now() + offMs);
    const epoch = Math.floor((timestampMs - Date.UTC(2026, 0, 1)) / 5_000);
    const epochStartMs = Date.UTC(2026, 0, 1) + epoch * 5_000;
    expect(await refusalOf(signedBy(headName, nextBeacon({ timestampMs, epoch, epochStartMs })))).toBe('not_fresh');
  }
});

test('a beacon from an older term is rejected as stale', async () => {
  const rank1 = { clusterHead: material('validator-1').mac, term: termOf(0, 1) };
  expect(await refusalOf(signedBy('validator-1', nextBeacon(rank1)), 'validator-1')).toBe('stale_term');
});

test("a validator cannot claim another's rank, or a term that elections cannot have reached", async () => {
  const { term } = cluster.facts(nodeName).get(clockFact)!;
  const mac = material('validator-1').mac;
  const claim = (claimed: number) => signedBy('validator-1', nextBeacon({ clusterHead: mac, term: claimed }));
  expect(await refusalOf(claim(term + 256), 'validator-1')).toBe('wrong_rank');
  expect(await refusalOf(claim(termOf(2 ** 24 - 1, 1)), 'validator-1')).toBe('implausible_term');
});

test('a device cannot lead', async () => {
  const bytes = signedBy(nodeName, nextBeacon({ clusterHead: material(nodeName).mac }));
  cluster.inject(nodeName, 'beacon.beacon', bytes);
  await cluster.clock.settle();
  const refused = cluster.metrics('validator-1').filter(({ name }) => name === 'messages_refused_total');
  expect(refused.map(({ labels }) => labels.reason)).toContain('not_a_validator');
});

test('an epoch that does not match the timestamp is rejected', async () => {
  const epoch = cluster.facts(nodeName).get(clockFact)!.epoch;
  const far = epoch + 1_000;
  expect(await refusalOf(signedBy(headName, nextBeacon({ epochStartMs: 12 })))).toBe('wrong_epoch_start');
  const jump = nextBeacon({ epoch: far, epochStartMs: Date.UTC(2026, 0, 1) + far * 5_000 });
  expect(await refusalOf(signedBy(headName, jump))).toBe('implausible_epoch');
  expect(await refusalOf(signedBy(headName, nextBeacon({ deltaTMs: 1_000 })))).toBe('wrong_delta_t');
});

test('corrupt messages are rejected with a specific reason', async () => {
  const bytes = signedBy(headName, nextBeacon());
  const padded = new Uint8Array(bytes.length + 1);
  padded.set(bytes);
  const unknown = bytes.slice();
  unknown[0] = 0x7f;
  expect(await refusalOf(bytes.subarray(0, bytes.length - 1))).toBe('wire_truncated');
  expect(await refusalOf(padded)).toBe('wire_trailing');
  expect(await refusalOf(unknown)).toBe('wire_unknown_type');
  expect(await refusalOf(new Uint8Array(0))).toMatch(/^wire_/);
  const heartbeat = signedBy(headName, {
    type: 'heartbeat',
    from: material(headName).mac,
    term: 1,
    seq: 1,
    timestampMs: 1,
  });
  expect(await refusalOf(heartbeat)).toBe('wrong_type');
});

test('a time reply without a matching request is rejected', async () => {
  const beacon = decodeMessage(signedBy(headName, nextBeacon())) as Beacon;
  const reply = {
    type: 'sync_reply',
    from: material(headName).mac,
    nonce: new Uint8Array(16),
    requestTimestampMs: 1,
    receiveTimeMs: Math.floor(cluster.clock.now()),
    beacon,
  } as const;
  expect(['unasked', 'wrong_nonce']).toContain(await refusalOf(signedBy(headName, reply), headName, 'resync.reply'));
});

test('replayed heartbeats do not prevent a dead leader from being replaced', async () => {
  const sent: Uint8Array[] = [];
  const { mac } = material(headName);
  const { term } = cluster.facts('validator-1').get(leaderFact)!;
  const last = signedBy(headName, {
    type: 'heartbeat',
    from: mac,
    term,
    seq: 5_000,
    timestampMs: Math.floor(cluster.clock.now()),
  });
  cluster.inject(headName, 'election.heartbeat', last);
  sent.push(last);
  cluster.crash(headName);
  for (let ms = 0; ms < 3_000; ms += 300) {
    await cluster.clock.advance(300);
    for (const frame of sent) cluster.inject(headName, 'election.heartbeat', frame);
  }
  expect(cluster.facts('validator-1').get(leaderFact)).toMatchObject({ name: 'validator-1', self: true });
});

test('all messages are rejected without a membership', async () => {
  cluster.facts(nodeName).state(membersFact, null);
  expect(await refusalOf(signedBy(headName, nextBeacon()))).toBe('no_membership');
});

const counted = (node: string, name: string, reason?: string) =>
  cluster
    .metrics(node)
    .filter((one) => one.name === name && (reason === undefined || one.labels.reason === reason))
    .reduce((sum, one) => sum + one.value, 0);

test('many small malicious term jumps get no further than one large one', async () => {
  const from = 'validator-1';
  const { mac, rank } = material(from);
  const known = () => cluster.facts(nodeName).get(clockFact)!.term;
  const before = roundOf(known());
  for (let i = 1; i <= 500; i++) {
    const term = termOf(roundOf(cluster.facts('validator-2').get(leaderFact)!.term) + 8, rank ?? 0);
    cluster.inject(from, 'election.coordinator', signedBy(from, { type: 'coordinator', clusterHead: mac, term }));
    await cluster.clock.advance(1);
  }
  const { answerTimeoutMs } = cluster.parameters;
  const grown = roundOf(cluster.facts('validator-2').get(leaderFact)!.term) - before;
  expect(grown).toBeLessThan(15_500 / answerTimeoutMs + 2 * 8 + 1);
});

/**
 * A term in the leader's round with a lower rank. It is older than the leader's, but newer than any that validator
 * sent.
 */
const oldTerm = () => termOf(roundOf(cluster.facts(headName).get(leaderFact)!.term), 1);

test('a repeated stale heartbeat counts as one split brain, and its replays are rejected', async () => {
  const from = 'validator-1';
  const { mac } = material(from);
  const timestampMs = Math.floor(cluster.clock.now());
  const stale = signedBy(from, { type: 'heartbeat', from: mac, term: oldTerm(), seq: 1_000_000, timestampMs });
  for (let i = 0; i < 200; i++) cluster.inject(from, 'election.heartbeat', stale);
  await cluster.clock.settle();
  expect(counted(headName, 'split_brain_total')).toBe(1);
  expect(counted(headName, 'messages_refused_total', 'replayed')).toBe(199);
});

test('the leader rejects a candidate for an old term', async () => {
  const from = 'validator-1';
  const candidacy = signedBy(from, {
    type: 'election',
    from: material(from).mac,
    term: termOf(0, 1),
    uptimeS: 1,
    rttMs: 0,
  });
  cluster.inject(from, 'election.election', candidacy);
  await cluster.clock.settle();
  expect(counted(headName, 'messages_refused_total', 'stale_term')).toBe(1);
});
