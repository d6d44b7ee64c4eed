/** Tests each rule for beacons, time requests and time replies alone, at its boundary. */

import { expect, test } from 'vitest';
import { clockFact, holdoverEpochsFact, leaderFact, udpBeaconFact } from '../../../actors/facts.ts';
import { epoch } from '../../../actors/time/epoch.ts';
import { isValidConfig } from '../../../actors/time/featureConfig.ts';
import { knownTerm } from '../../../actors/time/terms.ts';
import type { EpochContext } from '../../../machines/epoch.ts';
import { type BeaconFields, termOf } from '../../../protocol/messages.ts';
import { labParameters } from '../../../protocol/parameters.ts';
import { featureConfigToJson } from '../../../protocol/time/featureConfig.ts';
import { beaconOf, filled, macOf, signAs, startMs, TestNode } from '../../support/cluster/testNode.ts';

const record = { epoch: 10, term: termOf(2, 3), seq: 5 };
const nonce = filled(16, 1);
const load = (node = new TestNode(), context: Partial<EpochContext> = {}) =>
  node.load(epoch, {
    value: { clock: 'synchronized' },
    context: { record, pendingRequest: { nonce, sentAtMs: 0 }, ...context },
  });

test.each<[string, Partial<BeaconFields>, string]>([
  ['the next number', {}, 'beacon.accepted'],
  ['the last number', { beaconSeq: 5 }, 'replayed'],
  ['an earlier number', { beaconSeq: 4 }, 'replayed'],
  ['the first number of a later term', { beaconSeq: 1, term: termOf(3, 3) }, 'beacon.accepted'],
  ['an earlier term', { term: termOf(1, 3) }, 'stale_term'],
  ['the term of another validator', { term: termOf(3, 1) }, 'wrong_rank'],
  ['an implausible term', { term: termOf(999, 3) }, 'implausible_term'],
  ['the address of another validator', { clusterHead: macOf('validator-1') }, 'bad_signature'],
  ['another epoch duration', { deltaTMs: 5_001 }, 'wrong_delta_t'],
  ['another epoch start', { epochStartMs: startMs }, 'wrong_epoch_start'],
  ['an epoch behind its timestamp', { epoch: 9 }, 'implausible_epoch'],
  ['an epoch ahead by a full holdover', { epoch: 16 }, 'beacon.accepted'],
  ['an epoch further ahead', { epoch: 17 }, 'implausible_epoch'],
  ['the oldest fresh timestamp', { timestampMs: startMs - 1_000 }, 'beacon.accepted'],
  ['an older timestamp', { timestampMs: startMs - 1_001 }, 'not_fresh'],
  ['the latest fresh timestamp', { timestampMs: startMs + 1_000 }, 'beacon.accepted'],
  ['a later timestamp', { timestampMs: startMs + 1_001 }, 'not_fresh'],
  ['a later term and a different time', { term: termOf(3, 3), timestampMs: startMs + 1_001 }, 'beacon.unconfirmed'],
])('a beacon with %s is validated', (_, change, result) => {
  expect(load().receive('validator-3', 'beacon.beacon', beaconOf(change).bytes)).toBe(result);
});

test('a beacon is stale once the election knows a later term', () => {
  const node = new TestNode();
  node.facts.state(leaderFact, { name: 'validator-1', term: termOf(3, 1), self: false });
  expect(load(node).receive('validator-3', 'beacon.beacon', beaconOf().bytes)).toBe('stale_term');
});

test('a restarted node remembers its last beacon, and does not trust a new one without a nonce', () => {
  const node = new TestNode();
  load(node).effects.storeRecord({ record, timeMs: node.world.clock.now() });
  for (const restarted of [node, node.restart()]) {
    const actor = restarted.load(epoch);
    expect(actor.snapshot.context.record).toEqual(record);
    expect(knownTerm(restarted.world)).toBe(record.term);
    expect(actor.receive('validator-3', 'beacon.beacon', beaconOf({ beaconSeq: 5 }).bytes)).toBe('replayed');
    expect(actor.receive('validator-3', 'beacon.beacon', beaconOf().bytes)).toBe('beacon.unconfirmed');
  }
});

test('restarting the actor does not extend a holdover', () => {
  const node = new TestNode();
  node.facts.state(holdoverEpochsFact, 4);
  expect(node.load(epoch).snapshot.context.holdoverStartEpoch).toBe(6);
});

const replyOf = (change: object = {}, from = 'validator-1') =>
  signAs(from, {
    type: 'sync_reply',
    from: macOf(from),
    nonce,
    requestTimestampMs: startMs,
    receiveTimeMs: startMs,
    beacon: beaconOf(),
    ...change,
  });

test.each([
  ['another nonce', { nonce: filled(16, 2) }, 'wrong_nonce'],
  ['a forged sender', { from: macOf('validator-3') }, 'bad_signature'],
  ['a forged beacon', { beacon: beaconOf({ clusterHead: macOf('validator-3') }, 'validator-1') }, 'bad_signature'],
  ['the beacon of a device', { beacon: beaconOf({}, 'device-1') }, 'not_a_validator'],
  ['a beacon of an earlier term', { beacon: beaconOf({ term: termOf(1, 3) }) }, 'stale_term'],
  ['the oldest acceptable beacon', { receiveTimeMs: startMs + 3_000 }, 'timeReply.received'],
  ['an older beacon', { receiveTimeMs: startMs + 3_001 }, 'not_fresh'],
  ['a beacon from the future', { receiveTimeMs: startMs - 3_001 }, 'not_fresh'],
])('a time reply with %s is validated', (_, change, result) => {
  expect(load().receive('validator-1', 'resync.reply', replyOf(change))).toBe(result);
});

test('a time reply must be requested, come from a validator and arrive in time', () => {
  const node = new TestNode();
  expect(load(node, { pendingRequest: null }).receive('validator-1', 'resync.reply', replyOf())).toBe('unasked');
  expect(load(node).receive('device-1', 'resync.reply', replyOf({}, 'device-1'))).toBe('not_a_validator');
  node.clock.advanceSync(labParameters.answerTimeoutMs);
  expect(load(node).receive('validator-1', 'resync.reply', replyOf())).toBe('timeReply.received');
  node.clock.advanceSync(1);
  expect(load(node).receive('validator-1', 'resync.reply', replyOf())).toBe('too_late');
});

test('a time request is served once, and only while the validator is synchronised', () => {
  const node = new TestNode();
  const request = signAs('device-1', {
    type: 'sync_request',
    from: macOf('device-1'),
    epoch: 10,
    nonce,
    timestampMs: startMs,
  });
  expect(node.load(epoch).receive('device-1', 'resync.request', request)).toBe('not_synchronized');
  expect(load(node).receive('device-2', 'resync.request', request)).toBe('wrong_sender');
  expect(load(node).receive('device-1', 'resync.request', request)).toBe('timeRequest.received');
  expect(load(node).receive('device-1', 'resync.request', request)).toBe('replayed_nonce');
});

test.each([
  { synchronized: true, offsetMs: 1_000, isVerified: false, event: 'beacon.accepted' },
  { synchronized: true, offsetMs: 1_001, isVerified: true, event: undefined },
  { synchronized: true, offsetMs: -1_001, isVerified: true, event: undefined },
  { synchronized: false, offsetMs: 1_001, isVerified: true, event: 'udpBeacon.verified' },
])(
  'a UDP beacon $offsetMs ms from now causes $event (synchronised: $synchronized)',
  ({ synchronized, offsetMs, isVerified, event }) => {
    const node = new TestNode();
    node.setClock({ synchronized });
    const received = {
      leader: 'validator-3',
      beacon: beaconOf({ timestampMs: startMs + offsetMs }),
      isVerified,
      atMs: 0,
      baseMs: startMs + offsetMs - node.world.clock.elapsed(),
      spreadMs: 0,
    };
    expect(load(node).eventForFact(udpBeaconFact, received)?.type).toBe(event);
  },
);

test('a feature configuration must be intact and not ahead of the epoch', () => {
  const { world } = new TestNode();
  const config = beaconOf().featureConfig;
  expect(isValidConfig(world, config, 10)).toBe(true);
  expect(isValidConfig(world, config, 9)).toBe(false);
  expect(isValidConfig(world, { ...config, sampleCount: 1 }, 10)).toBe(false);
});

test('every time request has a new nonce', () => {
  const { effects } = load();
  const events: unknown[] = [];
  for (let i = 0; i < 2; i++)
    effects.requestTime({ validator: 'validator-3', epoch: 10 }, new AbortController().signal, (event) =>
      events.push(event),
    );
  expect(events[0]).not.toEqual(events[1]);
});

test('a node is no longer synchronised, and has no leader, when the responsible actors exit', () => {
  const { facts } = new TestNode();
  facts.state(leaderFact, { name: 'validator-2', term: termOf(3, 2), self: true });
  facts.orphan(clockFact);
  facts.orphan(leaderFact);
  expect([facts.get(clockFact)?.synchronized, facts.get(leaderFact)]).toEqual([false, null]);
});

test.each([
  ['the requested', {}, 1, 1],
  ['a damaged', { sampleCount: 1 }, 1, 0],
  ['another', {}, 2, 0],
])('a reply with %s configuration is validated', async (_, change, id, accepted) => {
  const node = new TestNode();
  node
    .connect('validator-3')
    .answer('config.get', () => featureConfigToJson({ ...beaconOf().featureConfig, ...change }));
  load(node).effects.fetchConfig(
    { leader: 'validator-3', configId: filled(16, id) },
    new AbortController().signal,
    (event) => node.events.push(event),
  );
  await node.clock.settle();
  expect(node.events).toHaveLength(accepted);
});
