/** The JSON events and the advice for misdirected requests, as a subscriber of a simulated cluster sees them. */
import { expect, test } from 'vitest';
import { publishClusterEvents } from '../../actors/clusterEvents.ts';
import { membersFact } from '../../actors/facts.ts';
import { type EventTopic, events } from '../../protocol/events.ts';
import { Members } from '../../protocol/membership/types.ts';
import { labParameters } from '../../protocol/parameters.ts';
import { FactBoard } from '../../runtime/core/messaging/facts.ts';
import { ask, grant, startSimulatedCluster } from '../support/cluster/tokens.ts';

const slow = { tags: 'slow' };
const { epochDurationMs } = labParameters;

type ReceivedEvent = Record<string, unknown>;

const startWatching = async () => {
  const cluster = await startSimulatedCluster({ validators: 3, devices: 1 });
  const received: ReceivedEvent[] = [];
  const viewer = cluster.connect('viewer', 'viewer');
  for (const topic of Object.keys(events) as EventTopic[])
    viewer.hear(topic, ({ payload }) => void received.push(payload as ReceivedEvent));
  /** Advances the time, and returns the events of these types since the last call. */
  const take = async (ms: number, types: RegExp): Promise<readonly ReceivedEvent[]> => {
    await cluster.clock.advance(ms);
    for (const event of received)
      expect(events[`event.${event.type}` as EventTopic].payload.parse(event)).toEqual(event);
    return received.splice(0).filter(({ type }) => types.test(String(type)));
  };
  return { cluster, take };
};

test('a steady cluster publishes only its epochs, once per validator and with a shared ID', slow, async () => {
  const { take } = await startWatching();
  await take(epochDurationMs / 2, /./);
  const received = await take(2 * epochDurationMs, /./);
  expect(received.map(({ type }) => type)).toEqual(Array(6).fill('epochBegan'));
  expect(new Set(received.map(({ id }) => id)).size).toBe(2);
  expect(new Set(received.map(({ node }) => node)).size).toBe(3);
});

test('a failover is one change, and a returning follower is none', slow, async () => {
  const { cluster, take } = await startWatching();
  cluster.crash('validator-1');
  cluster.start('validator-1');
  expect(await take(epochDurationMs, /leader|membership/)).toEqual([]);
  cluster.crash('validator-3');
  const received = await take(2 * epochDurationMs, /leader/);
  expect(received.map(({ node, leader }) => `${node}: ${leader}`).sort()).toEqual([
    'validator-1: validator-2',
    'validator-2: validator-2',
  ]);
  expect(received[0]?.id).toBe(received[1]?.id);
});

test('a revocation is published once, without the token', slow, async () => {
  const { cluster, take } = await startWatching();
  const { mat, token } = await grant(cluster, 'validator-1');
  for (const node of ['validator-1', 'validator-2']) await ask(cluster, node, 'mat.revoke', { matId: mat.matId });
  const received = await take(1_000, /token/);
  expect(received).toMatchObject([{ node: 'validator-1', matId: mat.matId }]);
  expect(JSON.stringify(received)).not.toContain(token);
});

test('a killed actor exits and restarts', slow, async () => {
  const { cluster, take } = await startWatching();
  const actor = 'device-1/presence';
  await ask(cluster, 'device-1', 'supervisor.kill', { id: actor });
  expect(await take(epochDurationMs, /actor/)).toMatchObject([
    { type: 'actorExited', node: 'device-1', actor, incarnation: 1, reason: 'killed', willRestart: true },
    { type: 'actorRestarted', node: 'device-1', actor, incarnation: 2 },
  ]);
});

test('only a different membership is a change', slow, async () => {
  const { cluster, take } = await startWatching();
  const world = cluster.world('validator-1');
  const all = world.facts.get(membersFact)?.all ?? [];
  const facts = new FactBoard();
  publishClusterEvents(world, facts);
  const validators = all.filter(({ role }) => role === 'validator');
  for (const members of [new Members({ members: all, seq: 1 }), null, new Members({ members: all, seq: 1 })])
    facts.state(membersFact, members);
  facts.state(membersFact, new Members({ members: validators, seq: 2 }));
  expect(await take(1_000, /membership/)).toMatchObject([{ version: 2, added: [], removed: ['device-1'] }]);
});

test('a request to the wrong kind of target says where to send it', slow, async () => {
  const { cluster } = await startWatching();
  const fails = (to: string, method: 'supervisor.tree' | 'election.get' | 'supervisor.restart', request = {}) =>
    expect(ask(cluster, to, method, request)).rejects;
  await fails('any', 'supervisor.tree').toMatchObject({
    code: 'UNKNOWN_VERB',
    message: expect.stringContaining("replace 'any' in the subject with the name of a validator or a device or 'host'"),
  });
  await fails('validator-1', 'supervisor.restart', { id: 'validator-2' }).toMatchObject({
    code: 'NOT_FOUND',
    message: expect.stringContaining("must be sent to 'host'"),
  });
  await fails('device-1', 'election.get').toThrow("send it to a validator, or to 'any'");
  await fails('device-1', 'supervisor.restart', { id: 'validator-1/mat' }).toThrow(
    "send this request to 'validator-1'",
  );
});
