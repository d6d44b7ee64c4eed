/** The work of one node must not grow faster than the number of members. */
import { expect, test } from 'vitest';
import { presence } from '../../../actors/membership/presence.ts';
import { firstSnapshot, TestNode } from '../../support/cluster/testNode.ts';

const pingIntervalMs = 2_000;
const names = Array.from({ length: 64 }, (_, i) => `extra-${i}`);

/** Starts a node whose pings never get a reply. */
const startNode = () => {
  const node = new TestNode();
  const pingedNames = new Set<string>();
  node.world.bus.ask = (name) => new Promise(() => pingedNames.add(name));
  node.setMembers({ members: names.map((name) => ({ ...firstSnapshot.members[0]!, name })) });
  const { effects } = node.load(presence);
  effects.trackMembers(undefined);
  effects.detectFailures(undefined, new AbortController().signal, () => {});
  return { node, effects, pingedNames };
};

test('members that start together cause only a few updates, and the last update lists all of them', async () => {
  const { node, effects } = startNode();
  for (const from of names) effects.recordHeartbeat({ from, count: 1, lateMs: 0, missing: [] });
  await node.clock.advance(pingIntervalMs);
  expect(node.events.length).toBeLessThanOrEqual(10);
  expect(node.events.at(-1)).toMatchObject({ connected: names.toSorted() });
});

test('every suspect is pinged in turn, even if the first ones never reply', async () => {
  const { node, pingedNames } = startNode();
  await node.clock.advance(3 * pingIntervalMs);
  expect(pingedNames.size).toBe(names.length);
});
